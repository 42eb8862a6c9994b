//go:build !windows

package sandbox

// group is the cgroup of a child.
type group struct {
	cgroup string // its directory; empty means none
}

// confineToGroup puts the process of c, which waits for its setup, into a cgroup of its
// own.
func (l *Launcher) confineToGroup(c *Child, s setup) []Layer {
	if l.cgroup == nil {
		return []Layer{{Name: LayerCgroup, Why: l.noCgroup}}
	}
	dir, err := l.cgroup.addChild(c.cmd.Process.Pid, s.Duty, s.Limits)
	c.cgroup = dir
	return []Layer{layerOf(LayerCgroup, false, err)}
}

// leaveGroup removes the cgroup of a process that has ended.
func (g *group) leaveGroup() {
	if g.cgroup != "" {
		endCgroup(g.cgroup)
		g.cgroup = ""
	}
}
