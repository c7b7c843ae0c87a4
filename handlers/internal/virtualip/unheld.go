package virtualip

import (
	"net/netip"

	"kvnet/handlers"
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

// unheld reports a router's packets for allowed addresses without a holder to the Resolver. The router still drops them.
func unheld(db state.View, r *model.Router, give handlers.Give) {
	const belowPunts = 49000
	site := handlers.SiteOf(db, r.Name)
	if len(site.Check(handlers.RequireGateway, handlers.RequireMAC)) != 0 {
		return
	}
	report := []flow.Action{flow.Clone{
		handlers.SubjectOf(site.MAC).Load(), handlers.Load(handlers.RegRouterFlags, handlers.FlagUnheld), flow.Resubmit{Table: flow.TableGwMetered},
	}}
	var rules []flow.Rule
	for _, subnet := range handlers.RoutingTableOf(db, r.Name).Internal {
		for _, a := range allowedIn.Of(db, subnet.ID) {
			if !a.Overlaps(subnet.Prefix) {
				continue
			}
			if a.Bits() < subnet.Prefix.Bits() {
				a = subnet.Prefix
			}
			rules = append(rules, flow.Rule{
				Switch: site.Integration, Table: flow.TableGwDrop, Priority: flow.PriorityRoute(129), // above all routes
				Match: flow.Match{EthType: flow.EthTypeIPv4, EthSrc: site.MAC, IPDst: a}, Actions: report, Goto: flow.TableDrops,
			})
		}
	}
	if len(rules) == 0 {
		return
	}
	reported := flow.Match{EthType: flow.EthTypeIPv4, Registers: flow.Register(handlers.RegRouterFlags, handlers.FlagUnheld)}
	punt := handlers.ToController(site.Integration, site.MAC, reported)
	punt.Priority = belowPunts
	give(handlers.OwnerOf(name, "router", r.Name), flow.Set{Rules: append(dedup.By(rules, flow.Rule.Key), punt)}, nil)
}
