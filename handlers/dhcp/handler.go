package dhcp

import (
	"kvnet/handlers"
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
	if handlers.ForwardsDHCP(db, p) {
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
