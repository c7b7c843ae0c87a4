package model

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"kvnet/internal/fieldtext"
)

// NodeEgress names the physical network that ends in each gateway's own host, which masquerades it, and the host's
// bridge to it. All these bridges have the same address and MAC, and share no wire.
const NodeEgress = "kvnet-egress"

// IsNodeEgress reports whether n is a network on NodeEgress. n may be nil.
func (n *Network) IsNodeEgress() bool {
	return n != nil && n.PhysicalNetwork == NodeEgress && !n.Type.IsTunnel()
}

// HasNodeEgress reports whether the node has an uplink to NodeEgress.
func (n *Node) HasNodeEgress() bool {
	return slices.ContainsFunc(n.PhysIntfs, func(p PhysicalIntf) bool { return p.Network == NodeEgress })
}

// privateRanges have the pods, Services and metadata servers of nearly all clusters, whose CNIs need not publish them.
var privateRanges = []netip.Prefix{
	netip.MustParsePrefix("0.0.0.0/8"), netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("100.64.0.0/10"),
	netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("169.254.0.0/16"), netip.MustParsePrefix("172.16.0.0/12"),
	netip.MustParsePrefix("192.168.0.0/16"), netip.MustParsePrefix("198.18.0.0/15"), netip.MustParsePrefix("224.0.0.0/3"),
	netip.MustParsePrefix("168.63.129.16/32"), // Azure's metadata server
}

// Blocked returns the destinations that no VM reaches through an external network. The longest prefix decides, and of
// two equal ones the allowed. nodes are the addresses of kvnet's nodes, which count only on NodeEgress.
func (n *Network) Blocked(nodes []netip.Addr) []netip.Prefix {
	type entry struct {
		netip.Prefix
		allowed bool
	}
	var entries []entry
	add := func(allowed bool, prefixes ...netip.Prefix) {
		for _, p := range prefixes {
			entries = append(entries, entry{p, allowed})
		}
	}
	add(false, n.BlockedPrefixes...)
	if n.IsNodeEgress() {
		add(false, slices.Concat(privateRanges, n.ClusterPrefixes, []netip.Prefix{n.Prefix()})...)
		for _, ip := range nodes {
			add(false, netip.PrefixFrom(ip, ip.BitLen()))
		}
	}
	add(true, n.AllowedPrefixes...)
	slices.SortStableFunc(entries, func(a, b entry) int { return cmp.Compare(a.Bits(), b.Bits()) })
	var blocked netipx.IPSetBuilder
	for _, e := range entries {
		if e.allowed {
			blocked.RemovePrefix(e.Prefix)
		} else {
			blocked.AddPrefix(e.Prefix)
		}
	}
	set, _ := blocked.IPSet() // it only leaves out invalid prefixes
	return set.Prefixes()
}

// Blocks reports whether an external network may have blocked destinations. n may be nil.
func (n *Network) Blocks() bool { return n != nil && len(n.BlockedPrefixes) > 0 || n.IsNodeEgress() }

func (n *Network) validateEgress(f *Faults) {
	validatePrefixes("blockedPrefixes", n.BlockedPrefixes, f)
	validatePrefixes("allowedPrefixes", n.AllowedPrefixes, f)
	if n.IsNodeEgress() && (n.Type != NetworkFLAT || n.CIDR6.IsValid()) {
		f.Add("physicalNetwork %s carries neither VLANs nor IPv6", NodeEgress)
	}
}

// metadataServers give a cloud's machines their credentials: that of most clouds, and that of Alibaba.
var metadataServers = []netip.Addr{netip.MustParseAddr("169.254.169.254"), netip.MustParseAddr("100.100.100.200")}

// LintBlockedPrefixes warns of BlockedPrefixes and AllowedPrefixes that block or allow something else than they seem to.
func LintBlockedPrefixes(n *Network) (out fieldtext.List) {
	if len(n.BlockedPrefixes) > 0 && n.Type.IsTunnel() {
		return fieldtext.One("{blockedPrefixes} has no effect: a %s network cannot be a router's external network", n.Type)
	}
	if len(n.AllowedPrefixes) > 0 && !n.Blocks() {
		return fieldtext.One("{allowedPrefixes} has no effect: it lists exceptions to {blockedPrefixes}, which is empty")
	}
	for _, p := range n.BlockedPrefixes {
		switch {
		case p.Addr().IsUnspecified() && p.IsSingleIP():
			out.Add("{blockedPrefixes} %s blocks nothing: write %s/0 for all addresses", p, p.Addr())
		case p.Bits() == 0 && n.CIDR6.IsValid() && !slices.ContainsFunc(n.BlockedPrefixes, func(q netip.Prefix) bool { return q.Addr().Is6() }):
			out.Add(`{blockedPrefixes} %s leaves IPv6 open, and the network has {cidr6}: add "::/0"`, p)
		}
	}
	for _, p := range n.AllowedPrefixes {
		if server := n.openedMetadataServer(p); server.IsValid() {
			out.Add("{allowedPrefixes} %s also opens the metadata server %s, where a cloud gives out the node's credentials: "+
				"add %[2]s/32 to {blockedPrefixes}", p, server)
		}
		if w := n.exceptionWarning(p); w != "" {
			out.Add("{allowedPrefixes} %s %s", p, w)
		}
	}
	return out
}

// openedMetadataServer returns the metadata server that an allowed prefix opens along with other addresses, if any.
func (n *Network) openedMetadataServer(p netip.Prefix) netip.Addr {
	if !n.IsNodeEgress() || p.IsSingleIP() {
		return netip.Addr{}
	}
	for _, server := range metadataServers {
		blocks := func(q netip.Prefix) bool { return q.Bits() > p.Bits() && q.Contains(server) }
		if p.Contains(server) && !slices.ContainsFunc(privateRanges, blocks) && !slices.ContainsFunc(n.BlockedPrefixes, blocks) {
			return server
		}
	}
	return netip.Addr{}
}

// exceptionWarning completes a sentence about an allowed prefix, or returns "".
func (n *Network) exceptionWarning(p netip.Prefix) string {
	inside := func(q netip.Prefix) bool { return q.Bits() > p.Bits() && p.Overlaps(q) }
	around := func(q netip.Prefix) bool { return q.Bits() <= p.Bits() && p.Overlaps(q) }
	mayHavePods := !p.IsSingleIP() && !p.Addr().IsLinkLocalUnicast()
	switch {
	case p.Addr().IsUnspecified() && p.IsSingleIP():
		return fmt.Sprintf("allows nothing: write %s/0 for all addresses", p.Addr())
	case slices.Contains(n.BlockedPrefixes, p):
		return "is in blockedPrefixes too, and stays open: remove it from one list"
	case !n.IsNodeEgress() && !slices.ContainsFunc(n.BlockedPrefixes, around):
		return "has no effect: it lies inside none of blockedPrefixes, and what those do not block is open anyway"
	case !n.IsNodeEgress():
	case p.Addr().Is6():
		return "has no effect: the node egress carries no IPv6"
	case p.Overlaps(n.Prefix()) && p.Bits() >= n.Prefix().Bits() && !p.IsSingleIP():
		return "lets VMs reach the routers of other tenants"
	case slices.Contains(privateRanges, p) && mayHavePods && !slices.ContainsFunc(n.BlockedPrefixes, inside):
		return "also opens the pods and Services in it: add their ranges to blockedPrefixes"
	case slices.ContainsFunc(privateRanges, inside):
		return "does not open the private ranges in it: list those that VMs should reach"
	}
	return ""
}

// EgressFault says why a host does not forward NodeEgress to the outside. Both fields are for people.
type EgressFault struct{ Cause, Remedy string }

// IsZero reports whether there is no fault.
func (f EgressFault) IsZero() bool { return f.Cause == "" }
