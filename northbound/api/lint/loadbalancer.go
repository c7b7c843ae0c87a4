package lint

import (
	"net/netip"
	"slices"

	"kvnet/model"
)

// idleLoadBalancer warns of values with which a load balancer forwards nothing.
func idleLoadBalancer(lb *model.LoadBalancer) (out Findings) {
	if len(lb.Rules) == 0 && len(lb.Members) > 0 {
		out.Add("{rules} is empty, so the members get no connections: list the protocols and ports")
	}
	if slices.Contains(lb.Members, lb.VIP) {
		out.Add("{members}: %s is the {vip} itself: list the addresses of the VMs", lb.VIP)
	}
	return out
}

// idleSourceRanges warns of source ranges that admit everybody, or nobody.
func idleSourceRanges(lb *model.LoadBalancer) (out Findings) {
	if open, narrow := widestAndInside(lb.SourceRanges); narrow.IsValid() {
		out.Add("{sourceRanges} %s restricts nothing beside %s, which admits every client: remove one of them", narrow, open)
	}
	if i := slices.IndexFunc(lb.SourceRanges, isNoHost); i >= 0 {
		out.Add("{sourceRanges} %s admits no client: write %s/0 for all addresses", lb.SourceRanges[i], lb.SourceRanges[i].Addr())
	}
	return out
}

// isNoHost reports whether a prefix has only the unspecified address.
func isNoHost(p netip.Prefix) bool { return p.IsSingleIP() && p.Addr().IsUnspecified() }

// widestAndInside returns a prefix of length 0 and a longer one of its family, or invalid prefixes.
func widestAndInside(prefixes []netip.Prefix) (widest, inside netip.Prefix) {
	for _, p := range prefixes {
		if p.Bits() != 0 {
			continue
		}
		if i := slices.IndexFunc(prefixes, func(q netip.Prefix) bool { return q.Bits() > 0 && q.Overlaps(p) }); i >= 0 {
			return p, prefixes[i]
		}
	}
	return netip.Prefix{}, netip.Prefix{}
}
