package virtualip

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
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
func unheld(db state.View, r *model.Router, out *rule.Output) {
	const belowPunts = 49000
	const aboveRoutes = 129 // longer than any prefix
	site := handlers.SiteOf(db, r.Name)
	if len(site.Check(handlers.RequireGateway, handlers.RequireMAC)) != 0 {
		return
	}
	set := out.Owner(db, name, "router", r.Name)
	set.OmitIfEmpty = true
	reported := reg.Unheld.Only()
	report := []flow.Action{flow.Clone{handlers.SubjectOf(site.MAC).Load(), reported.Load(), act.Resubmit(flow.TableGwMetered)}}
	routed := set.On(site.Integration).FromMAC(site.MAC).IP()
	for _, subnet := range handlers.RoutingTableOf(db, r.Name).Internal {
		for _, a := range allowedIn.Of(db, subnet.ID) {
			if !a.Overlaps(subnet.Prefix) {
				continue
			}
			if a.Bits() < subnet.Prefix.Bits() {
				a = subnet.Prefix
			}
			routed.In(flow.TableGwDrop, flow.PriorityRoute(aboveRoutes)).To(a).After(report...).Goto(flow.TableDrops)
		}
	}
	if len(set.Rules) == 0 {
		return
	}
	set.Distinct()
	routed.In(flow.TableMetered, belowPunts).About(site.MAC).If(reported).Do(act.PortMeter(site.MAC), act.ToLeader)
}
