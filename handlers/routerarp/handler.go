package routerarp

import (
	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// Name is the name of the handler.
const Name = "routerarp"

// New makes the handler of the rules that bring ARP packets and neighbour advertisements of upstream
// routers to the controller.
func New() desired.Handler {
	return desired.Handler{Name: Name, Each: []desired.Each{rule.For(router), rule.For(gateway)}}
}

// router computes the rules of one router. They stay when the MAC is known, so that a
// changed MAC is noticed (row A-4 of docs/develop/onos-differences.md). Only as long as it is unknown,
// the peer's questions come as well: whoever asks is there (row A-b).
func router(db state.View, r *model.Router, out *rule.Output) {
	site := handlers.SiteOf(db, r.Name)
	if !site.SNATIP.IsValid() || !site.PeerIP.IsValid() {
		return
	}
	set := out.Owner(db, Name, r.Name)
	set.WaitFor(site.Check(handlers.RequireGateway, handlers.RequirePatch)...)
	fromPeer := set.On(site.Integration).In(flow.TableGwEntry, flow.PriorityARPGateway).ARPFrom(flow.Host(site.PeerIP))
	if site.Hostname != "" {
		fromPeer.ARP(flow.ARPReply).ARPTo(site.SNATIP).Do(act.ToLeader)
	}
	if site.Patch == "" {
		return
	}
	fromUplink := fromPeer.InPort(flow.NamedPort(site.Patch))
	fromUplink.ARP(flow.ARPRequest).ARPTo(site.PeerIP).Do(act.ToLeader)
	fromUplink.ARP(flow.ARPReply).ARPTo(site.PeerIP).Do(act.ToLeader)
	if site.PeerMAC.IsZero() {
		// Below the responders, which answer for what other routers have there.
		fromUplink.Priority(flow.PriorityARPDefault).ARP(flow.ARPRequest).Do(act.ToLeader)
	}
}
