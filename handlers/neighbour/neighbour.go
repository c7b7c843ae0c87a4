// Package neighbour completes the responders for IPv6 addresses (handlers.ARPResponder): it turns a neighbour
// solicitation into an advertisement. The switch does that itself, so guests need no server. If it refuses those
// rules, the solicitation goes to the leader instead.
package neighbour

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/shared"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

const name = "neighbour"

// New makes the handler. It has two owners for each node with responders, so that a switch can refuse one alone.
func New() desired.Handler {
	return desired.Handler{Name: name, Each: []desired.Each{rule.For(node)}}
}

func node(db state.View, n *model.Node, out *rule.Output) {
	db = db.In(model.IPv6)
	bridges := shared.DPIDs(handlers.SwitchesOn(db, n.Hostname))
	fallback := out.Owner(db, name, n.Hostname, "fallback")
	if n.IsGateway() && n.IntegrationDPID() != 0 && handlers.HostsRouters(db, n.Hostname) {
		bridges = append(bridges, n.GatewayDPID())
		// On the bridges of VMs, DHCP gives each port such a rule with its own meter.
		fallback.On(n.GatewayDPID()).In(flow.TableGwMetered, flow.PriorityGeneral).Discovery(flow.NeighbourSolicitation).
			Do(flow.Meter{ID: flow.MeterIDMin}, handlers.HeadersToController)
	}
	if len(bridges) == 0 {
		return
	}
	fallback.On(bridges...).In(flow.TableAdvertised, flow.PriorityGeneral).Discovery(flow.NeighbourSolicitation).Goto(flow.TableMetered)
	advertise(out.Owner(db, name, n.Hostname, "switch").On(bridges...))
}

// The flags of an advertisement, and the type of its option.
const (
	flagRouter, flagSolicited, flagOverride = 1 << 31, 1 << 30, 1 << 29

	optionTargetLinkAddress = 2
)

// advertise writes the rules that build and send the advertisement. With the kernel datapath, Open vSwitch refuses to
// set its flags and option type, but moves them from a register.
func advertise(bridges rule.Draft) {
	hasOption := reg.Advertisement.Is(optionTargetLinkAddress)
	solicitation := bridges.In(flow.TableAdvertise, flow.PriorityGeneral).Discovery(flow.NeighbourSolicitation)
	toSender := solicitation.After(act.Move(flow.FieldIPv6Src, flow.FieldIPv6Dst)).After(toAdvertisement(flagSolicited)...)
	toSender.Do(hasOption.Load(), flow.Move{From: reg.Advertisement.Field(), To: flow.FieldNDOptionType, Bits: 8})
	toSender.Priority(flow.PrioritySpecific).LinkAddress(model.MAC{}).Do() // it has no option

	duplicateCheck := solicitation.Priority(flow.PriorityException).FromIP(netip.IPv6Unspecified())
	duplicateCheck.After(act.SetEthDst(packet.MulticastMAC(packet.AllNodes)), act.SetIPDst(packet.AllNodes)).Do(toAdvertisement(0)...)

	advertisement := bridges.In(flow.TableAdvertised, flow.PriorityGeneral).Discovery(flow.NeighbourAdvertisement)
	advertisement.Do(act.Output(flow.InPort))
	// To write a link-layer address, many releases of Open vSwitch follow the options' lengths unchecked until they meet
	// one, also out of the packet's buffer. So it is written only if the parser, which does check, has found one.
	advertisement.Priority(flow.PrioritySpecific).If(hasOption).Do(act.Move(flow.FieldEthSrc, flow.FieldNDTLL), act.Output(flow.InPort))
}

// toAdvertisement returns the actions that turn a solicitation into a router's advertisement with some more flags.
func toAdvertisement(flags uint32) []flow.Action {
	return []flow.Action{
		act.Move(flow.FieldNDTarget, flow.FieldIPv6Src),
		flow.Load{Field: flow.FieldIPTTL, Value: packet.NDHopLimit},
		reg.Advertisement.Is(flagRouter | flagOverride | flags).Load(),
		act.Move(reg.Advertisement.Field(), flow.FieldNDFlags),
		flow.Load{Field: flow.FieldICMPv6Type, Value: uint64(flow.NeighbourAdvertisement)},
	}
}
