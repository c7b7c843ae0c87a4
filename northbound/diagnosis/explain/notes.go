package explain

import (
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/diagnosis/vmname"
	"kvnet/southbound/reconcile"
	"kvnet/southbound/trace"
)

// noteTrouble notes what is wrong with the switches and the objects that an exchange meets.
func (f *fabric) noteTrouble(x exchange) {
	var objects []model.Ref
	var bridges []*trace.Bridge
	meet := func(o model.Object) {
		if ref := model.RefOf(o); !slices.Contains(objects, ref) {
			objects = append(objects, ref)
		}
	}
	for _, l := range x {
		for _, s := range l.path.Steps {
			if !slices.Contains(bridges, s.Bridge) {
				bridges = append(bridges, s.Bridge)
			}
			if s.Tied != nil {
				f.note("On %s another rule with the same priority also matches, and Open vSwitch may use that one: %s", bridgeName(s.Bridge), s.Tied)
			}
			for _, mac := range []model.MAC{s.Packet.EthSrc, s.Packet.EthDst} {
				if p := f.portWith(mac); p != nil {
					f.notePlug(p)
					meet(p)
					meet(&model.Network{ID: p.NetworkID})
				}
			}
			if r := f.DB.RouterByMAC(s.Packet.EthDst); r != nil && r.MAC != s.Packet.EthDst {
				f.note("Router %s uses the MAC %s, because an older router or port has its configured MAC.", r.Name, s.Packet.EthDst)
			}
			for fip := range f.DB.FloatingIPsByAddress(s.Packet.Dst) {
				meet(fip)
			}
			if lb := f.balancer(s.Packet); lb != nil {
				f.noteMembers(viewOf(f.DB, lb.VIP), lb)
				meet(lb)
			}
		}
	}
	f.noteSwitches(bridges)
	if !x.works() {
		f.noteProblems(objects, bridges, x[0].packet.Family())
	}
}

// noteProblems notes why rules of the objects on a path are missing. It leaves out other switches and the other family.
func (f *fabric) noteProblems(objects []model.Ref, bridges []*trace.Bridge, family model.Family) {
	for _, w := range f.Engine.Problems(reconcile.Filter{}) {
		i := slices.IndexFunc(objects, func(o model.Ref) bool { return all.OwnersOf(o.Kind, o.Key)(w.Owner) })
		if i < 0 || family == model.IPv4 && strings.HasSuffix(string(w.Owner), "/"+handlers.IPv6Owner) {
			continue
		}
		problem, subject := *w.Problem, objects[i].String()
		if problem.Object = objects[i]; problem.Object.Kind == model.KindPort {
			subject = "the port of " + vmName(vmname.Ports(f.DB, problem.Object.Key)[0])
		}
		text := problem.Error()
		if problem.Cause.Kind == model.KindSwitch {
			on := slices.IndexFunc(bridges, func(b *trace.Bridge) bool { return b.DPID.String() == problem.Cause.Key })
			if on < 0 || problem.Code == model.CodeSwitchOffline { // noteSwitches reports that
				continue
			}
			text = strings.ReplaceAll(text, "switch "+problem.Cause.Key, bridgeName(bridges[on]))
		}
		f.note("Rules of %s are missing: %s.", subject, text)
	}
}

func (f *fabric) noteSwitches(bridges []*trace.Bridge) {
	blocked := map[model.DPID]string{}
	for _, v := range f.Engine.Switches() {
		blocked[v.DPID] = v.Blocked
	}
	for _, b := range bridges {
		for _, why := range []string{diagnosis.Uncontrolled(f.DB.Switch(b.DPID)), blocked[b.DPID], f.waitsAfterRestore(b)} {
			if why != "" {
				f.note("The rules on %s may be out of date: %s.", bridgeName(b), why)
			}
		}
	}
}

// unreachableNodes returns the nodes on the paths of some exchanges that have a switch there which does not respond.
func (f *fabric) unreachableNodes(exchanges ...exchange) (nodes []string) {
	for _, l := range slices.Concat(exchanges...) {
		for _, s := range l.path.Steps {
			if !decide.Responds(f.DB, s.Bridge.DPID) && !slices.Contains(nodes, s.Bridge.Node) {
				nodes = append(nodes, s.Bridge.Node)
			}
		}
	}
	return nodes
}

// waitsAfterRestore says why a bridge may still have the rules from before a restore, or is empty.
func (f *fabric) waitsAfterRestore(b *trace.Bridge) string {
	if n := f.DB.NodeByBridge(b.DPID); n != nil {
		if st := f.DB.NodeStatus(n.Hostname); st != nil && st.Unconfirmed {
			return "its node's OVSDB has not been read since the restore"
		}
	}
	return ""
}

// notePlug notes what the trace assumes about the interface of a VM.
func (f *fabric) notePlug(p *model.Port) {
	switch x := f.plugOf(p); {
	case x.trouble != "": // the end says it
	case x.offWorkers():
		f.note("%s is not on a known worker, and no unbound interface is left for it. The trace assumes that it is somewhere in the physical network.", vmName(p))
	case x.unbound != "":
		f.note("On %s, %s.", x.bridge.Node, x.unbound)
	case x.port.Name == "" && x.guessed:
		f.note("The worker and the interface of %s are unknown. The trace assumes that it is on %s and has %s.", vmName(p), x.bridge.Node, tagName(x.port.Tag))
	case x.port.Name == "":
		f.note("The interface of %s on %s is unknown. The trace assumes that it is up and has %s.", vmName(p), x.bridge.Node, tagName(x.port.Tag))
	case x.assumed:
		f.note("%s is not bound to an interface, so it is recognised by its MAC. The trace assumes that it is behind an unbound interface of %s.", vmName(p), x.bridge.Node)
	case x.port.MAC.IsZero():
		f.note("%s is not bound to an interface. %s has learned its MAC on %s.", vmName(p), bridgeName(x.bridge), x.port.Name)
	}
	for _, target := range handlers.PlacesOf(f.DB.View, p)[1:] {
		f.note("%s may be migrating to %s, which gets its packets too and delivers them once the VM runs there.", vmName(p), target.Worker)
	}
}

func (f *fabric) noteMembers(db state.View, lb *model.LoadBalancer) {
	if lb.SessionAffinity != 0 {
		f.note("Load balancer %s has session affinity: a returning client gets the same member.", lb.Name)
	}
	for _, ip := range db.MembersOf(lb) {
		if h := f.DB.LoadBalancerStatus(lb.Name).HealthOf(ip); h.State == model.MemberDown {
			f.note("Member %s of load balancer %s is DOWN: %s.", ip, lb.Name, h.Reason)
		} else if loadbalancer.AwaitsCheck(db, lb.Name, ip) {
			f.note("Member %s of load balancer %s gets no connections until it passes its first health check.", ip, lb.Name)
		}
	}
}
