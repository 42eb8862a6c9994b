package reach

import (
	"context"
	"slices"
	"time"

	"gotong/grid"
	"gotong/grid/self"
)

// ownAddresses returns the addresses that this peer's record gives to others, the most
// promising first.
func (m *Monitor) ownAddresses() []string {
	machine, err := self.MachineAddresses(m.net.Addr())
	if err != nil { // it still calls others, and they say where they see it
		m.logger.Warn("cannot see this machine's addresses", "err", err)
	}
	advertise := m.self.Settings().Advertise
	if len(advertise) == 0 {
		advertise = m.openedByRouter()
	}
	seen, _ := m.net.SeenAddresses()
	return self.MergeAddresses(advertise, machine, seen)
}

// SignFirstRecord signs what this peer says of itself, if that has changed since its
// last start.
func (m *Monitor) SignFirstRecord() error {
	addrs := m.ownAddresses()
	next := self.NewRecord(*m.self.Settings(), m.self.ID(), m.self.Key.BoxKey().PublicKey().Bytes(), addrs, time.Now())
	return m.self.UpdateRecord(func(r *grid.Record) {
		next.Peer, next.Number, next.Created = r.Peer, r.Number, r.Created
		if r.Reach.Told {
			next.Reach = r.Reach
		}
		*r = next
	})
}

// WatchAddresses updates the record when the machine moves to another network, the
// router opens the port at another address, or members see this peer at another one.
func (m *Monitor) WatchAddresses(ctx context.Context) error {
	for {
		moved, changed, router := m.net.Moved(), m.self.Config.Changed(), m.router.Changed()
		_, seen := m.net.SeenAddresses()
		if err := m.updateAddresses(); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-moved:
		case <-router:
		case <-seen:
		case <-changed:
		}
	}
}

// updateAddresses signs a new record if this peer's addresses have changed.
func (m *Monitor) updateAddresses() error {
	addrs := m.ownAddresses()
	if record, _, _ := m.self.Records.Record(m.self.ID()); slices.Equal(record.Addresses, addrs) {
		return nil
	}
	m.logger.Info("addresses changed", "addresses", addrs)
	m.reach.retryAll()
	return m.self.UpdateRecord(func(r *grid.Record) { r.Addresses = addrs })
}
