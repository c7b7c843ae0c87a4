package traffic

import (
	"kvnet/handlers"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/effect"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile"
)

// reasons are those of a port's learned counters, by handlers.RegDirection.
var reasons = map[uint32]api.Drops{
	handlers.DirectionForged: portSecurity, handlers.DirectionEgress: groupEgress,
	handlers.DirectionIngress: groupIngress, handlers.DirectionStateless: groupIngress,
}

func (p *plan) port(port *model.Port) {
	p.out.Name = effect.VMName(port)
	p.out.Drops = []api.Drops{portSecurity, groupEgress, groupIngress, noRoute, bandwidthEgress, bandwidthIngress, otherProtocol}
	for _, r := range p.rules(port, flow.TableClassify, flow.TableClassifyMAC, flow.TableEgress) {
		switch {
		case r.Goto == flow.TablePortSecurity:
			p.attachment(port, r)
		case r.Table == flow.TableEgress && len(r.Actions) == 0 && r.Goto == 0: // a protocol that no group can allow
			p.countDrops(otherProtocol, r.Switch, counterOf(r))
		}
	}
	p.countLimits(port)
	for r := range p.db.RoutersByInternal(port.NetworkID) {
		p.unrouted(port, handlers.SiteOf(p.db, r.Name))
	}
}

// attachment counts on one bridge of a port, where the rule classify recognises it.
func (p *plan) attachment(port *model.Port, classify reconcile.OwnedRule) {
	sw := classify.Switch
	for direction, reason := range reasons {
		registers := flow.Register(handlers.RegDirection, direction).And(handlers.RegMulticast, 0, ^uint32(0))
		p.countDrops(reason, sw, counter{query: dropsOf(handlers.SubjectOf(port.MAC)), registers: registers})
	}
	if classify.Table == flow.TableClassifyMAC { // its interface is not known
		p.countRule(&p.out.Sent, classify)
		for _, r := range p.rules(port, flow.TableForward) {
			if r.Switch == sw && r.Goto == flow.TableIngress {
				p.countRule(&p.out.Received, r)
			}
		}
	} else if intf := p.db.SwitchPort(sw, classify.Match.InPort.Name); intf != nil {
		q := query{kind: portStats, id: uint64(intf.Number)}
		p.count(&p.out.Sent, sw, counter{query: q})
		p.count(&p.out.Received, sw, counter{query: q, transmitted: true})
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
