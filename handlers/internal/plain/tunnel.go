package plain

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/internal/shared"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// toIntegrationBridge does not use flow.TableOutput, where a combined node takes the frames for its routers' MACs.
var toIntegrationBridge = handlers.SegmentAcross(flow.PortTunToInt)

// tunnelBridge returns the rules of br-tun that name no worker.
func (s segment) tunnelBridge() []flow.Rule {
	return []flow.Rule{
		rule(flow.TableForward, priorityNetwork, s.match(), deliver...),
		s.flood(markFlooded, resubmit(flow.TableFlood)),
		// Nothing enters from a gateway.
		rule(flow.TableArrival, priorityNetwork, s.match()),
		// After a restore, a worker may serve ports that the store has yet to bind. Its MACs are not learned until then.
		rule(flow.TableArrival, priorityClass, with(s.match(), handlers.RegDirect, handlers.MarkDirect), toIntegrationBridge),
	}
}

// otherWorkers makes each worker of the network a location on the br-tun of the others.
func (s segment) otherWorkers(db state.View, t handlers.Tunnel, members []member) (rules []flow.Rule) {
	var workers []*model.Node
	for _, e := range handlers.EndpointsOf(db, t.Network) {
		if n := db.Node(e.Worker); n.DataIP.Is4() {
			workers = append(workers, n)
		}
	}
	workers = dedup.By(workers, func(n *model.Node) netip.Addr { return n.DataIP })
	taken := map[netip.Addr]bool{}
	for _, n := range workers {
		taken[n.DataIP] = true
	}
	partners := migrationPartners(members)
	for _, n := range workers {
		location := handlers.AddressBits(n.DataIP)
		learning := []flow.Rule{s.refresh(location), s.arrival(n.DataIP, location)}
		if n.ManagementIP.Is4() && !taken[n.ManagementIP] { // The host's routes choose the source address.
			taken[n.ManagementIP] = true
			learning = append(learning, s.arrival(n.ManagementIP, location))
		}
		rules = shared.NetworkTunnels.AppendAll(rules, db, t.Network, learning)
		receivers := dedup.List(append([]handlers.Place{{Worker: n.Hostname}}, partners[n.Hostname]...))
		rules = shared.NetworkTunnels.AppendToPort(rules, db, t.Network, s.deliverTo(location), receivers, func(sender string) []flow.Action {
			return t.ToPlaces(db, sender, receivers)
		})
	}
	return rules
}

func (s segment) arrival(source netip.Addr, location uint32) flow.Rule {
	m := s.match()
	m.TunSrc = flow.Host(source)
	return rule(flow.TableArrival, prioritySender, m, learnAt(location, toIntegrationBridge)...)
}

// migrationPartners returns, for each worker, the other workers of the ports that migrate from or to it.
func migrationPartners(members []member) map[string][]handlers.Place {
	partners := map[string][]handlers.Place{}
	for _, m := range members {
		for _, a := range m.attachments {
			for _, other := range m.attachments {
				if other.Worker != a.Worker {
					partners[a.Worker] = append(partners[a.Worker], handlers.Place{Worker: other.Worker})
				}
			}
		}
	}
	return partners
}
