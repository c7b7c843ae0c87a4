package switching

import (
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/shared"
	"kvnet/handlers/internal/virtualip"
	"kvnet/handlers/securitygroup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

var broadcast = model.MAC{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}

// port computes how frames from and for a port are recognised and delivered.
func port(db state.View, p *model.Port, give handlers.Give) {
	if handlers.IsPlain(db, p.NetworkID) {
		plainPort(db, p, give)
		return
	}
	attachments, missing := handlers.Attachments(db, p)
	anywhere := handlers.MayBeAnywhere(db, p)
	rates := handlers.RatesOf(db, p)
	macs := handlers.MACsOf(db, p)
	held := handlers.HeldMACs(db, p)
	var rules []flow.Rule
	for _, a := range attachments {
		for _, mac := range macs {
			if mac == p.MAC || a.Interface == "" {
				rules = handlers.AppendOn(rules, a.DPID, classify(db, a, p, mac, anywhere, rates.Egress != 0)...)
			}
		}
		rules = handlers.AppendOn(rules, a.DPID, reportTakeovers(db, a, p, rates.Egress != 0)...)
		for _, mac := range held {
			rules = handlers.AppendOn(rules, a.DPID, forward(a, p, mac, anywhere || len(attachments) > 1)...)
		}
		rules = handlers.AppendOn(rules, a.DPID, slices.Concat(output(a, p.MAC), limits(db, a, p, rates), securitygroup.FailClosed(db, p))...)
	}
	if len(attachments) > 0 {
		rules = appendDirectARP(append(rules, reserveMAC(db, p, attachments)...), db, p, attachments)
	}
	give.Emit(handlers.OwnerOf(name, "port", p.Key()), flow.Set{Rules: rules}, missing)
	if len(attachments) > 0 {
		handlers.IfIPv6(db, p, give, func(db state.View, p *model.Port, give handlers.Give) {
			give(handlers.OwnerOf(name, "port", p.Key()), flow.Set{Rules: appendDirectARP(nil, db, p, attachments)}, nil)
		})
	}
}

// plainPort connects the interfaces of a port in a plain network. Package plain decides which frames they get.
func plainPort(db state.View, p *model.Port, give handlers.Give) {
	attachments, missing := handlers.AllAttachments(db, p)
	rates := handlers.RatesOf(db, p)
	var rules []flow.Rule
	for _, a := range attachments {
		rules = handlers.AppendOn(rules, a.DPID, slices.Concat(classify(db, a, p, p.MAC, false, rates.Egress != 0), output(a, p.MAC), limits(db, a, p, rates))...)
	}
	give.Emit(handlers.OwnerOf(name, "port", p.Key()), flow.Set{Rules: rules}, missing)
}

// classify recognises the port by its interface, or by one of its MACs on unbound interfaces with the right tag.
func classify(db state.View, a handlers.Attachment, p *model.Port, mac model.MAC, anywhere, limited bool) []flow.Rule {
	r := flow.Rule{Priority: flow.PrioritySpecific, Actions: []flow.Action{handlers.SubjectOf(p.MAC).Load(), a.Segment.Load()}, Goto: flow.TablePortSecurity}
	if limited {
		r.Actions = append(r.Actions, handlers.LimitEgress)
	}
	if a.Interface != "" {
		r.Table, r.Match.InPort = flow.TableClassify, flow.NamedPort(a.Interface)
		r.Actions = append(r.Actions, handlers.Load(handlers.RegOrigin, handlers.OriginVM))
		return []flow.Rule{r}
	}
	r.Table, r.Match.EthSrc = flow.TableClassifyMAC, mac
	switch {
	case a.UnnamedUplinks && anywhere && a.Segment.Tag() != 0: // with its tag, the frame is from the VM on another worker
		return []flow.Rule{r, {
			Table: flow.TableClassifyMAC, Priority: flow.PriorityException, Match: flow.Match{EthSrc: mac, VLAN: flow.VLANID(a.Segment.Tag())},
			Actions: []flow.Action{handlers.Load(handlers.RegOrigin, 0)}, Goto: flow.TableForward,
		}}
	case a.Learning:
		return []flow.Rule{r}
	case a.Tenant != 0:
	case a.Segment.IsTunnel():
		r.Match.Registers = handlers.FromAnonymousTrunk
	default:
		r.Match.Registers = handlers.InVLAN(a.Segment.Tag())
	}
	r.Actions = append(r.Actions, handlers.LearnInterface(learnCookies.Of(db, a.Switch)))
	return []flow.Rule{r}
}

// reportTakeovers classifies a bound port's frames from the virtual MACs that it does not hold yet, and copies them to the leader.
func reportTakeovers(db state.View, a handlers.Attachment, p *model.Port, limited bool) (rules []flow.Rule) {
	if a.Interface == "" {
		return nil
	}
	for _, mac := range handlers.VirtualMACs(db, p) {
		if !slices.Contains(db.PortStatus(p).HeldMACs, mac) {
			rules = append(rules, virtualip.ReportSender(classify(db, a, p, mac, false, limited)[0], p, mac))
		}
	}
	return rules
}

// reserveMAC keeps other interfaces from using the port's MACs, on the bridges that accept unknown MACs.
func reserveMAC(db state.View, p *model.Port, attachments []handlers.Attachment) (rules []flow.Rule) {
	policy := db.Policy()
	if !policy.Guarded() {
		return nil
	}
	done := map[model.DPID]bool{}
	reserve := func(s handlers.Switch) {
		if !done[s.DPID] {
			done[s.DPID] = true
			for _, mac := range handlers.MACsOf(db, p) {
				rules = append(rules, flow.Rule{Switch: s.DPID, Table: flow.TableClassifyMAC, Priority: flow.PriorityGeneral, Match: flow.Match{EthSrc: mac}})
			}
		}
	}
	for _, a := range attachments {
		if a.Learning && a.Interface != "" && (a.UnnamedUplinks || !policy.Closed()) {
			reserve(a.Switch)
		}
	}
	if !policy.Closed() {
		for _, s := range openSwitches.Of(db, p.NetworkID) {
			reserve(s)
		}
	}
	return rules
}

// openSwitches are the bridges on which an unbound interface can send into a network.
var openSwitches = state.NewFact(func(db state.View, network string) (out []handlers.Switch) {
	all := handlers.FallbackSwitches(db)
	if handlers.TunnelOf(db, network) != (handlers.Tunnel{}) {
		all = handlers.SwitchesOf(db, network)
	}
	for _, s := range all {
		if !s.Learning && handlers.HasUnboundInterfaces(db, s) {
			out = append(out, s)
		}
	}
	return out
})

// forward makes the port the destination of frames for one of its MACs. If the VM may be elsewhere, what local VMs
// send goes there too.
func forward(a handlers.Attachment, p *model.Port, mac model.MAC, elsewhere bool) (rules []flow.Rule) {
	r := flow.Rule{
		Table: flow.TableForward, Priority: flow.PrioritySpecific, Match: flow.Match{EthDst: mac},
		Actions: []flow.Action{handlers.SubjectOf(p.MAC).Load()}, Goto: flow.TableIngress,
	}
	if a.Learning && a.Tenant == 0 {
		return []flow.Rule{r} // NORMAL keeps VLANs apart, and finds the uplink
	}
	if elsewhere {
		r.Actions = append([]flow.Action{flow.Resubmit{Table: flow.TableUplink}}, r.Actions...)
	}
	for _, segment := range a.Segment.Overlapping() {
		r.Match.Registers = segment
		rules = append(rules, r)
	}
	return rules
}

// output delivers to the port. A migration target gets nothing until the switch has seen the VM run there:
// the waiting hypervisor would queue the frames, and replay them to the guest.
func output(a handlers.Attachment, mac model.MAC) []flow.Rule {
	if a.Learning {
		return nil
	}
	r := flow.Rule{Table: flow.TableOutput, Priority: flow.PrioritySpecific, Match: handlers.SubjectOf(mac).Match(flow.Match{}), Actions: untag(a.Segment.Tag())}
	switch {
	case a.Interface == "":
		r.Goto = flow.TableLearned
	case a.Target:
		r.Goto = flow.TableMigrated
	default:
		r.Actions = append(r.Actions, flow.Output{Port: flow.NamedPort(a.Interface)})
	}
	return []flow.Rule{r}
}

// untag removes a VLAN tag if the frame has it: one from an uplink does, one from a local VM doesn't.
func untag(tag uint16) []flow.Action {
	if tag == 0 {
		return nil
	}
	return []flow.Action{flow.Resubmit{Table: flow.TableUntag}}
}

// appendDirectARP turns a broadcast request for the address of a port of a tunnel network into a unicast, so that
// it isn't flooded. The port's own probes and gratuitous ARP are. It does the same for neighbour solicitations.
func appendDirectARP(rules []flow.Rule, db state.View, p *model.Port, attachments []handlers.Attachment) []flow.Rule {
	ip, segment := handlers.OwnAddress(db, p), attachments[0].Segment
	if !segment.IsTunnel() || !ip.IsValid() {
		return rules
	}
	request := flow.Match{Registers: segment.Exactly(), EthType: flow.EthTypeARP, EthDst: broadcast, ARPOp: flow.ARPRequest, ARPTPA: flow.Host(ip)}
	if ip.Is6() {
		request = handlers.ICMPv6(flow.NeighbourSolicitation)
		request.Registers, request.EthDst, request.NDTarget = segment.Exactly(), packet.MulticastMAC(packet.SolicitedNode(ip)), flow.Host(ip)
	}
	toPort := []flow.Action{flow.SetMAC{Field: flow.FieldEthDst, MAC: p.MAC}}
	for _, a := range attachments {
		rules = append(rules, flow.Rule{
			Switch: a.DPID, Table: flow.TableServices, Priority: flow.PrioritySpecific, Match: handlers.SubjectOf(p.MAC).Match(request), Goto: flow.TableEgress,
		})
	}
	return shared.NetworkBridges.Append(rules, db, p.NetworkID,
		flow.Rule{Table: flow.TableServices, Priority: flow.PriorityGeneral, Match: request, Actions: toPort, Goto: flow.TableEgress})
}
