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
	next := map[string][]netip.Addr{}
	all := decide.TunnelPeersOf(db.View)
	if len(all.Gateways) < 2 { // no router can move, so probes are fast enough
		all = decide.TunnelPeers{}
	}
	for name, peers := range all.ByNode() {
		for _, peer := range peers {
			next[name] = append(next[name], peer.DataIP)
		}
		if !slices.Equal(next[name], b.of[name]) {
			changed = append(changed, name)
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
