package filter

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"kvnet/agent/host/ruleset"
)

// This file has the tables of a pod that joins a network. They are written in the network namespace of the calling thread.

// onLink are the destinations that belong to no interface but the one on which they arrive.
var onLink = []netip.Prefix{
	netip.MustParsePrefix("224.0.0.0/4"), netip.MustParsePrefix("255.255.255.255/32"),
	netip.MustParsePrefix("ff00::/8"), netip.MustParsePrefix("fe80::/10"),
}

func podTable(id string) *nftables.Table {
	return &nftables.Table{Family: nftables.TableFamilyINet, Name: "kvnet-" + id}
}

func destinedFor(p netip.Prefix) []expr.Any {
	f := families[0]
	if p.Addr().Is6() {
		f = families[1]
	}
	return f.prefix(f.destination, expr.CmpOpEq, p)
}

// IsolatePodLink keeps a pod from forwarding from or to an interface. It also admits packets for the interface's subnets
// only there, and no others. A later call with the same id replaces the rules.
func IsolatePodLink(id, link string, subnets []netip.Prefix) error {
	return isolatePodLink(id, link, subnets)
}

// IsolatePlainPodLink is IsolatePodLink for an interface without known subnets. It admits packets for the addresses that
// the pod gives to that interface.
func IsolatePlainPodLink(id, link string) error {
	return isolatePodLink(id, link, nil, destinationOnLink(unix.RTN_LOCAL), destinationOnLink(unix.RTN_BROADCAST))
}

// destinationOnLink matches if the destination has a route type on the interface on which the packet arrives.
func destinationOnLink(routeType uint32) []expr.Any {
	return []expr.Any{
		&expr.Fib{Register: 1, ResultADDRTYPE: true, FlagDADDR: true, FlagIIF: true},
		equals(binaryutil.NativeEndian.PutUint32(routeType)...),
	}
}

func isolatePodLink(id, link string, subnets []netip.Prefix, alsoAdmitted ...[]expr.Any) error {
	w := replace(podTable(id))
	forward := w.hook("forward", nftables.ChainHookForward, afterDNAT)
	w.add(forward, from(link), drop)
	w.add(forward, to(link), drop)
	// Before DNAT, because a service mesh redirects any destination to its proxy, which would connect there.
	raw := w.hook("prerouting-raw", nftables.ChainHookPrerouting, beforeDefragmentation)
	w.add(raw, from("lo"), accept)
	for _, p := range slices.Concat(subnets, onLink) {
		w.add(raw, from(link), destinedFor(p), accept)
	}
	for _, match := range alsoAdmitted {
		w.add(raw, from(link), match, accept)
	}
	w.add(raw, from(link), drop)
	for _, p := range subnets {
		w.add(raw, destinedFor(p), drop)
	}
	return writeError(w.table, w.Flush())
}

// RemovePodLink undoes IsolatePodLink.
func RemovePodLink(id string) error {
	_, err := ruleset.Remove(podTable(id))
	return err
}
