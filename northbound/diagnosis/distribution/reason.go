package distribution

import (
	"fmt"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// Explain says why the router's gateway answers for a floating IP, as a clause about the floating IP.
// Unlike model.FallbackReason.Explain, it may name nodes and other objects.
func Explain(db state.Snapshot, f *model.FloatingIP) string {
	if n := UnfitNode(db.View, f); n != nil {
		return fmt.Sprintf("its VM's node %s %s", model.Shown(n.Hostname), WhyUnfit(db, n, f.RouterName))
	}
	return handlers.DistributionOf(db.View, f.ID).Reason.Explain()
}

// UnfitNode returns the node of a floating IP's VM if the reason is model.FallbackNodeUnfit, or else nil.
func UnfitNode(db state.View, f *model.FloatingIP) *model.Node {
	if handlers.DistributionOf(db, f.ID).Reason != model.FallbackNodeUnfit {
		return nil
	}
	return db.Node(handlers.PlaceOf(db, db.PortOfFloatingIP(f)).Worker)
}

// WhyUnfit says what keeps an UnfitNode from translating a router's floating IPs. It completes a sentence about the node.
func WhyUnfit(db state.Snapshot, n *model.Node, router string) string {
	site := handlers.SiteOn(db.View, router, n.Hostname)
	switch {
	case n.Drained:
		return "is drained"
	case n.Cordoned:
		return "is cordoned"
	case decide.LacksCarrier(db, n, db.Network(site.External), true):
		return "has no carrier on its uplink for network " + model.Shown(site.External)
	case site.Tunnel == 0:
		return "has no tunnel bridge"
	case site.Zone == 0:
		return "has no conntrack zone for router " + model.Shown(router)
	}
	for r := range db.RoutersByExternal(site.External) { // a node must reach the upstream routers of all of them
		if r.Peer == nil || !r.Peer.IP.Is4() {
			continue
		}
		if h := db.NextHop(site.External, r.Peer.IP); h != nil && slices.Contains(h.Unreachable, n.Hostname) {
			return "gets no response from upstream router " + h.IP.String()
		}
	}
	return "is not known to reach an IPv4 upstream router in network " + model.Shown(site.External)
}
