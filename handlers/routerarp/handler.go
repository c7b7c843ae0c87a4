package routerarp

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// Name is the name of the handler.
const Name = "routerarp"

// New makes the handler of the rules that bring ARP packets and neighbour advertisements of upstream
// routers to the controller.
func New() handlers.Handler {
	return handlers.Handler{Name: Name, Each: []handlers.Each{handlers.For(router), handlers.For(gateway)}}
}

// router computes the rules of one router. They stay when the MAC is known, so that a
// changed MAC is noticed (row A-4 of docs/develop/deviations.md). Only as long as it is unknown,
// the peer's questions come as well: whoever asks is there (row A-b).
func router(db state.View, r *model.Router, give handlers.Give) {
	site := handlers.SiteOf(db, r.Name)
	if !site.SNATIP.IsValid() || !site.PeerIP.IsValid() {
		return
	}
	missing := site.Check(handlers.RequireGateway, handlers.RequirePatch)
	var set flow.Set
	if site.Hostname != "" {
		set.Rules = append(set.Rules, punt(site, flow.Port{}, flow.ARPReply, site.SNATIP))
	}
	if site.Patch != "" {
		for _, op := range []uint16{flow.ARPRequest, flow.ARPReply} {
			set.Rules = append(set.Rules, punt(site, flow.NamedPort(site.Patch), op, site.PeerIP))
		}
	}
	if site.Patch != "" && site.PeerMAC.IsZero() {
		question := punt(site, flow.NamedPort(site.Patch), flow.ARPRequest, netip.Addr{})
		// Below the responders, which answer for what other routers have there.
		question.Priority = flow.PriorityARPDefault
		set.Rules = append(set.Rules, question)
	}
	give.Emit(handlers.OwnerOf(Name, r.Name), set, missing...)
}

// puntLen is how much of a packet the controller gets: all of it.
const puntLen = 0xffff

// punt is Arp-P: ARP packets from the peer about target, or about any address if that
// isn't valid, come to the controller.
func punt(s handlers.Site, in flow.Port, op uint16, target netip.Addr) flow.Rule {
	m := flow.Match{InPort: in, EthType: flow.EthTypeARP, ARPOp: op, ARPSPA: flow.Host(s.PeerIP)}
	if target.IsValid() {
		m.ARPTPA = flow.Host(target)
	}
	return flow.Rule{
		Switch: s.Integration, Table: flow.TableGwEntry, Priority: flow.PriorityARPGateway, Match: m,
		Actions: []flow.Action{flow.Output{Port: flow.Controller, MaxLen: puntLen}},
	}
}
