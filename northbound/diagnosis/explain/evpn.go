package explain

import (
	"fmt"
	"net/netip"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis/vmname"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

// remoteHost is a machine behind a VTEP outside the cluster.
type remoteHost struct {
	vni  uint32
	vtep netip.Addr
	// mac is the source of its frames: its own, or that of its router.
	mac model.MAC
}

// remoteSender returns the host at a learned address that could reach a query's destination, or nil.
func remoteSender(snapshot state.Snapshot, q api.TraceQuery) (*remoteHost, error) {
	ip := parseAddress(q.From)
	if !ip.IsValid() {
		return nil, nil
	}
	db, atAddress := viewOf(snapshot, ip), vmname.PortsAt(snapshot, parseAddress(q.To))
	var unrouted error
	for _, p := range append(vmname.Ports(snapshot, q.To), atAddress...) {
		h, listedBy := remoteHostFor(db, p, ip)
		switch {
		case h != nil && len(atAddress) > 1:
			_, err := vmname.One("to", q.To, atAddress)
			return nil, err
		case h != nil:
			return h, nil
		case listedBy != nil && len(vmname.PortsAt(snapshot, ip)) == 0:
			unrouted = invalid("from: %s is in the evpn.cidrs of router %s, but no peer has announced a route to it", ip, listedBy.Name)
		}
	}
	return nil, unrouted
}

// remoteHostFor returns the host at an address in a port's network or VRF. If there is none, it returns any router of the port
// that lists the address.
func remoteHostFor(db state.View, p *model.Port, ip netip.Addr) (h *remoteHost, listedBy *model.Router) {
	if r := handlers.RemoteHostOf(db, p.NetworkID, ip); r != nil {
		return &remoteHost{r.To.VNI, r.NextHop, r.To.MAC}, nil
	}
	for router := range db.RoutersByInternal(p.NetworkID) {
		if r := longestRoute(db, handlers.VRFOf(db, router.Name), ip); r != nil && (router.EVPN.Lists(ip) || r.To.Prefix.IsSingleIP()) {
			return &remoteHost{r.To.VNI, r.NextHop, r.RouterMAC}, nil
		}
		if router.EVPN.Lists(ip) {
			listedBy = router
		}
	}
	return nil, listedBy
}

// longestRoute returns the learned route of a VRF to an address, or nil.
func longestRoute(db state.View, vrf handlers.VRF, ip netip.Addr) (r *model.EVPNRoute) {
	for bits := ip.BitLen(); bits >= 0 && r == nil && vrf.VNI != 0; bits-- {
		r = db.EVPNRoute(model.EVPNDestination{VNI: vrf.VNI, Prefix: netip.PrefixFrom(ip, bits).Masked()})
	}
	return r
}

// remoteReceiver returns the host that gets a packet which has left for a VTEP outside the cluster, or nil.
func (f *fabric) remoteReceiver(p trace.Packet) *remoteHost {
	to := model.EVPNDestination{VNI: uint32(p.TunID), VTEP: p.TunDst}
	if !p.TunDst.IsValid() || f.DB.EVPNRoute(to) == nil {
		return nil
	}
	return &remoteHost{to.VNI, to.VTEP, p.EthDst}
}

// toVTEP follows a packet into a tunnel that leads to no node.
func (f *fabric) toVTEP(p trace.Packet) trace.Hop {
	if h := f.remoteReceiver(p); h != nil {
		f.note("The trace ends at VTEP %s, and assumes that a host behind it responds.", h.vtep)
		return trace.Hop{Text: fmt.Sprintf("leaves via VNI %d for VTEP %s", h.vni, h.vtep)}
	}
	return lost("no node has the dataIp %s", p.TunDst)
}

// fromVTEP returns the hop to the worker that the cluster announces for a packet's destination.
func (f *fabric) fromVTEP(h *remoteHost, p trace.Packet) trace.Hop {
	db := viewOf(f.DB, p.Dst)
	use := handlers.UseOfVNI(db, h.vni)
	network := use.Network
	if s, found := handlers.RoutingTableOf(db, use.Router).SubnetWith(p.Dst); found {
		network = s.ID
	}
	var worker *model.Node
	vm := db.HolderOfAddress(network, p.Dst)
	if vm != nil {
		worker = f.DB.Node(handlers.PlaceOf(db, vm).Worker)
	}
	if worker == nil {
		return lost("no running VM has %s in VNI %d, so the cluster announces no route to it", p.Dst, h.vni)
	}
	p.EthSrc, p.EthDst, p.TunID, p.TunSrc = h.mac, macFor(f.DB, vm, p.Dst), uint64(h.vni), h.vtep
	return enter(f.tunnel(worker), "vxlan", p, fmt.Sprintf("VNI %d from VTEP %s", h.vni, h.vtep))
}

// remoteNeighbour returns the MAC of a host outside the cluster that has, or may have, an address of a network.
func (f *fabric) remoteNeighbour(network string, ip netip.Addr) (mac model.MAC, found bool) {
	if r := handlers.RemoteHostOf(f.DB.View, network, ip); r != nil {
		return r.To.MAC, true
	}
	for range f.DB.EVPNRoutesIn(handlers.VNIOf(f.DB.View, network), model.RouteToVTEP) {
		f.note("No VTEP has announced %s, so the trace assumes that a host outside the cluster responds to %s.", ip, resolution(ip))
		return strangerMAC, true
	}
	return mac, false
}

// whyNotThroughEVPN says why a packet for or from a VTEP is dropped; empty: something else has dropped it.
func (f *fabric) whyNotThroughEVPN(l leg) string {
	last, p := l.path.Last(), l.path.Packet
	if r, route := f.lastRoute(l.path); last.Bridge.Name != model.BridgeTunnel || last.Table > flow.TableVRFRoute {
		if route.EVPN {
			return fmt.Sprintf("%s is in the evpn.cidrs of router %s, which has no VNI, or whose VRF the sender's network takes no part in", p.Dst, r.Name)
		}
		return ""
	}
	switch last.Table {
	case flow.TableVRFSource:
		return fmt.Sprintf("the router does not accept the source %s from its VRF: it is outside evpn.cidrs, or has a longer route", p.Src)
	case flow.TableRemoteSource:
		return fmt.Sprintf("a host outside the cluster may not send this from %s: a port or router has that address or MAC, or it is outside the network", p.Src)
	case flow.TableRemoteForward:
		return fmt.Sprintf("%s is in none of the router's networks that take part in its VRF", p.Dst)
	case flow.TableVRFSender:
		return fmt.Sprintf("%s is in none of the router's networks that take part in its VRF", p.Src)
	case flow.TableVRFRoute:
		return fmt.Sprintf("no peer has announced a route to %s in the router's VRF", p.Dst)
	}
	return ""
}
