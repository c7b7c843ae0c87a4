package plain

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/shared"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// toIntegrationBridge does not use flow.TableOutput, where a combined node takes the frames for its routers' MACs.
var toIntegrationBridge = handlers.SegmentAcross(flow.PortTunToInt)

// tunnelBridge writes the rules of br-tun that name no worker.
func tunnelBridge(network rule.Draft) {
	network.In(flow.TableForward, priorityNetwork).Do(deliver...)
	network.In(flow.TablePlainDeliver, flow.PriorityGeneral).Do(markFlooded, act.Resubmit(flow.TableFlood))
	// Nothing enters from a gateway.
	network.In(flow.TableArrival, priorityNetwork).Drop()
	// After a restore, a worker may serve ports that the store has yet to bind. Its MACs are not learned until then.
	network.In(flow.TableArrival, priorityClass).If(reg.Arrival.Is(handlers.MarkDirect)).Do(toIntegrationBridge)
}

// otherWorkers makes each worker of the network a location on the br-tun of the others.
func otherWorkers(set *rule.Set, network rule.Draft, t handlers.Tunnel, members []member) {
	db := set.View()
	var workers []*model.Node
	for _, e := range handlers.EndpointsOf(db, t.Network) {
		if n := db.Node(e.Worker); db.HasTunnels(n) {
			workers = append(workers, n)
		}
	}
	// If two IPv6 addresses have one hash, the MACs of the second are not learned, so their frames are flooded.
	workers = dedup.By(workers, func(n *model.Node) uint32 { return handlers.AddressBits(n.DataIP) })
	taken := map[netip.Addr]bool{}
	for _, n := range workers {
		taken[n.DataIP] = true
	}
	partners := migrationPartners(members)
	for _, n := range workers {
		location := handlers.AddressBits(n.DataIP)
		refresh(network, location)
		arrival := network.In(flow.TableArrival, prioritySender).After(learnAt(location)...)
		arrival.FromTunnel(flow.Host(n.DataIP)).Do(toIntegrationBridge)
		if db.TunnelFamily().Has(n.ManagementIP) && !taken[n.ManagementIP] { // The host's routes choose the source address.
			taken[n.ManagementIP] = true
			arrival.FromTunnel(flow.Host(n.ManagementIP)).Do(toIntegrationBridge)
		}
		receivers := dedup.List(append([]handlers.Place{{Worker: n.Hostname}}, partners[n.Hostname]...))
		for sender, bridge := range shared.NetworkTunnels.ToPort(set, t.Network, receivers) {
			toLocation(bridge.Matching(network.Match()), location).Do(t.ToPlaces(db, sender, receivers)...)
		}
	}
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
