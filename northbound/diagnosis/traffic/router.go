package traffic

import (
	"kvnet/handlers"
	"kvnet/handlers/counted"
	"kvnet/model"
	"kvnet/northbound/api"
)

func (p *plan) router(router *model.Router) {
	p.out.Routed, p.out.Drops = &api.TrafficCounter{}, []api.Drops{noRoute, bandwidthEgress, bandwidthIngress}
	rules := p.rules(router, router.Name)
	if router.External != nil && p.db.Network(router.External.NetworkID).Blocks() {
		p.out.Drops = append(p.out.Drops, blockedPrefix)
		for _, r := range rules[counted.Blocked] {
			p.countDrops(blockedPrefix, r.Switch, counterOf(r))
		}
	}
	unrouted := counter{query: dropsOf(handlers.AdmittedBy(p.db.RouterMAC(router)))}
	if gateway := handlers.SiteOf(p.db, router.Name).Integration; gateway != 0 {
		p.countDrops(noRoute, gateway, unrouted)
	}
	for _, r := range rules[counted.Unrouted] {
		p.countDrops(noRoute, r.Switch, unrouted)
	}
	p.countRules(&p.out.Sent, rules[counted.Sent]...)
	p.countRules(&p.out.Received, rules[counted.Received]...)
	p.countRules(p.out.Routed, rules[counted.Routed]...)
	for f := range p.db.FloatingIPsByRouter(router.Name) {
		p.countRules(&p.out.Received, p.rules(f, f.ID)[counted.Received]...)
	}
	p.countLimits(router)
}

func (p *plan) floatingIP(f *model.FloatingIP) {
	p.out.Name = f.FloatingIP.String()
	rules := p.rules(f, f.ID)
	p.countRules(&p.out.Sent, rules[counted.Sent]...)
	p.countRules(&p.out.Received, rules[counted.Received]...)
}
