// Package virtualip follows virtual addresses, such as those of VRRP: an address within a port's allowed
// addresses belongs to the port that last sent ARP from it.
package virtualip

import (
	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

const name = "virtualip"

// New makes the handler. It has an owner for each port with allowed addresses.
func New() handlers.Handler {
	return handlers.Handler{Name: name, Each: []handlers.Each{handlers.For(port)}}
}

// port sends the controller a copy of each ARP packet from one of a port's allowed addresses.
func port(db state.View, p *model.Port, give handlers.Give) {
	prefixes := handlers.AllowedPrefixes(p)
	if len(prefixes) == 0 {
		return
	}
	rules := []flow.Rule{handlers.ToController(0, p.MAC, flow.Match{EthType: flow.EthTypeARP})}
	for _, a := range prefixes {
		rules = append(rules, flow.Rule{
			Table: flow.TableClaims, Priority: flow.PrioritySpecific,
			Match: handlers.SubjectOf(p.MAC).Match(flow.Match{EthType: flow.EthTypeARP, ARPSPA: handlers.MatchPrefix(a)}),
			// The frame goes on first: a meter that refuses it ends what follows.
			Actions: []flow.Action{flow.Clone{flow.Resubmit{Table: flow.TableServices}}}, Goto: flow.TableMetered,
		})
	}
	var set flow.Set
	for _, b := range handlers.BridgesOf(db, p) {
		set.Rules = append(set.Rules, handlers.On(b, rules...)...)
	}
	give(handlers.OwnerOf(name, "port", p.Key()), set, nil)
}
