package securitygroup_test

import (
	"net/netip"
	"slices"
)

// setup is what clients write about security groups: their rules, and which machines of a
// network have them.
type setup struct {
	Rules  map[string][]rule       `json:"rules"`
	Groups map[netip.Addr][]string `json:"groups"`
}

// rule is a rule of a security group as clients write it.
type rule struct {
	Direction      string       `json:"direction"`
	Protocol       string       `json:"protocol"`
	PortRangeMin   *int         `json:"portRangeMin,omitempty"`
	PortRangeMax   *int         `json:"portRangeMax,omitempty"`
	RemoteIPPrefix netip.Prefix `json:"remoteIpPrefix,omitzero"`
	RemoteGroupID  string       `json:"remoteGroupId,omitempty"`
}

// passes is the oracle: a connection may begin if a rule of its client's groups and one of
// its server's allow it.
func (s setup) passes(r request) bool {
	return s.allows("egress", r.From, r.To, r) && s.allows("ingress", r.To, r.From, r)
}

// keeps says whether a request passes while s is replaced by next, and whether that is certain.
// It is if both ends allow the request before and after, or one of them never does. Where one
// end closes and the other opens, a packet may pass each while it is open.
func (s setup) keeps(next setup, r request) (passes, certain bool) {
	passes = s.passes(r) && next.passes(r)
	clientNever := !s.allows("egress", r.From, r.To, r) && !next.allows("egress", r.From, r.To, r)
	serverNever := !s.allows("ingress", r.To, r.From, r) && !next.allows("ingress", r.To, r.From, r)
	return passes, passes || clientNever || serverNever
}

func (s setup) allows(direction string, vm, other netip.Addr, q request) bool {
	if !slices.Contains(vms, vm) {
		return true // who isn't on the worker isn't judged there
	}
	for _, group := range s.Groups[vm] {
		for _, r := range s.Rules[group] {
			if r.Direction == direction &&
				(r.Protocol == q.Protocol || r.Protocol == "ANY" && (r.PortRangeMin == nil || q.Protocol != "ICMP")) && r.hasPort(q.Port) &&
				(!r.RemoteIPPrefix.IsValid() || r.RemoteIPPrefix.Contains(other)) &&
				(r.RemoteGroupID == "" || slices.Contains(s.Groups[other], r.RemoteGroupID)) {
				return true
			}
		}
	}
	return false
}

func (r rule) hasPort(port int) bool {
	switch {
	case r.PortRangeMin == nil:
		return true
	case r.Protocol == "ICMP": // type and code; the code of all requests here is 0
		return port == *r.PortRangeMin && *r.PortRangeMax == 0
	}
	return *r.PortRangeMin <= port && port <= *r.PortRangeMax
}
