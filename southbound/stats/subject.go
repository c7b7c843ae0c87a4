package stats

import (
	"iter"
	"slices"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// router is a router whose SNAT is in force, with its gateway.
type router struct {
	*model.Router
	gateway *model.Node
}

// routers iterates over the routers that have gauges: those with everything that
// SNAT needs.
func routers(db state.Snapshot) iter.Seq[router] {
	return func(yield func(router) bool) {
		for r := range db.Routers() {
			if n := snatGateway(db, r); n != nil && !yield(router{r, n}) {
				return
			}
		}
	}
}

// snatGateway returns the gateway that does SNAT for r. It returns nil if SNAT is disabled
// or has no external address, next hop or gateway.
func snatGateway(db state.Snapshot, r *model.Router) *model.Node {
	st := db.RouterStatus(r.Name)
	if !r.EnableSNAT || st == nil || !r.SNATIP().IsValid() || r.Peer == nil || !r.Peer.IP.Is4() {
		return nil
	}
	n, nextHop := db.Node(st.Gateway), decide.PeerMAC(r, st)
	if n == nil || !n.IsGateway() || n.GatewayDPID() == 0 || nextHop.IsZero() || nextHop.IsMulticast() {
		return nil
	}
	return n
}

// floatingIPs iterates over the floating IPs that have gauges: those of VMs.
func floatingIPs(db state.Snapshot) iter.Seq[*model.FloatingIP] {
	return func(yield func(*model.FloatingIP) bool) {
		for f := range db.FloatingIPs() {
			if f.VMName != nil && *f.VMName != "" && !yield(f) {
				return
			}
		}
	}
}

// gateways iterates over the gateways that can serve floating IPs.
func gateways(db state.Snapshot) iter.Seq[*model.Node] {
	return func(yield func(*model.Node) bool) {
		for n := range db.Gateways() {
			if n.GatewayDPID() != 0 && db.NodeStatus(n.Hostname).Operable() && !yield(n) {
				return
			}
		}
	}
}

// switches lists the switches whose counters are needed, each once.
func switches(db state.Snapshot) []model.DPID {
	var out []model.DPID
	for r := range routers(db) {
		out = append(out, r.gateway.GatewayDPID())
	}
	for range floatingIPs(db) {
		for n := range gateways(db) {
			out = append(out, n.GatewayDPID())
		}
		break // all share the gateways
	}
	slices.Sort(out)
	return slices.Compact(out)
}
