package moves

import (
	"maps"
	"net/netip"
	"slices"

	"kvnet/agentapi"
	"kvnet/handlers"
	"kvnet/handlers/loadbalancer"
	"kvnet/handlers/securitygroup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// sectionOf describes a node's moves to its agent. It returns nil if that has nothing to do.
func sectionOf(db state.View, node string, moves map[string]*move) *agentapi.Moves {
	arriving := map[model.MAC]bool{}
	for _, m := range moves {
		if m.target == node && m.phase != agentapi.MoveAborted {
			arriving[m.port] = true
		}
	}
	var list []agentapi.Move
	byNetwork := map[string]neighbours{}
	for _, id := range slices.Sorted(maps.Keys(moves)) {
		m := moves[id]
		p := m.copiedPort(db)
		if p == nil {
			continue
		}
		local, known := byNetwork[p.NetworkID]
		if !known {
			local = neighboursOn(db, db.Node(node), p.NetworkID, arriving)
			byNetwork[p.NetworkID] = local
		}
		held, addresses := addressesOf(db, p.MAC)
		list = append(list, agentapi.Move{
			ID: id, Phase: m.phase, IsSource: m.source == node, Zone: m.zone,
			OnSource: isOn(db, p, db.Node(m.source)), OnTarget: isOn(db, p, db.Node(m.target)),
			Addresses: addresses, Settled: local.settled, Attached: local.attached,
			Balancing: balancingOf(db, p.NetworkID, held), Choices: choicesOf(db, p.NetworkID, held),
		})
	}
	if len(list) == 0 {
		return nil
	}
	return &agentapi.Moves{List: list}
}

// copiedPort returns the port if it has entries that agents can copy. The userspace datapath cannot be given any.
func (m *move) copiedPort(db state.View) *model.Port {
	for _, node := range []string{m.source, m.target} {
		if st := db.NodeStatus(node); st == nil || !st.KernelDatapath || db.Node(node) == nil {
			return nil
		}
	}
	p := db.Port(m.port)
	if p == nil || handlers.ZoneOf(db, p.NetworkID) != m.zone || !securitygroup.Tracks(db, p) {
		return nil
	}
	return p
}

// isOn reports whether a port is bound on a node or has a target there. For an unbound port, its deviceId counts.
func isOn(db state.View, p *model.Port, n *model.Node) bool {
	plugs := []model.Plug{{DeviceID: p.DeviceID}}
	if st := db.PortStatus(p); st != nil {
		plugs = st.Plugs()
	}
	return slices.ContainsFunc(plugs, func(x model.Plug) bool {
		dpid, ok := x.DeviceID.DPID()
		return ok && dpid == n.IntegrationDPID()
	})
}

// neighbours are the lists of agentapi.Move about a network's ports on one node.
type neighbours struct{ settled, attached []netip.Prefix }

func neighboursOn(db state.View, n *model.Node, network string, arriving map[model.MAC]bool) (out neighbours) {
	for _, p := range handlers.PortsOn(db, n.Hostname) {
		if p.NetworkID != network {
			continue
		}
		held, usable := addressesOf(db, p.MAC)
		isHere := isOn(db, p, n)
		if isHere || handlers.MayBeAnywhere(db, p) {
			out.attached = append(out.attached, usable...)
		}
		if isHere && !arriving[p.MAC] && securitygroup.Tracks(db, p) {
			out.settled = append(out.settled, held...)
		}
	}
	return out
}

// addressesOf returns the addresses that only this port has, and all that it may use.
func addressesOf(db state.View, mac model.MAC) (held, usable []netip.Prefix) {
	for _, f := range model.Families {
		view := db.In(f)
		p := view.Port(mac)
		if p == nil {
			continue
		}
		own := append(handlers.VirtualAddresses(view, p), handlers.OwnAddress(view, p))
		if f == model.IPv6 {
			own = append(own, p.LinkLocalAddress())
		}
		for _, ip := range own {
			if ip.IsValid() {
				held = append(held, flow.Host(ip))
			}
		}
		usable = append(usable, handlers.AllowedPrefixesIn(f, p)...)
	}
	return held, append(usable, held...)
}

// balancingOf does not ask whether the port is a member, because a removed one keeps its connections.
func balancingOf(db state.View, network string, held []netip.Prefix) *agentapi.Balancing {
	b := &agentapi.Balancing{Members: held}
	for _, f := range model.Families {
		for lb := range db.In(f).LoadBalancersByNetwork(network) {
			if nat, arrival, ok := loadbalancer.MemberZones(db.In(f), lb.Name); ok {
				b.NATZone = nat
				b.ArrivalZone = arrival
				b.VIPs = append(b.VIPs, lb.VIP)
			}
		}
	}
	if len(b.VIPs) == 0 {
		return nil
	}
	return b
}

// choicesOf looks in all networks of the port's router, whose load balancers share their zones.
func choicesOf(db state.View, network string, held []netip.Prefix) *agentapi.Choices {
	for r := range db.RoutersByInternal(network) {
		for _, id := range r.Internal {
			if b := balancingOf(db, id, nil); b != nil {
				_, zone := model.ZonesOfBalancers(b.NATZone)
				return &agentapi.Choices{Zone: zone, Clients: held}
			}
		}
	}
	return nil
}
