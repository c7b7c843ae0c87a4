package pipeline

import (
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/southbound/flow"
)

var (
	fromVM    = flow.Register(handlers.RegOrigin, handlers.OriginVM)
	multicast = flow.Register(handlers.RegMulticast, 1)
	toUnbound = flow.Register(handlers.RegUnbound, 1)
	normal    = []flow.Action{flow.Output{Port: flow.Normal}}
	stateless = handlers.Load(handlers.RegDirection, handlers.DirectionStateless)
)

// stages are the rules of a bridge with VMs that belong to no port and no network: how a frame passes from
// stage to stage when no other rule takes it.
func stages(s handlers.Switch, policy *model.Policy, uplinks []string) []flow.Rule {
	delivery := explicit(s, policy)
	if s.Learning {
		delivery = append(learning(s, policy), handlers.NormalOutput(s)...)
	}
	return slices.Concat(classify(s, policy, uplinks), delivery, []flow.Rule{
		{Table: flow.TablePortSecurity, Goto: flow.TableClaims},
		{Table: flow.TableClaims, Goto: flow.TableServices},
		{Table: flow.TableServices, Goto: flow.TableEgress},
		{Table: flow.TableEgress, Goto: flow.TableForward},
		{Table: flow.TableForward, Actions: []flow.Action{handlers.LoadMulticast}, Goto: flow.TableNotLocal},
		{Table: flow.TableFloodTrack, Goto: flow.TableFlood},
		{Table: flow.TableIngress, Goto: flow.TableOutput},
		handlers.CountPortDrops(),
		{
			Table: flow.TableOutput, Priority: flow.PrioritySpecific, Match: handlers.UnboundPorts.Match(flow.Match{}),
			Actions: []flow.Action{handlers.Load(handlers.RegUnbound, 1)},
		},
	})
}

// classify puts frames from other bridges into their segment, and says what becomes of frames from
// interfaces and MACs that no port has.
func classify(s handlers.Switch, policy *model.Policy, uplinks []string) (rules []flow.Rule) {
	from := func(port string, actions ...flow.Action) {
		rules = append(rules, flow.Rule{
			Table: flow.TableClassify, Priority: flow.PrioritySpecific, Match: flow.Match{InPort: flow.NamedPort(port)}, Actions: actions, Goto: flow.TableForward,
		})
	}
	vm := []flow.Action{handlers.Load(handlers.RegOrigin, handlers.OriginVM)}
	if s.Tenant != 0 {
		segment := handlers.TunnelSegment(s.Tenant)
		from(model.TenantPatchPort(s.Tenant), segment.Load())
		vm = append(vm, segment.Load())
		rules = append(rules, flow.Rule{
			Table: flow.TableUplink, Priority: flow.PrioritySpecific, Match: flow.Match{Registers: fromVM},
			Actions: []flow.Action{flow.Output{Port: flow.NamedPort(model.TenantPatchPort(s.Tenant))}},
		})
	} else {
		for i, name := range uplinks {
			from(model.PatchPort(name), handlers.UplinkSegment(i, 0).Load(), handlers.LoadFrameTag)
		}
	}
	unknownInterface := flow.Rule{Table: flow.TableClassify}
	if s.Learning {
		unknownInterface.Actions, unknownInterface.Goto = vm, flow.TableClassifyMAC
	}
	rules = append(rules, unknownInterface, flow.Rule{Table: flow.TableClassifyMAC})

	unknownMAC := flow.Rule{Table: flow.TableClassifyMAC, Priority: flow.PriorityFallback, Goto: flow.TableServices}
	switch {
	case s.UnnamedUplinks: // the frame may be from a physical network
		unknownMAC.Actions, unknownMAC.Goto = []flow.Action{handlers.Load(handlers.RegOrigin, 0)}, flow.TableForward
		return append(rules, unknownMAC)
	case policy.Closed():
		return rules
	case policy.Guarded():
		unknownMAC.Match.VLAN = flow.NoVLAN
	}
	if !s.Learning {
		unknownMAC.Actions = []flow.Action{handlers.LearnInterface(1)}
	}
	return append(rules, unknownMAC)
}

// explicit delivers each frame to the ports that rules name.
func explicit(s handlers.Switch, policy *model.Policy) []flow.Rule {
	rules := []flow.Rule{
		{
			Table: flow.TableNotLocal, Priority: flow.PrioritySpecific, Match: flow.Match{Registers: multicast},
			Actions: []flow.Action{flow.Resubmit{Table: flow.TableUplink}, stateless}, Goto: flow.TableFloodTrack,
		},
		{Table: flow.TableNotLocal, Goto: flow.TableUplink},
		{Table: flow.TableLearned, Actions: []flow.Action{handlers.Load(handlers.RegUnbound, 1)}, Goto: flow.TableUnbound},
	}
	if policy.Closed() {
		return rules
	}
	// VMs need no port. One that has sent a frame gets the unicast for its MAC.
	withoutPort := flow.Rule{
		Table: flow.TableNotLocal, Priority: flow.PriorityGeneral,
		Actions: []flow.Action{handlers.NoPort.Load(), flow.Resubmit{Table: flow.TableUntag}}, Goto: flow.TableLearned,
	}
	// Learned rules have priority 1, so a MAC that is neither learned nor a port's is told apart one table later.
	// Frames of local VMs for it leave the bridge. Those from an uplink go to all unbound interfaces, as on Ethernet.
	unknown := flow.Rule{Table: flow.TableUnbound, Priority: flow.PriorityException, Match: handlers.NoPort.Match(flow.Match{}), Goto: flow.TableUplink}
	if s.Tenant == 0 {
		withoutPort.Match.Registers, unknown.Match.Registers = handlers.InProviderNetwork, fromVM
	}
	return append(rules, withoutPort, unknown)
}

// learning leaves the last step to NORMAL, which applies the VLAN tags of access ports.
func learning(s handlers.Switch, policy *model.Policy) []flow.Rule {
	notLocal := func(priority uint16, m flow.Match) flow.Rule {
		return flow.Rule{Table: flow.TableNotLocal, Priority: priority, Match: m, Actions: normal}
	}
	flood := flow.Rule{
		Table: flow.TableNotLocal, Priority: flow.PriorityGeneral, Match: flow.Match{Registers: multicast},
		Actions: []flow.Action{stateless}, Goto: flow.TableFloodTrack,
	}
	// When a bridge changes to explicit output, this rule outlasts the new ones for a moment. They must win,
	// because NORMAL drops a frame from an uplink whose tag they have removed.
	unbound := flow.Rule{Table: flow.TableUnbound, Priority: flow.PriorityGeneral, Match: flow.Match{Registers: toUnbound}, Actions: normal}
	switch {
	case s.Tenant != 0:
		// NORMAL learns from what VMs send, but nothing from br-tun: that would be wrong after a migration.
		unbound.Actions = []flow.Action{flow.Output{Port: flow.Flood}}
		return []flow.Rule{
			notLocal(flow.PrioritySpecific, flow.Match{Registers: fromVM.And(handlers.RegMulticast, 1, 1)}),
			notLocal(flow.PrioritySpecific, flow.Match{Registers: fromVM, EthType: flow.EthTypeARP}),
			flood, {Table: flow.TableNotLocal, Goto: flow.TableUplink}, unbound,
		}
	case s.UnnamedUplinks || !policy.Closed():
		return []flow.Rule{notLocal(0, flow.Match{})}
	}
	return []flow.Rule{
		notLocal(flow.PrioritySpecific, flow.Match{Registers: fromVM}),
		notLocal(flow.PrioritySpecific, flow.Match{EthType: flow.EthTypeARP}),
		flood, {Table: flow.TableNotLocal}, unbound,
	}
}
