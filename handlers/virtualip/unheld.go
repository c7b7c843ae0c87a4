package virtualip

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/routing"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// blockBits bounds the rules of a subnet, and so the work for a port: it is divided into at most 256 blocks.
const blockBits = 8

// allowedIn are the blocks of a network, in both families, of which some port may use an address besides its own.
var allowedIn = state.NewFact(state.NewUnion(state.WithOtherAddresses, blocksOf, netip.Prefix.Compare).Of)

func blocksOf(db state.View, network string, p *model.Port) (blocks []netip.Prefix) {
	n := handlers.NetworkOf(db, network)
	if n == nil {
		return nil
	}
	subnets := []netip.Prefix{n.Prefix(), db.Addressing6(network).Prefix}
	for _, a := range append(handlers.AllowedPrefixes(p), handlers.AllowedPrefixesIn(model.IPv6, p)...) {
		for _, subnet := range subnets {
			if a.Overlaps(subnet) {
				blocks = append(blocks, netip.PrefixFrom(a.Addr(), min(a.Bits(), subnet.Bits()+blockBits)).Masked())
			}
		}
	}
	return dedup.List(blocks)
}

// allowedBehind returns the blocks of allowed addresses in some networks.
func allowedBehind(db state.View, subnets []handlers.Subnet) (blocks []netip.Prefix) {
	for _, subnet := range subnets {
		for _, a := range allowedIn.Of(db, subnet.ID) {
			if !a.Overlaps(subnet.Prefix) {
				continue
			}
			if a.Bits() < subnet.Prefix.Bits() {
				a = subnet.Prefix
			}
			blocks = append(blocks, a)
		}
	}
	return dedup.List(blocks)
}

// unheld reports a router's packets for allowed addresses without a holder to the Resolver. The router still drops them.
func unheld(db state.View, r *model.Router, out *rule.Output) {
	set := out.Owner(db, name, "router", r.Name)
	set.OmitIfEmpty = true
	table := handlers.RoutingTableOf(db, r.Name)
	if site := handlers.SiteOf(db, r.Name); len(site.Check(handlers.RequireGateway, handlers.RequireMAC)) == 0 {
		unheldOnGateway(set.On(site.Integration), site.MAC, allowedBehind(db, table.Internal))
	}
	if table.Peered || table.InVRF || handlers.WorksWithoutGateway(db, r.Name) { // these packets pass no gateway
		tunnels := slices.DeleteFunc(table.Tunnels(), func(s handlers.Subnet) bool { return s.Prefix.IsSingleIP() })
		unheldOnWorkers(set, r.Name, table, allowedBehind(db, tunnels))
	}
}

func unheldOnGateway(gateway rule.Draft, router model.MAC, blocks []netip.Prefix) {
	const aboveRoutes = 129 // longer than any prefix
	if len(blocks) == 0 {
		return
	}
	routed := gateway.FromMAC(router).IP()
	for _, block := range blocks {
		routed.In(flow.TableGwDrop, flow.PriorityRoute(aboveRoutes)).To(block).After(report(router)).Goto(flow.TableDrops)
	}
	sendReports(routed, router)
}

// unheldOnWorkers reports what passes below the routes to ports. The packet goes on first, because a meter that refuses the
// report ends what follows.
func unheldOnWorkers(set *rule.Set, name string, table handlers.RoutingTable, blocks []netip.Prefix) {
	if len(blocks) == 0 {
		return
	}
	router := table.MAC
	toRouter := routing.OnWorkersAndPeers(set, name).ToMAC(router).IP()
	for _, block := range blocks {
		belowPorts := flow.PriorityRoute(block.Addr().BitLen())
		if table.InVRF { // and below the learned routes to single hosts
			belowPorts--
		}
		toRouter.In(flow.TableRoute, belowPorts).To(block).After(handlers.ToGateway...).Do(report(router))
	}
	sendReports(toRouter, router)
}

// report returns the action that passes a copy to the rule of sendReports.
func report(router model.MAC) flow.Action {
	return flow.Clone{handlers.SubjectOf(router).Load(), reg.Unheld.Only().Load(), act.Resubmit(flow.TableMetered)}
}

func sendReports(packets rule.Draft, router model.MAC) {
	const belowPunts = 49000
	packets.In(flow.TableMetered, belowPunts).About(router).If(reg.Unheld.Only()).Do(act.PortMeter(router), act.ToLeader)
}
