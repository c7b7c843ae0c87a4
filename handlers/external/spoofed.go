package external

import (
	"cmp"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// Priorities in flow.TableGwDrop, above the drop of internal sources.
const (
	priorityICMPError = flow.PrioritySpoofed + 1 + iota
	priorityLinkScope
)

// icmpErrorTypes are the ICMP messages of each family that quote a packet (RFC 792, RFC 4443).
var icmpErrorTypes = [...][]uint8{model.IPv4: handlers.ICMPErrorTypes, model.IPv6: {1, 2, 3, 4}}

// linkScope are the IPv6 sources that a guest takes for a neighbour's.
var linkScope = []netip.Prefix{netip.MustParsePrefix("fe80::/10"), flow.Host(netip.IPv6Unspecified())}

// dropSpoofed drops what comes from the external network with a source that the router has inside. Security groups
// would take it for a neighbour's.
func (w *writer) dropSpoofed(family model.Family, table handlers.RoutingTable) {
	fromOutside := w.gateway.In(flow.TableGwDrop, flow.PrioritySpoofed).If(w.network)
	for _, prefix := range internalSources(table) {
		fromOutside.FromMAC(w.MAC).From(handlers.MatchPrefix(prefix)).Drop()
	}
	// A router on the path may have such an address. Security groups admit an error by the connection that it quotes,
	// whatever its source.
	for _, t := range icmpErrorTypes[family] {
		fromOutside.Priority(priorityICMPError).ICMPType(t).Do(reg.External.Is(0).Load(), act.Resubmit(flow.TableGwDrop))
	}
	if family == model.IPv6 {
		for _, prefix := range linkScope {
			fromOutside.Priority(priorityLinkScope).FromMAC(w.MAC).From(prefix).Drop()
		}
	}
}

// minInternalBits is the length of the widest route that stands for hosts behind a VM. A wider one is a default route, or
// a part of one. The clients of a load balancer's floating IP get their responses directly in spite of that.
const minInternalBits = 8

// internalSources returns the addresses whose longest prefix is an internal network, a peer's, or routed to a VM.
func internalSources(table handlers.RoutingTable) []netip.Prefix {
	type entry struct {
		prefix   netip.Prefix
		internal bool
	}
	var entries []entry // of two equal prefixes, the later one counts
	for _, r := range table.Routes {
		behindVM := !r.External && r.Destination.Bits() >= minInternalBits
		entries = append(entries, entry{r.Destination, r.Peer != "" || behindVM})
	}
	for _, s := range slices.Concat(table.Internal, table.Routed) {
		entries = append(entries, entry{s.Prefix, true})
	}
	if table.External.Prefix.IsValid() {
		entries = append(entries, entry{table.External.Prefix, false})
	}
	slices.SortStableFunc(entries, func(a, b entry) int { return cmp.Compare(a.prefix.Bits(), b.prefix.Bits()) })

	var sources netipx.IPSetBuilder
	for _, e := range entries {
		if e.internal {
			sources.AddPrefix(e.prefix)
		} else {
			sources.RemovePrefix(e.prefix)
		}
	}
	set, _ := sources.IPSet() // it reports only invalid prefixes, and leaves them out
	return set.Prefixes()
}
