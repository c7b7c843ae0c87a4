package virtualip

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// allowedIn are the prefixes of both families that the ports of a network may use besides their own addresses.
var allowedIn = state.NewFact(state.NewUnion(state.WithOtherAddresses,
	func(_ state.View, _ string, p *model.Port) []netip.Prefix {
		return dedup.List(append(handlers.AllowedPrefixes(p), handlers.AllowedPrefixesIn(model.IPv6, p)...))
	}, netip.Prefix.Compare).Of)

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
