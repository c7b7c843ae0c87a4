package source

import (
	"encoding/json"
	"net/netip"
	"slices"
)

// nodeRanges are the addresses of a Node and of its pods, in both families.
type nodeRanges struct {
	own, pods []netip.Prefix
}

func readNodeRanges(raw []byte) *nodeRanges {
	var node struct {
		Spec   struct{ PodCIDRs []string }
		Status struct{ Addresses []struct{ Address string } }
	}
	_ = json.Unmarshal(raw, &node) // nodeOf reports that
	var out nodeRanges
	for _, a := range node.Status.Addresses {
		if ip, err := netip.ParseAddr(a.Address); err == nil {
			out.own = append(out.own, netip.PrefixFrom(ip, ip.BitLen()))
		}
	}
	for _, text := range node.Spec.PodCIDRs {
		if p, err := netip.ParsePrefix(text); err == nil {
			out.pods = append(out.pods, p.Masked())
		}
	}
	return &out
}

// NodeWithAddressIn returns the first Node that has an address in a prefix, or nil.
func (s Snapshot) NodeWithAddressIn(p netip.Prefix) *Object {
	return s.firstNode(func(r *nodeRanges) bool { return slices.ContainsFunc(r.own, p.Overlaps) })
}

// NodeWithPodsIn returns the first Node whose podCIDRs overlap a prefix, or nil.
func (s Snapshot) NodeWithPodsIn(p netip.Prefix) *Object {
	return s.firstNode(func(r *nodeRanges) bool { return slices.ContainsFunc(r.pods, p.Overlaps) })
}

// firstNode queues its reader again only when a Node begins or ceases to match.
func (s Snapshot) firstNode(matches func(*nodeRanges) bool) *Object {
	selects := func(o *Object) bool { return o != nil && o.ranges != nil && matches(o.ranges) }
	if s.recorder != nil {
		s.recorder.RecordIf(Nodes.readOf(byNamespace.key("")), func(c Change) bool { return selects(c.Old) != selects(c.New) })
	}
	for o := range withPrefix(s.tables[Nodes].objects, "") {
		if selects(o) {
			return o
		}
	}
	return nil
}
