package node

import (
	"context"
	"fmt"
	"strings"

	"kvnet/cluster/gossip"
)

// A server runs only beside those of the last release or a later one. An older one would share its store, whatever
// gossip refuses, so one of the two must exit. Until a server of this release has taken a term, that is the new one.
// From then on it is the old one, which cannot read the term. So neither disturbs a working cluster by restarting.

// excludesOlderServers reports whether the stored term keeps the servers that are too old from opening the store.
func (n *Node) excludesOlderServers() bool {
	if n.store == nil {
		return false
	}
	t, _ := n.store.Leader()
	return t.OldestRulesVersion >= n.c.OldestRulesVersion
}

// checkOlderServers returns an error if this server must exit for an older one. One that has stopped does not count.
func (n *Node) checkOlderServers() error {
	g := n.gossip.Load()
	if g == nil || n.excludesOlderServers() {
		return nil
	}
	var older []string
	for _, m := range g.Members() {
		if m.State == gossip.Alive && m.Meta.RulesVersion < n.c.OldestRulesVersion {
			older = append(older, fmt.Sprintf("%s (%s)", m.Name, m.Meta.Version))
		}
	}
	if len(older) == 0 {
		return nil
	}
	return fmt.Errorf("this server cannot run beside %s, because a rolling upgrade starts from the last release: "+
		"start the former version again and upgrade one release at a time, or stop all servers first; see docs/tasks/upgrading.md#skipping-releases", strings.Join(older, ", "))
}

// lookForOlderServers is checkOlderServers once gossip has tried to reach the other servers.
func (n *Node) lookForOlderServers(ctx context.Context) error {
	if g := n.gossip.Load(); g != nil && !n.excludesOlderServers() {
		select {
		case <-g.SeedsTried():
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return n.checkOlderServers()
}

// watchOlderServers returns the error of checkOlderServers as soon as there is one, or nil when ctx ends.
func (n *Node) watchOlderServers(ctx context.Context) error {
	g := n.gossip.Load()
	if g == nil {
		return nil
	}
	for {
		changed := g.Changes()
		_, elected := n.store.Leader()
		if err := n.checkOlderServers(); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-elected:
		}
	}
}
