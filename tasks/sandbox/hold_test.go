package sandbox

import (
	"testing"

	"gotong/tasks"
)

func TestChildWorksAfterHolds(t *testing.T) {
	c := start(t, "probe", nil)
	for range 3 {
		if !c.Hold() {
			t.Fatal("not held")
		}
		c.Resume()
		wantDone(t, run(t, c, "echo", "a"))
	}
}

func TestHeldRunIsAbandoned(t *testing.T) {
	c := start(t, "probe", nil)
	out := make(chan Outcome, 1)
	r, err := c.Submit(Request{Args: []string{"spin"}}, func(o Outcome) { out <- o })
	if err != nil {
		t.Fatal(err)
	}
	c.Hold()
	r.Abandon()
	if o := <-out; o.State != tasks.StateCancelled {
		t.Errorf("%+v", o)
	}
}
