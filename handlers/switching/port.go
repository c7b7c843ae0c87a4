package switching

import (
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/announce"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/shared"
	"kvnet/handlers/securitygroup"
	"kvnet/handlers/virtualip"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// attachment writes the rules of a port on one bridge.
type attachment struct {
	handlers.Attachment
	port    *model.Port
	subject handlers.Subject
	rates   model.Rates
	bridge  rule.Draft
}

// port computes how frames from and for a port are recognised and delivered.
func port(db state.View, p *model.Port, out *rule.Output) {
	set := out.Owner(db, name, "port", p.Key())
	if handlers.IsPlain(db, p.NetworkID) {
		plainPort(db, set, p)
		return
	}
	attachments, missing := handlers.Attachments(db, p)
	set.WaitFor(missing)
	anywhere := handlers.MayBeAnywhere(db, p)
	rates := handlers.RatesOf(db, p)
	held := handlers.HeldMACs(db, p)
	for _, at := range attachments {
		a := attachment{at, p, handlers.SubjectOf(p.MAC), rates, set.On(at.DPID)}
		if a.Interface != "" {
			a.fromInterface().Goto(flow.TablePortSecurity)
			a.reportTakeovers(db)
			for _, mac := range handlers.AwaitedMACs(db, p) {
				a.reportReturn(db, a.fromInterface(), mac)
			}
		} else {
			for _, mac := range handlers.MACsOf(db, p) {
				a.classifyMAC(db, mac, anywhere)
			}
		}
		for _, mac := range held {
			a.forward(db, mac, anywhere || len(attachments) > 1)
		}
		a.deliver(db)
		a.bridge.Add(securitygroup.FailClosed(db, p)...)
	}
	if len(attachments) == 0 {
		return
	}
	reserveMAC(set, p, attachments)
	directARP(set, p, attachments)
	rule.IfIPv6(db, p, out, func(db state.View, p *model.Port, out *rule.Output) {
		directARP(out.Owner(db, name, "port", p.Key()), p, attachments)
	})
}

// plainPort connects the interfaces of a port in a plain network, which is always bound. Package plain decides which frames they get.
func plainPort(db state.View, set *rule.Set, p *model.Port) {
	attachments, missing := handlers.AllAttachments(db, p)
	set.WaitFor(missing)
	rates := handlers.RatesOf(db, p)
	for _, at := range attachments {
		a := attachment{at, p, handlers.SubjectOf(p.MAC), rates, set.On(at.DPID)}
		a.fromInterface().Goto(flow.TablePortSecurity)
		a.deliver(db)
	}
}

// identify returns the actions for a frame that is recognised as the port's, followed by others.
func (a *attachment) identify(then ...flow.Action) []flow.Action {
	actions := append(make([]flow.Action, 0, 3+len(then)), a.subject.Load(), a.Segment.Load())
	if a.rates.Egress != 0 {
		actions = append(actions, handlers.LimitEgress)
	}
	return append(actions, then...)
}

// fromInterface starts the rule that recognises a bound port by its interface.
func (a *attachment) fromInterface() rule.Draft {
	return a.bridge.In(flow.TableClassify, flow.PrioritySpecific).InPort(flow.NamedPort(a.Interface)).After(a.identify(reg.FromVM.Load())...)
}

// classifyMAC recognises an unbound port by one of its MACs, on unbound interfaces with the right tag.
func (a *attachment) classifyMAC(db state.View, mac model.MAC, anywhere bool) {
	sent := a.bridge.In(flow.TableClassifyMAC, flow.PrioritySpecific).FromMAC(mac)
	tag := a.Segment.Tag()
	if a.UnnamedUplinks && anywhere && tag != 0 { // with its tag, the frame is from the VM on another worker
		sent.Priority(flow.PriorityException).Tagged(tag).After(reg.FromElsewhere.Load()).Goto(flow.TableForward)
	}
	switch {
	case a.Learning:
		a.admitUnbound(db, sent.After(a.identify()...), mac)
		return
	case a.Tenant != 0:
	case a.Segment.IsTunnel():
		sent = sent.Registers(handlers.FromAnonymousTrunk)
	default:
		sent = sent.Registers(handlers.InVLAN(tag))
	}
	a.admitUnbound(db, sent.After(a.identify(handlers.LearnInterface(learnCookies.Of(db, a.Switch)))...), mac)
}

// admitUnbound finishes the rule that recognises an unbound port by a MAC.
func (a *attachment) admitUnbound(db state.View, sent rule.Draft, mac model.MAC) {
	sent.Goto(flow.TablePortSecurity)
	if slices.Contains(handlers.AwaitedMACs(db, a.port), mac) {
		a.reportReturn(db, sent, mac)
	}
}

// reportReturn tells the leader when a guest sends from a MAC that is still outside the cluster. IPv6 shows nothing, because
// the kernel of a waiting pod sends it too.
func (a *attachment) reportReturn(db state.View, classify rule.Draft, mac model.MAC) {
	if a.Interface != "" && a.mayTakeOver(db, mac) { // all its frames are reported
		return
	}
	for _, t := range []uint16{flow.EthTypeARP, flow.EthTypeRARP, flow.EthTypeIPv4} {
		virtualip.ReportSender(classify.EthType(t), a.port, mac)
	}
}

// mayTakeOver reports whether a MAC is a virtual one from which a bound port has not sent last.
func (a *attachment) mayTakeOver(db state.View, mac model.MAC) bool {
	status := db.PortStatus(a.port) // a new port is bound before it has one
	return slices.Contains(handlers.VirtualMACs(db, a.port), mac) && (status == nil || !slices.Contains(status.HeldMACs, mac))
}

// reportTakeovers classifies a bound port's frames from the virtual MACs that it does not hold yet, and copies them to the leader.
func (a *attachment) reportTakeovers(db state.View) {
	for _, mac := range handlers.VirtualMACs(db, a.port) {
		if a.mayTakeOver(db, mac) {
			virtualip.ReportSender(a.fromInterface(), a.port, mac)
		}
	}
}

// reserveMAC keeps other interfaces from using the port's MACs, on the bridges that accept unknown MACs.
func reserveMAC(set *rule.Set, p *model.Port, attachments []handlers.Attachment) {
	db := set.View()
	policy := db.Policy()
	if !policy.Guarded() {
		return
	}
	var bridges []model.DPID
	for _, a := range attachments {
		if a.Learning && a.Interface != "" && (a.UnnamedUplinks || !policy.Enforced()) {
			bridges = append(bridges, a.DPID)
		}
	}
	if !policy.Enforced() {
		bridges = dedup.List(append(bridges, shared.DPIDs(openSwitches.Of(db, p.NetworkID))...))
	}
	for _, mac := range handlers.MACsOf(db, p) {
		set.On(bridges...).In(flow.TableClassifyMAC, flow.PriorityGeneral).FromMAC(mac).Drop()
	}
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
func (a *attachment) forward(db state.View, mac model.MAC, elsewhere bool) {
	toMAC := a.bridge.In(flow.TableForward, flow.PrioritySpecific).ToMAC(mac).Announce(announce.OnUplinks(db, a.Attachment, a.port, mac))
	if a.Learning && a.Tenant == 0 { // NORMAL keeps VLANs apart, and finds the uplink
		toMAC.After(a.subject.Load()).Goto(flow.TableIngress)
		return
	}
	if elsewhere {
		toMAC = toMAC.After(act.Resubmit(flow.TableUplink))
	}
	for _, segment := range a.Segment.Overlapping() {
		toMAC.Registers(segment).After(a.subject.Load()).Goto(flow.TableIngress)
		toMAC = toMAC.Announce(nil) // it leaves by all uplinks
	}
}

// deliver writes the output rules of the port, and its bandwidth limits.
func (a *attachment) deliver(db state.View) {
	if !a.Learning {
		a.output(a.bridge.In(flow.TableOutput, flow.PrioritySpecific).About(a.port.MAC))
	}
	a.limit(db)
}

// output sends frames to the port's interface. A migration target gets nothing until the switch has seen the VM run there:
// the waiting hypervisor would queue the frames, and replay them to the guest.
func (a *attachment) output(frames rule.Draft) {
	frames = frames.After(untag(a.Segment.Tag())...)
	switch {
	case a.Interface == "":
		frames.Goto(flow.TableLearned)
	case a.Target:
		frames.Goto(flow.TableMigrated)
	default:
		frames.Do(act.Output(flow.NamedPort(a.Interface)))
	}
}

// untag removes a VLAN tag if the frame has it: one from an uplink does, one from a local VM doesn't.
func untag(tag uint16) []flow.Action {
	if tag == 0 {
		return nil
	}
	return []flow.Action{flow.Resubmit{Table: flow.TableUntag}}
}

// directARP turns a broadcast request for the address of a port of a tunnel network into a unicast, so that
// it isn't flooded. The port's own probes and gratuitous ARP are. It does the same for neighbour solicitations.
func directARP(set *rule.Set, p *model.Port, attachments []handlers.Attachment) {
	ip := handlers.OwnAddress(set.View(), p)
	segment := attachments[0].Segment
	if !segment.IsTunnel() || !ip.IsValid() {
		return
	}
	group := packet.Broadcast
	if ip.Is6() {
		group = packet.MulticastMAC(packet.SolicitedNode(ip))
	}
	request := shared.NetworkBridges.On(set, p.NetworkID).Registers(segment.Exactly()).ToMAC(group).Solicitation(ip)
	for _, a := range attachments {
		own := set.On(a.DPID).Matching(request.Match()).About(p.MAC)
		own.In(flow.TableServices, flow.PrioritySpecific).Goto(flow.TableEgress)
	}
	request.In(flow.TableServices, flow.PriorityGeneral).After(act.SetEthDst(p.MAC)).Goto(flow.TableEgress)
}

// limit writes the meters of a port, and the output rules that apply its ingress limit. That follows the security
// groups, so a sender that they refuse cannot use it up. It counts only unicast: dropping a flooded frame would drop it
// for the remaining receivers too.
func (a *attachment) limit(db state.View) {
	if a.rates == (model.Rates{}) {
		return
	}
	a.bridge.Add(handlers.LimitRules(a.subject, a.rates, handlers.FirstMeterOf(db, a.port, a.Worker))...)
	if a.rates.Ingress == 0 {
		return
	}
	limited := a.bridge.About(a.port.MAC).After(handlers.LimitIngress)
	if handlers.IsPlain(db, a.port.NetworkID) { // Any MAC may be behind the port.
		a.overrideOutput(limited.If(reg.Unicast))
		return
	}
	for _, mac := range handlers.MACsOf(db, a.port) {
		a.overrideOutput(limited.ToMAC(mac))
	}
}

// overrideOutput delivers some frames as the bridge's other output rules would, but with a higher priority.
func (a *attachment) overrideOutput(frames rule.Draft) {
	if !a.Learning {
		a.output(frames.In(flow.TableOutput, flow.PrioritySpecific+flow.PriorityException))
		return
	}
	for _, r := range handlers.NormalOutput(a.Switch) {
		frames.In(flow.TableOutput, r.Priority+flow.PriorityException).Registers(r.Match.Registers).Do(r.Actions...)
	}
}
