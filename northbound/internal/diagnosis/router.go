package diagnosis

import (
	"fmt"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/northbound/internal/lint"
)

// SegmentConflicts says which older network has the tunnel key or the VLAN of a stored network.
func SegmentConflicts(db state.Snapshot, n *model.Network) []string {
	if n.VLAN() == 0 {
		return segmentWarnings(db, n)
	}
	for other := range db.NetworksByVLAN(n.VLAN()) {
		if model.Older(other, n) { // spares the usual network a pass over all nodes
			return vlanConflict(db, n, carriers(db, n))
		}
	}
	return nil
}

// segmentWarnings says that a tunnel network waits for its segment id.
func segmentWarnings(db state.Snapshot, n *model.Network) []string {
	segment, ok := n.Segment()
	if !ok || !n.Type.IsTunnel() {
		return nil
	}
	if first := db.NetworkBySegment(segment); first != nil && first.ID != n.ID {
		return []string{fmt.Sprintf("the network has no effect as long as the older %s has segmentId %d, too", model.NameFor(n, first), segment)}
	}
	return nil
}

// routerWarnings says what of a written router can't be as it is written.
func routerWarnings(db state.Snapshot, r *model.Router) []*model.Problem {
	ref, gateway := model.RefOf(r), model.Ref{Kind: model.KindNode}
	if st := db.RouterStatus(r.Name); st != nil {
		gateway.Key = st.Gateway
	}
	out := slices.Concat(warnOf(ref, "mac", macWarnings(db, r)...), warnOf(ref, "external.ip", externalAddressWarnings(db, r)...),
		warnOf(gateway, "phyIntfs", gatewayUplinkWarnings(db, r)...), warn(decide.RouteWarnings(db.View, r), decide.RouteExternalWarnings(db.View, r)))
	if w := deafGateway(db, r.Name); w != "" {
		out = append(out, warnOf(gateway, "", w)...)
	}
	if r.Gateway != "" {
		if why := unfit(db, r); why != "" {
			out = append(out, warnOf(ref, "gateway", fmt.Sprintf("gateway %s has no effect: %s", model.Shown(r.Gateway), why))...)
		}
	}
	for _, id := range r.Internal {
		for other := range db.RoutersByInternal(id) {
			if other.Name != r.Name {
				out = append(out, warnOf(ref, "internal", lint.SharedNetwork(id, other.Name))...)
				break
			}
		}
	}
	return out
}

// macWarnings says that an older router or port has a router's MAC.
func macWarnings(db state.Snapshot, r *model.Router) []string {
	used := db.RouterMAC(r)
	if used == r.MAC {
		return nil
	}
	holder := db.HolderOfMAC(r.MAC)
	result := fmt.Sprintf("this router works with the MAC %s instead", used)
	if used.IsZero() {
		result = fmt.Sprintf("this router has no effect, because its substitute %s is taken too", r.SubstituteMAC())
	}
	return []string{fmt.Sprintf("mac %s is in use by the older %s: %s", r.MAC, model.NameFor(r, holder), result)}
}

// externalAddressWarnings says that an older router or floating IP has a router's external address, or
// that the router takes it from a floating IP.
func externalAddressWarnings(db state.Snapshot, r *model.Router) (out []string) {
	if conflict := handlers.CheckSNATAddress(db.View, r); conflict != nil {
		return []string{fmt.Sprintf("external.ip %s is taken, so this router does no SNAT: it needs %s", r.SNATIP(), conflict.Message)}
	}
	if r.External == nil || r.IsTeams() { // a team neither chooses the address nor sees the names of others
		return nil
	}
	stored := db.Router(r.Name)
	for f := range db.FloatingIPsByAddress(r.SNATIP()) {
		if stored != nil && stored.SNATIP() == r.SNATIP() && stored.Modified < f.Created {
			continue // the floating IP came later, and has the warning
		}
		if own := db.Router(f.RouterName); own != nil && own.External != nil && own.External.NetworkID == r.External.NetworkID && !f.SharesWith(r) {
			out = append(out, fmt.Sprintf("external.ip %s is also the address of floating IP %s of router %s, which therefore has no effect",
				r.SNATIP(), model.Shown(f.ID), model.Shown(f.RouterName)))
		}
	}
	return out
}

// unfit says why the node that is written into a router can't be its gateway; empty if it can.
func unfit(db state.Snapshot, r *model.Router) string {
	n := db.Node(r.Gateway)
	if n == nil {
		return "there is no such node"
	}
	if n.RunsVMs() && !n.IsGateway() {
		return "the node is a WORKER without enableGateway"
	}
	if !n.IsGateway() {
		return fmt.Sprintf("the node is of type %s", n.Type)
	}
	if !db.NodeStatus(r.Gateway).Operable() {
		return fmt.Sprintf("the node is %s", db.NodeState(r.Gateway))
	}
	if n.Drained {
		return "the node is drained"
	}
	if faults := decide.GatewayFaults(db, r, n); len(faults) > 0 && decide.HasFitGateway(db, r, r.Gateway) {
		return faults[0].Message
	}
	return ""
}

// deafGateway says that the write of a router has no effect yet, because its gateway
// can't be reached. If the write names another gateway, that is still to be decided.
func deafGateway(db state.Snapshot, router string) string {
	r, st := db.Router(router), db.RouterStatus(router)
	if r == nil || st == nil || r.GatewayWrite != st.GatewayWrite {
		return ""
	}
	n := db.Node(st.Gateway)
	if n == nil || db.Switch(n.GatewayDPID()) == nil || decide.Heard(db, n) {
		return ""
	}
	return fmt.Sprintf("the change waits for gateway %q, which is not connected; to move the router, set its gateway field", model.Shown(n.Hostname))
}
