// Package icmp does what a router owes beyond forwarding (RFC 1812, RFC 4443, RFC 5508). Its rules find the packets on
// the gateway, and its agent or the leader answers them with ICMP errors, fragments them, translates errors
// for floating IPs, and resolves next hops.
package icmp

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/offload"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

const name = "icmp"

// New makes the handler. It has an owner for each router.
func New() handlers.Handler {
	return handlers.Handler{Name: name, Each: []handlers.Each{handlers.ForFamilies(router)}}
}

func router(db state.View, r *model.Router, give handlers.Give) {
	site := handlers.SiteOf(db, r.Name)
	if len(site.Check(handlers.RequireGateway, handlers.RequireMAC)) != 0 {
		return
	}
	table := handlers.RoutingTableOf(db, r.Name)
	rules := slices.Concat(meters(site), expiry(table), lengths(table, site.Combined))
	if db.Family() == model.IPv6 {
		rules = append(rules, noRoute(flow.Match{EthType: flow.EthTypeIPv6}, site.MAC))
	} else if !r.EnableSNAT && routesIPv6.Of(db, r.Name) {
		rules = append(rules, noRoute(flow.Match{Registers: handlers.RouterFlag(handlers.FlagTranslate, false), EthType: flow.EthTypeIPv4}, site.MAC))
	}
	if db.Family() == model.IPv4 {
		rules = append(rules, arpReplies(site)...)
	}
	give(handlers.OwnerOf(name, r.Name), flow.Set{Rules: handlers.On(site.Integration, rules...)}, nil)
}

// meters send the router's punts to the agent or the leader, and bound them.
func meters(site handlers.Site) []flow.Rule {
	const aboveOthers, wholeFrame = 50000, 0xffff
	meter := func(first uint32) flow.Action { return flow.Meter{ID: first + uint32(model.ZoneNumber(site.Zone))} }
	toLeader := func(flag, firstMeter uint32) flow.Rule {
		return flow.Rule{
			Table: flow.TableGwMetered, Priority: aboveOthers, Match: flow.Match{Registers: flow.Register(handlers.RegRouterFlags, flag), EthSrc: site.MAC},
			Actions: []flow.Action{meter(firstMeter), flow.Output{Port: flow.Controller, MaxLen: wholeFrame}},
		}
	}
	toAgent := func(leaders flow.Rule, id uint16, limits ...flow.Action) flow.Rule {
		leaders.Match.EthType = flow.EthTypeIPv4 // each family has its record
		return offload.Override(leaders, append(limits, offload.Send(id, recordOf(site)))...)
	}
	slow := toLeader(handlers.FlagPunt, flow.MeterIDErrors)
	bulk := toLeader(handlers.FlagPuntBulk, flow.MeterIDFragments)
	return []flow.Rule{
		slow, toAgent(slow, offload.RoutersID, meter(flow.MeterIDErrors)),
		bulk, toAgent(bulk, offload.FragmentsID, meter(flow.MeterIDAgentFragments), flow.Resubmit{Table: flow.TableGwFragmentLimit}),
		{Table: flow.TableGwFragmentLimit, Actions: []flow.Action{flow.Meter{ID: flow.MeterIDGatewayFragments}}},
	}
}

// expiry finds the packets from inside whose TTL runs out. Those for the router itself are not forwarded.
func expiry(table handlers.RoutingTable) (rules []flow.Rule) {
	for _, m := range handlers.Expired(flow.Match{EthDst: table.MAC}) {
		rules = append(rules, flow.Rule{
			Table: flow.TableGwTTL, Priority: flow.PrioritySpecific, Match: m,
			Actions: handlers.Punt{Router: table.MAC, Reason: handlers.PuntExpiredInside}.Actions(), Goto: flow.TableGwMetered,
		})
	}
	done := map[netip.Addr]bool{}
	for _, s := range table.Internal {
		if model.FamilyOf(s.Prefix.Addr()).Has(s.Gateway) && !done[s.Gateway] {
			done[s.Gateway] = true
			rules = append(rules, flow.Rule{
				Table: flow.TableGwTTL, Priority: flow.PriorityException,
				Match: flow.Match{EthType: flow.EthTypeIPv4, EthDst: table.MAC, IPDst: flow.Host(s.Gateway)}, Goto: flow.TableGwHairpin,
			})
		}
	}
	return rules
}

// lengths check packets against the MTU of the internal network that they are about to enter, where another
// network has a larger one.
func lengths(table handlers.RoutingTable, combined bool) (rules []flow.Rule) {
	if !slices.ContainsFunc(table.Internal, table.Narrows) {
		return nil
	}
	deliver := flow.Resubmit{Table: flow.TableGwDrop}
	rules = []flow.Rule{{Table: flow.TableGwLength, Actions: []flow.Action{deliver}}}
	done := map[netip.Prefix]bool{}
	for _, s := range table.Internal {
		for _, prefix := range table.Behind(s) {
			// A wider route must not check the packets of a network that needs no check.
			if done[prefix] || !table.Narrows(s) && len(table.Routes) == 0 {
				continue
			}
			done[prefix] = true
			rules = append(rules, length(table, s, prefix, deliver, combined)...)
		}
	}
	return rules
}

func length(table handlers.RoutingTable, s handlers.Subnet, prefix netip.Prefix, deliver flow.Action, combined bool) []flow.Rule {
	rule := func(in uint8, priority uint16, flag flow.Registers, next uint8, actions ...flow.Action) flow.Rule {
		m := flow.Match{Registers: flag, EthType: flow.EthTypeIPv4, EthSrc: table.MAC, IPDst: handlers.MatchPrefix(prefix)}
		return flow.Rule{Table: in, Priority: priority + uint16(prefix.Bits()), Match: m, Actions: actions, Goto: next}
	}
	unchecked := handlers.RouterFlag(handlers.FlagLengthChecked, false)
	if !table.Narrows(s) {
		return []flow.Rule{rule(flow.TableGwDrop, flow.PriorityMTU, unchecked, 0, handlers.SkipLengthCheck, deliver)}
	}
	punt := handlers.PuntMTU(table.MAC, handlers.PuntTooLargeInside, s.MTU, s.Tag).Actions()
	// The controller needs a datagram's last fragment to cut it anew, and that one usually fits. So it gets a copy.
	later := rule(flow.TableGwLength, flow.PriorityGeneral, flow.Registers{}, flow.TableGwMetered, append([]flow.Action{flow.Clone{deliver}}, punt...)...)
	if combined { // the conntrack of a local VM keeps the fragment, which ends all later actions
		report, _ := flow.CloneOf(append(slices.Clip(punt), flow.Resubmit{Table: flow.TableGwMetered}))
		later.Actions, later.Goto = []flow.Action{report, deliver}, 0
	}
	later.Match.Fragment = flow.FragmentLater
	rules := []flow.Rule{
		rule(flow.TableGwDrop, flow.PriorityMTU, unchecked, flow.TableGwLength, handlers.SkipLengthCheck, s.CheckLength(handlers.RegRouterFlags)),
		rule(flow.TableGwLength, flow.PrioritySpecific, handlers.RouterFlag(handlers.FlagTooLarge, true), flow.TableGwMetered, punt...),
	}
	if prefix.Addr().Is6() { // no router fragments IPv6
		return rules
	}
	return append(rules, later)
}
