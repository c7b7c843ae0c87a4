package lint

import (
	"cmp"
	"slices"

	"kvnet/model"
)

// denyOfOneFamily warns of a rule that denies a service for all addresses of one family, while the other family passes.
func denyOfOneFamily(p *model.FirewallPolicy) (out Findings) {
	if !p.Denies() {
		return nil
	}
	for i, r := range p.Rules {
		families := r.Families()
		if len(families) > 1 || !r.IsForAllPeers() {
			continue
		}
		other := model.IPv6
		if families[0] == model.IPv6 {
			other = model.IPv4
		}
		field := "etherType"
		if r.RemoteIPPrefix.IsValid() {
			field = "remoteIpPrefix"
		}
		_, exists := r.In(other).ProtocolNumber()
		if exists && !slices.ContainsFunc(p.Rules, func(twin model.FirewallRule) bool { return coversIn(other, &twin, &r) }) {
			out.Add("{rules[%d].%s} limits the Deny to %s, so %s is not denied: leave the field out, or add a rule for %s", i, field, families[0], other, other)
		}
	}
	return out
}

// coversIn reports whether twin is about the direction and service of r, for all addresses of a family but its exceptions.
// ICMP types are not compared, because they differ between the families.
func coversIn(f model.Family, twin, r *model.FirewallRule) bool {
	if twin.IsEgress() != r.IsEgress() || !twin.IsForAllPeers() || !slices.Contains(twin.Families(), f) {
		return false
	}
	has, _ := twin.In(f).ProtocolNumber()
	wanted, _ := r.In(f).ProtocolNumber()
	switch {
	case has != 0 && has != wanted:
		return false
	case twin.PortRangeMin == nil || PortUseOf(twin.Protocol) != Ports:
		return true
	}
	return r.PortRangeMin != nil && *twin.PortRangeMin <= *r.PortRangeMin &&
		*cmp.Or(r.PortRangeMax, r.PortRangeMin) <= *cmp.Or(twin.PortRangeMax, twin.PortRangeMin)
}

// misreadICMP warns of the first ICMP type and code that are written like a range of ports.
func misreadICMP(p *model.FirewallPolicy) Findings {
	for i, r := range p.Rules {
		if icmpType, code := valueOf(r.PortRangeMin), valueOf(r.PortRangeMax); isPortRangeForICMP(icmpType, code) && PortUseOf(r.Protocol) == TypeAndCode {
			return Found(noSuchICMPCode, i, icmpType, code)
		}
	}
	return nil
}

func auditGroup(g *model.SecurityGroup) Findings {
	if !g.Audit {
		return nil
	}
	return Found("{audit} is true, and the group still allows its traffic: delete the group once the log shows no audited connection that you need")
}
