package tenant

import (
	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// port computes the ways to a VM: on its own worker, and from each other worker where
// its network has a port.
func port(db state.View, p *model.Port, give handlers.Give) {
	t := handlers.TunnelOf(db, p.NetworkID)
	if t == (handlers.Tunnel{}) || t.Missing != "" {
		return // what the network lacks is told once, by its own owner
	}
	var set flow.Set
	var missing handlers.Waiting
	places := handlers.PlacesOf(db, p)
	lacksData := handlers.LacksDataAddress(db, p)
	switch {
	case p.MAC.IsMulticast():
		missing = handlers.Waitf("unicast MAC of port %s", p.MAC)
	case places[0] == handlers.Place{}:
		missing = lacksData
	default:
		for _, x := range places {
			set.Rules = append(set.Rules, local(x.Bridge, patchToTunnel(t), p, len(places) > 1)...)
		}
		switch {
		case !p.IP.IsValid():
			missing = handlers.LacksOfPort(p)
		case !p.IP.Is4():
		case lacksData != "":
			missing = lacksData
		default:
			for _, b := range handlers.TenantBridgesInUse(db, p.NetworkID) {
				if way := t.ToPlaces(db, b.Worker, places); way != nil {
					set.Rules = append(set.Rules, remote(b, t, p, way)...)
				}
			}
		}
	}
	give(handlers.OwnerOf(Name, "port", p.Key()), set, handlers.Waits(missing))
}

// local are Ten-L1 and Ten-L2 on the bridge that a VM is on. The first is for packets
// from the same bridge. The second is for those from the tunnel, and hides from NORMAL
// where they come from: it would learn that their sender is behind the tunnel, and go on
// sending there when the sender has moved here. If the VM moves, packets from the same bridge go to
// its other place, too.
func local(bridge model.DPID, patch flow.Port, p *model.Port, moves bool) []flow.Rule {
	var elsewhere []flow.Action
	if moves {
		elsewhere = []flow.Action{flow.Output{Port: patch}}
	}
	return []flow.Rule{
		{
			Switch: bridge, Table: flow.TableACLRecirc, Priority: flow.PriorityACL,
			Match: flow.Match{EthType: flow.EthTypeIPv4, EthDst: p.MAC}, Actions: elsewhere, Goto: flow.TableACLIngress,
		},
		{
			Switch: bridge, Table: flow.TableTenantICMP, Priority: flow.PriorityIPToVM,
			Match:   flow.Match{EthType: flow.EthTypeIPv4, InPort: patch, EthDst: p.MAC},
			Actions: []flow.Action{flow.FromNowhere}, Goto: flow.TableACLIngress,
		},
	}
}

// remote are Ten-E4 and Ten-EA on the br-tun of another worker: IPv4 packets for the VM,
// and questions for its MAC, go through the tunnel to its worker.
func remote(b handlers.TenantBridge, t handlers.Tunnel, p *model.Port, way []flow.Action) []flow.Rule {
	from := flow.NamedPort(model.TunnelPatchPort(t.Segment))
	rule := func(m flow.Match) flow.Rule {
		m.InPort = from
		return flow.Rule{Switch: b.Tunnel, Table: flow.TableTunnelDefault, Priority: flow.PriorityTunnel, Match: m, Actions: way}
	}
	return []flow.Rule{
		rule(flow.Match{EthType: flow.EthTypeIPv4, IPDst: flow.Host(p.IP)}),
		rule(flow.Match{EthType: flow.EthTypeARP, ARPTPA: flow.Host(p.IP)}),
	}
}
