package dhcp

import (
	"fmt"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/offload"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// Name is the name of the handler.
const Name = "dhcp"

// New makes the handler. It has an owner for each port that kvnet serves.
func New() handlers.Handler {
	return handlers.Handler{Name: Name, Each: []handlers.Each{handlers.For(requests)}}
}

// requests sends a port's DHCP requests to the controller, and nowhere else: no other server can answer them.
func requests(db state.View, p *model.Port, give handlers.Give) {
	owner := handlers.OwnerOf(Name, "port", p.Key())
	if a := advertisements.Of(db, p.NetworkID); len(a.messages) > 0 { // also after the network has lost its IPv6
		_, give6 := handlers.InFamily(db, model.IPv6, give)
		give6(owner, flow.Set{Rules: requests6(db, p, a)}, nil)
	}
	if handlers.ForwardsDHCP(db, p) {
		return
	}
	var set flow.Set
	attachments, _ := handlers.Attachments(db, p)
	for _, a := range attachments {
		request := flow.Rule{Table: flow.TableServices, Priority: flow.PrioritySpecific, Match: handlers.SubjectOf(p.MAC).Match(handlers.DHCPRequest), Goto: flow.TableMetered}
		rules := []flow.Rule{handlers.ToController(0, p.MAC, handlers.DHCPRequest), request}
		// The leader must see whether a VM that has declined its address accepts it later.
		if times, ok := timesForAgent(db, a); ok && !db.PortStatus(p).Declines(p) {
			if l, ok := leaseOf(db, p.MAC); ok {
				rules = withAgent(rules, l.record(times))
			}
		}
		set.Rules = handlers.AppendOn(set.Rules, a.DPID, rules...)
	}
	give(owner, set, nil)
}

// requests6 sends router solicitations and DHCPv6 to the controller. Its rules carry the port's advertisements, so a
// guest gets them when it is attached and whenever they change.
func requests6(db state.View, p *model.Port, network advertising) (rules []flow.Rule) {
	rule := func(m flow.Match, next uint8, actions ...flow.Action) flow.Rule {
		m = handlers.SubjectOf(p.MAC).Match(m)
		return flow.Rule{Table: flow.TableServices, Priority: flow.PrioritySpecific, Match: m, Actions: actions, Goto: next}
	}
	forward := flow.Resubmit{Table: flow.TableEgress}
	var carriers, others []flow.Rule // a carrier for each advertisement
	for _, m := range network.messages {
		forged := handlers.ICMPv6(flow.RouterAdvertisement) // no port sends it, so the rule only carries
		forged.IPSrc = flow.Host(m.source)
		carriers = append(carriers, rule(forged, 0))
	}
	solicitsLAN := network.served && handlers.HasExternalRouter(db.In(model.IPv6), p.NetworkID)
	switch {
	case network.served:
		carriers[0] = rule(handlers.ICMPv6(flow.RouterSolicitation), flow.TableMetered)
		if solicitsLAN { // its router gets it too, from an address that is surely the port's
			carriers[0].Actions = []flow.Action{flow.Clone{flow.SetIP{Field: flow.FieldIPv6Src, IP: p.LinkLocalAddress()}, forward}}
		}
		others = []flow.Rule{handlers.IPv6ToController(0, p.MAC), rule(handlers.DHCPv6Request, flow.TableMetered)}
	case network.endsLeases: // another server may have taken over, so the controller gets a copy
		others = []flow.Rule{handlers.IPv6ToController(0, p.MAC), rule(handlers.DHCPv6Request, flow.TableMetered, flow.Clone{forward})}
	}
	attachments, _ := handlers.Attachments(db, p)
	for _, a := range attachments {
		var here []flow.Rule
		for i, r := range carriers {
			if m := network.messages[i]; !a.Target {
				r.Announce = &flow.Announcement{
					Scope: fmt.Sprintf("router advertisement from %s to %s on %s", m.source, p.MAC, a.DPID),
					Frame: string(m.frame(p.MAC, 0)), Actions: toPort(a, p.MAC),
				}
			}
			here = append(here, r)
		}
		here = append(here, others...)
		if times, ok := timesForAgent(db, a); ok {
			if record, ok := record6Of(db, p, times); ok {
				here = withAgent(here, record)
				if solicitsLAN {
					here = append(here, solicitationsToBoth(p.MAC, record))
				}
			}
		}
		rules = handlers.AppendOn(rules, a.DPID, here...)
	}
	return rules
}

// solicitationsToBoth sends router solicitations to the leader as well as to the agent, because only the leader repeats them on the LAN.
func solicitationsToBoth(mac model.MAC, record record6) flow.Rule {
	toLeader := handlers.ToController(0, mac, handlers.ICMPv6(flow.RouterSolicitation))
	toLeader.Priority++ // The result must override the agent's rule for all of IPv6.
	return offload.Override(toLeader, append(toLeader.Actions, offload.Send(offload.GuestsID, record))...)
}

// timesForAgent returns the lease times, if the agent may respond on a bridge. It cannot tell who has sent the frames of an unbound port.
func timesForAgent(db state.View, a handlers.Attachment) (times LeaseTimes, ok bool) {
	if a.Interface != "" {
		times = storedTimes.Of(db, struct{}{})
	}
	return times, times != LeaseTimes{}
}

var storedTimes = state.NewFact(func(db state.View, _ struct{}) LeaseTimes {
	if p := db.Policy(); p != nil {
		return LeaseTimes(p.LeaseTimes)
	}
	return LeaseTimes{}
})

// withAgent changes a port's rules so that its requests go to the agent, while that holds its lease.
func withAgent(rules []flow.Rule, record offload.Record) []flow.Rule {
	for i, r := range rules {
		if r.Goto == flow.TableMetered {
			rules[i].Actions = append(slices.Clip(r.Actions), offload.LookUp)
		}
		if r.Table == flow.TableMetered {
			meter := r.Actions[0]
			rules = append(rules, offload.Override(r, meter, offload.Send(offload.GuestsID, record)))
		}
	}
	return rules
}
