package traffic

import (
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile"
)

func (p *plan) router(router *model.Router) {
	p.out.Routed, p.out.Drops = &api.TrafficCounter{}, []api.Drops{noRoute, bandwidthEgress, bandwidthIngress}
	if router.External != nil && p.db.Network(router.External.NetworkID).Blocks() {
		p.out.Drops = append(p.out.Drops, blockedPrefix)
	}
	unrouted := counter{query: dropsOf(handlers.AdmittedBy(p.db.RouterMAC(router)))}
	if gateway := handlers.SiteOf(p.db, router.Name).Integration; gateway != 0 {
		p.countDrops(noRoute, gateway, unrouted)
	}
	for _, r := range p.rules(router, flow.TableGwEntry, flow.TableGwNextHop, flow.TableRouteDestination, flow.TableDrops) {
		switch {
		case r.Table == flow.TableDrops && len(r.Actions) == 0 && slices.Contains(p.out.Drops, blockedPrefix):
			p.countDrops(blockedPrefix, r.Switch, counterOf(r))
		case r.Table == flow.TableDrops:
			p.countDrops(noRoute, r.Switch, unrouted)
		case r.Table == flow.TableGwNextHop && r.Goto != flow.TableGwMetered:
			p.countRule(&p.out.Sent, r)
		case isInbound(r):
			p.countRule(&p.out.Received, r)
		case r.Goto == flow.TableGwDrop, r.Goto == flow.TableRouteMember:
			p.countRule(p.out.Routed, r)
		}
	}
	for f := range p.db.FloatingIPsByRouter(router.Name) {
		for _, r := range p.rules(f, flow.TableGwEntry) {
			if isInbound(r) {
				p.countRule(&p.out.Received, r)
			}
		}
	}
	p.countLimits(router)
}

func (p *plan) floatingIP(f *model.FloatingIP) {
	p.out.Name = f.FloatingIP.String()
	for _, r := range p.rules(f, flow.TableGwEntry) {
		fromVM := !r.Match.EthSrc.IsZero()
		if isInbound(r) {
			p.countRule(&p.out.Received, r)
		} else if fromVM || r.Priority == flow.PriorityLBAnswer {
			p.countRule(&p.out.Sent, r)
		}
	}
}

// isInbound reports whether a rule takes packets from the external uplink for an address or prefix of a router.
func isInbound(r reconcile.OwnedRule) bool {
	return r.Table == flow.TableGwEntry && r.Match.InPort.Name != "" && r.Match.IPDst.IsValid()
}
