package hosts

import (
	"net/netip"
	"slices"

	"kvnet/model/decide"
	"kvnet/model/state"
)

// bfdPeers says which nodes run BFD with each other.
type bfdPeers struct {
	current bool
	of      map[string][]netip.Addr // by hostname
}

// update chooses the peers again unless they are current, and returns the nodes whose peers have changed.
func (b *bfdPeers) update(db state.Snapshot) (changed []string) {
	if b.current {
		return nil
	}
	peers, next := decide.TunnelPeersOf(db.View), map[string][]netip.Addr{}
	for _, n := range slices.Concat(peers.Gateways, peers.Workers) {
		for _, peer := range peers.Of(n.Hostname) {
			next[n.Hostname] = append(next[n.Hostname], peer.DataIP)
		}
		if !slices.Equal(next[n.Hostname], b.of[n.Hostname]) {
			changed = append(changed, n.Hostname)
		}
	}
	for name := range b.of {
		if next[name] == nil {
			changed = append(changed, name)
		}
	}
	b.current, b.of = true, next
	return changed
}
