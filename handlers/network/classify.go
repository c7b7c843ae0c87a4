package network

import (
	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// A router's rules on its gateway recognise frames from inside by the router's MAC, which no other router
// uses. So the first table lets a frame for that MAC pass only if it entered from one of the router's
// networks. The rules for its external addresses match the external uplink themselves.

// router drops what comes for a router's MAC from anywhere else.
func router(db state.View, r *model.Router, give handlers.Give) {
	site := handlers.SiteOf(db, r.Name)
	if len(site.Lacks(handlers.NeedGateway, handlers.NeedMAC)) == 0 {
		give(handlers.OwnerOf(name, r.Name), flow.Set{Rules: []flow.Rule{classify(site, flow.PriorityGeneral, flow.Match{}, 0)}}, nil)
	}
}

func classify(site handlers.Site, priority uint16, from flow.Match, next uint8) flow.Rule {
	from.EthDst = site.MAC
	return flow.Rule{Switch: site.Integration, Table: flow.TableClassify, Priority: priority, Match: from, Goto: next}
}

func admit(site handlers.Site, from flow.Match) flow.Rule {
	return classify(site, flow.PrioritySpecific, from, flow.TableGwHairpin)
}

// admitProvider admits frames from the uplinks of a FLAT or VLAN network. If those aren't known, any port
// may be one, but the external network must not pass for a new network.
func admitProvider(site handlers.Site, n *model.Network, tag uint16, arrivals []flow.Match) (rules []flow.Rule) {
	for _, from := range arrivals {
		rules = append(rules, admit(site, from))
		if from.InPort.IsZero() && n.Strict && site.Patch != "" && tag == site.ExternalTag {
			from.InPort = flow.NamedPort(site.Patch)
			rules = append(rules, classify(site, flow.PriorityException, from, 0))
		}
	}
	return rules
}

// admitTunnel admits frames of a tunnel network. Only br-tun knows their network, so it checks the MAC.
func admitTunnel(site handlers.Site, t handlers.Tunnel) []flow.Rule {
	return []flow.Rule{
		t.Classify(site.Tunnel),
		{
			Switch: site.Tunnel, Table: flow.TableOutput, Priority: flow.PrioritySpecific,
			Match:   flow.Match{Registers: handlers.TunnelSegment(t.Segment).Exactly(), VLAN: flow.NoVLAN, EthDst: site.MAC},
			Actions: []flow.Action{flow.Output{Port: flow.NamedPort(flow.PortTunToInt)}},
		},
		admit(site, flow.Match{InPort: flow.NamedPort(flow.PortIntToTun)}),
	}
}
