package explain

import (
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/handlers/loadbalancer"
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
					f.notePlug(p)
					owners = append(owners, all.OwnersOf(model.KindPort, p.Key()), all.OwnersOf(model.KindNetwork, p.NetworkID))
				}
			}
			if r := f.DB.RouterByMAC(s.Packet.EthDst); r != nil && r.MAC != s.Packet.EthDst {
				f.note("Router %s uses the MAC %s, because an older router or port has its own.", r.Name, s.Packet.EthDst)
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

// notePlug notes what the trace assumes about the interface of a VM.
func (f *fabric) notePlug(p *model.Port) {
	switch x := f.plugOf(p); {
	case x.trouble != "": // the end says it
	case x.offWorkers():
		f.note("%s is on no known worker, and no unbound interface is left for it. The trace assumes that it is somewhere in the physical network.", vmName(p))
	case x.unbound != "":
		f.note("On %s, %s.", x.bridge.Node, x.unbound)
	case x.port.Name == "" && x.guessed:
		f.note("Kvnet knows neither the worker nor the interface of %s. The trace assumes that it is on %s and has %s.", vmName(p), x.bridge.Node, tagName(x.port.Tag))
	case x.port.Name == "":
		f.note("Kvnet sees no interface of %s on %s. The trace assumes that it is up and has %s.", vmName(p), x.bridge.Node, tagName(x.port.Tag))
	case x.port.MAC.IsZero():
		f.note("No interface is bound to %s, so it is recognised by its MAC. The trace assumes that it is behind %s on %s.", vmName(p), x.port.Name, x.bridge.Node)
	}
	for _, target := range handlers.PlacesOf(f.DB.View, p)[1:] {
		f.note("%s may be migrating to %s, which gets its packets too and delivers them once the VM runs there.", vmName(p), target.Worker)
	}
}

func (f *fabric) noteMembers(lb *model.LoadBalancer) {
	if lb.SessionAffinity != 0 {
		f.note("Load balancer %s has session affinity: a client that it knows keeps its member.", lb.Name)
	}
	for _, ip := range lb.Members {
		if h := f.DB.LoadBalancerStatus(lb.Name).HealthOf(ip); h.State == model.MemberDown {
			f.note("Member %s of load balancer %s is DOWN: %s.", ip, lb.Name, h.Reason)
		} else if loadbalancer.AwaitsCheck(f.DB.View, lb.Name, ip) {
			f.note("Member %s of load balancer %s gets no connections until it passes its first health check.", ip, lb.Name)
		}
	}
}
