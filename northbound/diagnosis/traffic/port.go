package traffic

import (
	"kvnet/handlers"
	"kvnet/handlers/counted"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis"
	"kvnet/southbound/flow"
)

// reasons are those of a port's learned counters, by handlers.RegDirection.
var reasons = map[uint32]api.Drops{
	handlers.DirectionForged: portSecurity, handlers.DirectionEgress: groupEgress,
	handlers.DirectionIngress: groupIngress, handlers.DirectionStateless: groupIngress,
	handlers.DirectionDeniedEgress: firewallEgress, handlers.DirectionDeniedIngress: firewallIngress,
}

func (p *plan) port(port *model.Port) {
	p.out.Name = diagnosis.VMName(port)
	p.out.Drops = []api.Drops{portSecurity, groupEgress, groupIngress, noRoute, bandwidthEgress, bandwidthIngress, otherProtocol}
	if p.db.Network(port.NetworkID).IsPlain() {
		p.out.Drops = []api.Drops{bandwidthEgress, bandwidthIngress}
	}
	if len(p.db.FirewallPolicyNames(port)) > 0 {
		p.out.Drops = append(p.out.Drops, firewallEgress, firewallIngress)
	}
	p.countDNSLimit(port)
	p.countFloodLimit(port)
	rules := p.rules(port, port.Key())
	for _, r := range rules[counted.Interface] {
		p.learnedDrops(port, r.Switch)
		if intf := p.db.SwitchPort(r.Switch, r.Match.InPort.Name); intf != nil {
			q := query{kind: portStats, id: uint64(intf.Number)}
			p.count(&p.out.Sent, r.Switch, counter{query: q})
			p.count(&p.out.Received, r.Switch, counter{query: q, transmitted: true})
		}
	}
	for _, sent := range rules[counted.Sent] { // where its interface is not known
		p.learnedDrops(port, sent.Switch)
		p.countRules(&p.out.Sent, sent)
		for _, r := range rules[counted.Received] {
			if r.Switch == sent.Switch {
				p.countRules(&p.out.Received, r)
			}
		}
	}
	for _, r := range rules[counted.OtherProtocol] {
		p.countDrops(otherProtocol, r.Switch, counterOf(r))
	}
	p.countLimits(port)
	for r := range p.db.RoutersByInternal(port.NetworkID) {
		p.unrouted(port, handlers.SiteOf(p.db, r.Name))
	}
}

// countDNSLimit counts the queries over a port's limit. It adds a reason, and so must run before a term points into the list.
func (p *plan) countDNSLimit(port *model.Port) {
	if n := p.db.Network(port.NetworkID); n == nil || n.DNSDomain == "" {
		return
	}
	p.out.Drops = append(p.out.Drops, dnsLimit)
	for _, r := range p.meteredRules(port, flow.TableDNSMeter) {
		p.countMeter(dnsLimit, r)
	}
}

// countFloodLimit is like countDNSLimit, for what a port of a plain network floods. It adds up both of its meters.
func (p *plan) countFloodLimit(port *model.Port) {
	if !p.db.Network(port.NetworkID).IsPlain() {
		return
	}
	p.out.Drops = append(p.out.Drops, floodLimit)
	for _, r := range p.meteredRules(port, flow.TableFloodLimit) {
		p.countMeter(floodLimit, r)
	}
}

// learnedDrops counts the drops of a port on one of its bridges.
func (p *plan) learnedDrops(port *model.Port, sw model.DPID) {
	for direction, reason := range reasons {
		registers := flow.Register(handlers.RegDirection, direction).And(handlers.RegMulticast, 0, ^uint32(0))
		p.countDrops(reason, sw, counter{query: dropsOf(handlers.SubjectOf(port.MAC)), registers: registers})
	}
}

// unrouted counts a port's packets for which a router has no route: on its gateway, or without one on the port's worker.
func (p *plan) unrouted(port *model.Port, router handlers.Site) {
	sw := router.Integration
	if router.Hostname == "" && handlers.TunnelOf(p.db, port.NetworkID) != (handlers.Tunnel{}) {
		if worker := p.db.Node(handlers.PlacesOf(p.db, port)[0].Worker); worker != nil {
			sw = worker.TunnelDPID()
		}
	}
	for _, family := range model.Families {
		db := p.db.In(family)
		port, ok := db.As(port).(*model.Port)
		if !ok || sw == 0 {
			continue
		}
		for _, ip := range append(handlers.VirtualAddresses(db, port), handlers.OwnAddress(db, port)) {
			if ip.IsValid() {
				p.countDrops(noRoute, sw, counter{query: dropsOf(handlers.AdmittedBy(router.MAC)), source: ip})
			}
		}
	}
}
