package vswitch

import (
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/southbound/externalids"
	"kvnet/southbound/ovsdb"
)

// handOver returns the steps that leave a physical bridge to the host, because the agent reports an
// address on it. The bridge loses kvnet's controllers, and neither it nor its NIC is ever deleted.
func handOver(m marker, v *view) []step {
	p := &planner{marker: m, view: v}
	for _, bridge := range v.addressedBridges() {
		if len(p.steps) == 0 && m.marked(bridge) && isPhysical(name(bridge)) {
			p.handOver(bridge)
		}
	}
	return p.steps
}

// addressedBridges returns the bridges on which the agent reports an address.
func (v *view) addressedBridges() (out []*ovsdb.Record) {
	addressed, _ := v.root.Key("external_ids", externalids.AgentAddressed)
	for internal := range strings.FieldsSeq(addressed) {
		if i := v.interfaces[internal]; i != nil {
			out = append(out, v.bridgeOf[v.portOf[i.ID].ID])
		}
	}
	return out
}

func isPhysical(bridge string) bool {
	return strings.HasPrefix(bridge, model.PhysicalBridge("")) && !strings.HasPrefix(bridge, model.BridgeIntegration+"-") &&
		!slices.Contains([]string{model.BridgeIntegration, model.BridgeTunnel, model.BridgeGateway}, bridge)
}

func (p *planner) handOver(bridge *ovsdb.Record) {
	nics, s := p.nics(bridge), step{bridge: name(bridge)}
	disown := func(i *ovsdb.Record) {
		s.operations = slices.Concat(s.operations, p.release(tableInterface, i).operations(), p.release(tablePort, p.portOf[i.ID]).operations())
	}
	if len(nics) == 1 && p.made(nics[0]) {
		disown(nics[0])
	}
	switch {
	case p.made(bridge) && len(nics) > 0:
		if local := p.interfaces[name(bridge)]; local != nil {
			disown(local)
		}
		c := p.release(tableBridge, bridge)
		c.set(settings{"fail_mode": {}, "protocols": {}})
		var controllers ovsdb.Set
		for _, controller := range p.rows(bridge, "controller", tableController) {
			if p.made(controller) {
				controllers = append(controllers, controller.ID)
			}
		}
		c.refer("controller", "delete", controllers)
		s.operations = append(s.operations, c.operations()...)
	case len(s.operations) == 0 && p.wasStandalone(bridge):
		p.unwanted(bridge)
	}
	p.add(s)
}

// wasStandalone reports whether only kvnet makes an adopted bridge depend on a controller.
func (p *planner) wasStandalone(bridge *ovsdb.Record) bool {
	text, _ := bridge.Key("external_ids", keyAdopted)
	_, changed := parseFormer(text)["fail_mode"]
	controllers := p.activeControllers(bridge)
	return changed && len(controllers) > 0 && !slices.ContainsFunc(controllers, func(c *ovsdb.Record) bool { return !p.made(c) })
}
