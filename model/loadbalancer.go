package model

import (
	"fmt"
	"net/netip"
	"strings"

	"kvnet/internal/fieldtext"
)

// LoadBalancer spreads connections to a virtual address over members.
type LoadBalancer struct {
	Meta
	Written
	Name        string             `json:"name"`
	Description *string            `json:"description,omitempty" rules:"-"`
	VIP         netip.Addr         `json:"vip"`
	NetworkID   string             `json:"networkId"`
	Members     []netip.Addr       `json:"members,omitempty"` // sorted, without duplicates
	Rules       []LoadBalancerRule `json:"rules,omitempty"`
	// VIP6 adds IPv6. It may be DerivedVIP6.
	VIP6 netip.Addr `json:"vip6,omitzero"`
	// SessionAffinity is for how many seconds after its last packet a client keeps its member; 0:
	// each connection gets one of its own.
	SessionAffinity int32        `json:"sessionAffinity,omitempty"`
	HealthCheck     *HealthCheck `json:"healthCheck,omitempty"` // nil: members are not checked
	// SourceRanges are the clients that may connect. Empty: all.
	SourceRanges []netip.Prefix `json:"sourceRanges,omitempty"`
	// PreserveClientAddress shows members the addresses of clients in their own network, instead of the gateway address.
	PreserveClientAddress bool `json:"preserveClientAddress,omitempty"`
	// Instances has the members that must pass the health check before they get connections, each with a name for
	// this run of its VM. Another name makes the member wait again. A member also stops waiting once it is DOWN.
	Instances map[netip.Addr]string `json:"instances,omitempty"`
	// CheckedByDefault says that the load balancer's Service needs no annotation to get a health check.
	CheckedByDefault bool `json:"checkedByDefault,omitempty" rules:"-"`
}

// The protocols that can be balanced, in upper case.
const (
	ProtocolTCP  = "TCP"
	ProtocolUDP  = "UDP"
	ProtocolICMP = "ICMP"
)

// MaxMembers is how many members a balancer may have: about as many as one OpenFlow
// message holds buckets, which is at most 64 KiB long and names all of a group.
const MaxMembers = 1023

// MaxSourceRanges is how many source ranges a balancer may have. Each multiplies its rules.
const MaxSourceRanges = 64

// LoadBalancerRule is one protocol and port range that a balancer serves.
type LoadBalancerRule struct {
	Protocol     string `json:"protocol"`               // as the client wrote it
	PortRangeMin *int32 `json:"portRangeMin,omitempty"` // only of TCP and UDP
	PortRangeMax *int32 `json:"portRangeMax,omitempty"`
	// TargetPort is the port of the members; nil: the same. A range of ports has none.
	TargetPort *int32 `json:"targetPort,omitempty"`
}

// Kind implements Object.
func (*LoadBalancer) Kind() Kind { return KindLoadBalancer }

// Key implements Object.
func (l *LoadBalancer) Key() string { return l.Name }

// LoadBalancerStatus holds what the leader has decided about a balancer.
type LoadBalancerStatus struct {
	Meta
	Name string `json:"name"`
	// Life is Created of the balancer that this is about.
	Life int64 `json:"life"`
	// GroupID is the OpenFlow group of the balancer, 0x6b000000 to 0x6b3fffff.
	GroupID uint32 `json:"groupId"`
	// Members are those that the balancer has and those that it had: connections stay with a
	// member that is removed. They are sorted.
	Members []netip.Addr `json:"members,omitempty"`
	// Health is what checks have said of the balancer's present members, by address.
	Health []MemberHealth `json:"health,omitempty"`
	// RankedByAge says that the load balancer leaves the ports of its VIP to older ones. Those that v0.5.0 or an earlier
	// release has served lack it, and stay ranked by name, so that an upgrade moves no traffic.
	RankedByAge bool `json:"rankedByAge,omitempty"`
	// HasPreserved says that the load balancer has or once had PreserveClientAddress. The connections of that time may still be open.
	HasPreserved bool `json:"hasPreserved,omitempty"`
}

// AskingGroup is the group that hands a packet to each member of the balancer with that group.
// The groups of balancers take the lower half of the ids.
func AskingGroup(id uint32) uint32 { return id + 0x800000 }

// Kind implements Object.
func (*LoadBalancerStatus) Kind() Kind { return KindLoadBalancerStatus }

// Key implements Object.
func (s *LoadBalancerStatus) Key() string { return s.Name }

// Validate implements Validator.
func (l *LoadBalancer) Validate(f *Faults) {
	if l.Name == "" {
		f.Add("name is empty: Kubevirt load balancer name cannot be null")
	}
	if n := len(l.Members); n > MaxMembers {
		f.Add("members: %d different addresses, a load balancer can have at most %d", n, MaxMembers)
	}
	if n := len(l.SourceRanges); n > MaxSourceRanges {
		f.Add("sourceRanges has %d entries, but the limit is %d", n, MaxSourceRanges)
	}
	for i, p := range l.SourceRanges {
		switch {
		case !p.IsValid() || p != p.Masked():
			f.Add("sourceRanges[%d] %s is not an IP prefix without host bits", i, p)
		case p.Addr().Is6() && !l.VIP6.IsValid():
			f.Add("sourceRanges[%d] %s is an IPv6 prefix, which needs vip6", i, p)
		}
	}
	if l.VIP6 != DerivedVIP6 {
		validateHost6(f, "vip6", l.VIP6)
	}
	before := len(*f)
	targets := map[string]int32{}
	for i := range l.Rules {
		l.Rules[i].validate(f, fmt.Sprintf("rules[%d]", i), targets)
	}
	if l.SessionAffinity < 0 || l.SessionAffinity > maxAffinity {
		f.Add("sessionAffinity %d is not a number of seconds from 0 to %d", l.SessionAffinity, maxAffinity)
	}
	if len(*f) == before {
		l.validateRanges(f)
		l.validateCheck(f)
	}
}

// validateRanges adds the ports that one rule leads to another port while a range leaves them as
// they are. Each rule is valid by itself.
func (l *LoadBalancer) validateRanges(f *Faults) {
	unchanged := map[string]*portSet{ProtocolTCP: {}, ProtocolUDP: {}}
	for _, r := range l.Rules {
		if ports := unchanged[strings.ToUpper(r.Protocol)]; ports != nil && r.TargetPort == nil {
			ports.add(*r.PortRangeMin, *r.PortRangeMax)
		}
	}
	for i, r := range l.Rules {
		if r.TargetPort == nil || *r.TargetPort == *r.PortRangeMin || !unchanged[strings.ToUpper(r.Protocol)].has(*r.PortRangeMin) {
			continue
		}
		port := *r.PortRangeMin
		for j, o := range l.Rules {
			if o.TargetPort == nil && strings.EqualFold(o.Protocol, r.Protocol) && *o.PortRangeMin <= port && port <= *o.PortRangeMax {
				f.Add("rules[%d].targetPort is %d, but the range of rules[%d] has port %d, too", i, *r.TargetPort, j, port)
				return
			}
		}
	}
}

// portSet has a bit for each port.
type portSet [1 << 10]uint64

func (s *portSet) add(low, high int32) {
	for ; low <= high; low = (low | 63) + 1 {
		s[low/64] |= (1<<(min(high, low|63)-low+1) - 1) << (low % 64)
	}
}

func (s *portSet) has(port int32) bool { return s[port/64]>>(port%64)&1 != 0 }

// maxAffinity is the longest time-out of a learned rule in OpenFlow, in seconds.
const maxAffinity = 65535

// validate adds what is wrong with a rule. targets are the ports of members that the rules before
// it lead to, by protocol and port.
func (r *LoadBalancerRule) validate(f *Faults, path string, targets map[string]int32) {
	if !HasPorts(r.Protocol) {
		if r.TargetPort != nil {
			f.Add("%s.targetPort: only TCP and UDP have ports, and not the protocol %q", path, Shown(r.Protocol))
		}
		return
	}
	ok := true
	for _, p := range []struct {
		name string
		port *int32
	}{{"portRangeMin", r.PortRangeMin}, {"portRangeMax", r.PortRangeMax}} {
		if p.port == nil {
			f.Add("%s.%s is required in KubevirtLoadBalancer for the protocol %s", path, p.name, r.Protocol)
		}
		ok = inRange(f, path+"."+p.name, p.port, 1) && ok
	}
	if ok {
		inOrder(f, path, r.PortRangeMin, r.PortRangeMax)
	}
	if ok = inRange(f, path+".targetPort", r.TargetPort, 1) && ok; !ok || r.PortRangeMin == nil || r.PortRangeMax == nil {
		return
	}
	port, target := *r.PortRangeMin, *r.PortRangeMin
	if r.TargetPort != nil {
		target = *r.TargetPort
	}
	switch {
	case port == *r.PortRangeMax:
		service := fmt.Sprintf("%s port %d", strings.ToUpper(r.Protocol), port)
		if other, ok := targets[service]; ok && other != target {
			f.Add("%s.targetPort is %d, but another rule forwards %s to port %d", path, target, service, other)
		}
		targets[service] = target
	case r.TargetPort != nil:
		f.Add("%s.targetPort is only possible for one port, not for those from %d to %d", path, port, *r.PortRangeMax)
	}
}

// LintBalancedProtocols warns of rules whose protocol cannot be balanced.
func LintBalancedProtocols(l *LoadBalancer) (out fieldtext.List) {
	seen := map[string]bool{}
	for i, r := range l.Rules {
		if HasPorts(r.Protocol) || strings.EqualFold(r.Protocol, ProtocolICMP) || seen[r.Protocol] {
			continue
		}
		if seen[r.Protocol] = true; len(seen) > maxWarnings {
			return append(out, fieldtext.New("more rules have no effect for the same reason"))
		}
		out.Add("{rules[%d]} has no effect: its protocol %q is not TCP, UDP or ICMP", i, Shown(r.Protocol))
	}
	return out
}
