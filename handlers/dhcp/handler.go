package dhcp

import (
	"fmt"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// Name is the name of the handler.
const Name = "dhcp"

// New makes the handler. It has an owner for each port that kvnet serves.
func New() handlers.Handler {
	return handlers.Handler{Name: Name, Each: []handlers.Each{handlers.ForFamilies(requests)}}
}

// requests sends a port's DHCP requests to the controller, and nowhere else: no other server can answer them.
func requests(db state.View, p *model.Port, give handlers.Give) {
	if handlers.ForwardsDHCP(db, p) {
		return
	}
	if db.Family() == model.IPv6 {
		give(handlers.OwnerOf(Name, "port", p.Key()), flow.Set{Rules: requests6(db, p)}, nil)
		return
	}
	var set flow.Set
	for _, b := range handlers.BridgesOf(db, p) {
		set.Rules = append(set.Rules, handlers.ToController(b, p.MAC, handlers.DHCPRequest), flow.Rule{
			Switch: b, Table: flow.TableServices, Priority: flow.PrioritySpecific, Match: handlers.SubjectOf(p.MAC).Match(handlers.DHCPRequest), Goto: flow.TableMetered,
		})
	}
	give(handlers.OwnerOf(Name, "port", p.Key()), set, nil)
}

// requests6 sends router solicitations and DHCPv6 to the controller. The rule for solicitations carries the port's
// advertisement, so a guest gets it when it is attached and whenever it changes.
func requests6(db state.View, p *model.Port) (rules []flow.Rule) {
	toController := func(m flow.Match) flow.Rule {
		return flow.Rule{Table: flow.TableServices, Priority: flow.PrioritySpecific, Match: handlers.SubjectOf(p.MAC).Match(m), Goto: flow.TableMetered}
	}
	solicitation := toController(handlers.ICMPv6(flow.RouterSolicitation))
	if handlers.HasExternalRouter(db, p.NetworkID) { // that one gets it too, from an address that is surely the port's
		solicitation.Actions = []flow.Action{flow.Clone{flow.SetIP{Field: flow.FieldIPv6Src, IP: p.LinkLocalAddress()}, flow.Resubmit{Table: flow.TableEgress}}}
	}
	frame := advertisementFrame(db, p, 0)
	attachments, _ := handlers.Attachments(db, p)
	for _, a := range attachments {
		solicitation.Announce = nil
		if frame != nil && !a.Target {
			solicitation.Announce = &flow.Announcement{
				Scope: fmt.Sprintf("router advertisement to %s on %s", p.MAC, a.DPID), Frame: string(frame), Actions: toPort(a, p.MAC),
			}
		}
		rules = handlers.AppendOn(rules, a.DPID, handlers.IPv6ToController(0, p.MAC), solicitation, toController(handlers.DHCPv6Request))
	}
	return rules
}
