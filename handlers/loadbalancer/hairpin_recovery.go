package loadbalancer

import (
	"cmp"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// After an edit of preserveClientAddress, members know some clients of their own network by their addresses, and
// others as the gateway address. The rules recover the former (keepSource). For the latter, the leader probes the
// members from the gateway address, and commits the connection that one acknowledges (package asker).

// markHairpin marks the entries that the leader commits for those.
const markHairpin = 2

// Hairpin is a path by which a client may have reached a member as the gateway address.
type Hairpin struct {
	Gateway netip.Addr
	Member  netip.AddrPort
}

// Hairpins returns those of a client's TCP connection to a frontend that the rules do not recover.
func Hairpins(db state.View, r *model.Router, client netip.Addr, frontend netip.AddrPort) (out []Hairpin) {
	wanted := service{protocol: flow.ProtoTCP, ports: flow.ExactPort(frontend.Port())}
	for _, name := range onWorkers.Of(db, r.Name) {
		w := workers.Of(db, name)
		if !w.preserves || w.vip != frontend.Addr() || !w.prefix.Contains(client) || !w.family.Has(w.gateIP) {
			continue
		}
		served, _ := w.atVIP(db)
		i := slices.IndexFunc(served, func(x service) bool { return x.contains(wanted) })
		if i < 0 {
			continue
		}
		for _, ip := range knownMembers(db, name) {
			if !slices.Contains(w.ownAddresses(db, ip), client) { // see ownClient
				out = append(out, Hairpin{w.gateIP, netip.AddrPortFrom(ip, cmp.Or(served[i].target, frontend.Port()))})
			}
		}
	}
	return out
}

// Commit returns the actions that create the connection's entries on its router's gateway, from a segment of its client.
func (h Hairpin) Commit(site handlers.Site) []flow.Action {
	zone, hairpinZone := model.ZonesOfBalancers(site.Zone)
	return []flow.Action{
		reg.Member.Is(markHairpin).Load(),
		flow.CT{Commit: true, Zone: zone, NAT: act.DNAT(h.Member.Addr(), h.Member.Port()), MarkFrom: reg.Member.Field()},
		flow.CT{Commit: true, Zone: hairpinZone, NAT: act.SNAT(h.Gateway, 0)},
	}
}

// dropResetsOfCopies protects such a connection from the last copies that had the client's own address. Its member resets
// them, and would so end it. A true reset is for the gateway address.
func (g gateway) dropResetsOfCopies(d rule.Draft) {
	reset := d.ToMAC(g.mac).Reset()
	reset.In(flow.TableGwHairpin, flow.PriorityLBReset).From(g.prefix).ToIP(g.gateIP).
		Do(reg.PastHairpin.Load(), act.Translate(g.hairpinZone, flow.TableGwMembers))
	reset.In(flow.TableGwResponse, flow.PriorityLBReset).If(reg.BeforeHairpin).Tracked(flow.CTRpl).Mark(markHairpin).Drop()
}
