package explain

import (
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/model"
	"kvnet/northbound/effect"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile"
	"kvnet/southbound/trace"
)

// noteTrouble notes what is wrong with the switches and the objects that an exchange meets.
func (f *fabric) noteTrouble(x exchange) {
	var owners []func(flow.Owner) bool
	var bridges []*trace.Bridge
	for _, l := range x {
		for _, s := range l.path.Steps {
			if !slices.Contains(bridges, s.Bridge) {
				bridges = append(bridges, s.Bridge)
			}
			if s.Tied != nil {
				f.note("On %s another rule with the same priority matches too, and Open vSwitch may take that one: %s", bridgeName(s.Bridge), s.Tied)
			}
			for _, mac := range []model.MAC{s.Packet.EthSrc, s.Packet.EthDst} {
				if p := f.DB.Port(mac); p != nil {
					f.notePlug(s.Bridge, p)
					owners = append(owners, all.OwnersOf(model.KindPort, p.Key()), all.OwnersOf(model.KindNetwork, p.NetworkID))
				}
			}
			for fip := range f.DB.FloatingIPsByAddress(s.Packet.Dst) {
				owners = append(owners, all.OwnersOf(model.KindFloatingIP, fip.ID))
			}
			if lb := f.balancer(s.Packet); lb != nil {
				f.noteMembers(lb)
				owners = append(owners, all.OwnersOf(model.KindLoadBalancer, lb.Name))
			}
		}
	}
	f.noteSwitches(bridges)
	for _, w := range f.Engine.Waiting(reconcile.Filter{}) {
		if slices.ContainsFunc(owners, func(of func(flow.Owner) bool) bool { return of(w.Owner) }) {
			f.note("%s waits for %s.", w.Owner, w.For)
		}
	}
}

func (f *fabric) noteSwitches(bridges []*trace.Bridge) {
	blocked := map[model.DPID]string{}
	for _, v := range f.Engine.Switches() {
		blocked[v.DPID] = v.Blocked
	}
	for _, b := range bridges {
		for _, why := range []string{effect.Uncontrolled(f.DB.Switch(b.DPID)), blocked[b.DPID]} {
			if why != "" {
				f.note("%s may have other rules than kvnet wants: %s.", bridgeName(b), why)
			}
		}
	}
}

// notePlug notes what is wrong with the interface of a VM, if the VM is on a bridge.
func (f *fabric) notePlug(b *trace.Bridge, p *model.Port) {
	if f.offWorkers(p) {
		f.note("%s is on no known worker. The trace assumes that it is somewhere in the physical network.", vmName(p))
		return
	}
	if handlers.PlaceOf(f.DB.View, p).Bridge != b.DPID {
		return
	}
	want, _ := handlers.Tag(f.DB.View, p.NetworkID)
	switch port, trouble := f.plug(b, p); {
	case trouble != "": // the end says it
	case port.Name == "":
		f.note("Kvnet sees no interface of %s on %s. The trace assumes that it is up and has %s.", vmName(p), b.Node, tagName(want))
	case port.Tag != want:
		f.note("Port %s of %s on %s has %s, but network %s has %s.", port.Name, vmName(p), b.Node, tagName(port.Tag), p.NetworkID, tagName(want))
	}
}

func (f *fabric) noteMembers(lb *model.LoadBalancer) {
	if lb.SessionAffinity != 0 {
		f.note("Load balancer %s has session affinity: a client that it knows keeps its member.", lb.Name)
	}
	for _, ip := range lb.Members {
		if h := f.DB.LoadBalancerStatus(lb.Name).HealthOf(ip); h.State == model.MemberDown {
			f.note("Member %s of load balancer %s is DOWN: %s.", ip, lb.Name, h.Reason)
		}
	}
}
