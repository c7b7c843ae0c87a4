package model

import (
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// HealthCheck says how the members of a balancer are checked. What is nil has a default, which
// LoadBalancer.Checks fills in.
type HealthCheck struct {
	Type           string  `json:"type"`
	Port           *int32  `json:"port,omitempty"`
	Path           *string `json:"path,omitempty"`           // only of HTTP
	Interval       *int32  `json:"interval,omitempty"`       // seconds from one check of a member to the next
	Timeout        *int32  `json:"timeout,omitempty"`        // seconds that a member has to answer
	UnhealthyAfter *int32  `json:"unhealthyAfter,omitempty"` // failed checks in a row that make a member DOWN
	HealthyAfter   *int32  `json:"healthyAfter,omitempty"`   // successful ones that make it UP again
}

// The types of health checks.
const (
	CheckTCP  = "TCP"
	CheckHTTP = "HTTP"
	CheckPing = "PING"
)

// The defaults of health checks, and the largest values.
const (
	defaultInterval       = 5
	defaultTimeout        = 2
	defaultUnhealthyAfter = 3
	defaultHealthyAfter   = 2

	maxInterval = 3600
	maxTimeout  = 60
	maxInARow   = 100
	maxPath     = 2048
)

// MemberState is what health checks say of a member of a balancer.
type MemberState string

// The states of members. Only a check that was sent and failed makes a member DOWN.
const (
	MemberUp      MemberState = "UP"
	MemberDown    MemberState = "DOWN"
	MemberUnknown MemberState = "UNKNOWN"
)

// MemberHealth is the state of one member.
type MemberHealth struct {
	IP     netip.Addr  `json:"ip"`
	State  MemberState `json:"state"`
	Reason string      `json:"reason,omitempty"` // of DOWN and UNKNOWN
	// Instance is the member's entry in LoadBalancer.Instances when it was checked, and Passed says that this
	// instance has passed a check.
	Instance string `json:"instance,omitempty"`
	Passed   bool   `json:"passed,omitempty"`
	// Draining says that a DOWN member keeps its connections. It has failed its checks only while no other member passed.
	Draining bool `json:"draining,omitempty" since:"24"`
}

// AwaitsFirstSuccess reports whether the member must pass a check before it gets connections.
func (h MemberHealth) AwaitsFirstSuccess() bool { return h.Instance != "" && !h.Passed }

// For returns what is known of one instance of the member, which is nothing if another was checked.
func (h MemberHealth) For(instance string) MemberHealth {
	if h.Instance != instance {
		h = unchecked(h.IP)
		h.Instance = instance
	}
	return h
}

func unchecked(ip netip.Addr) MemberHealth {
	return MemberHealth{IP: ip, State: MemberUnknown, Reason: "not checked yet"}
}

// Checks returns the health check of a balancer that has one, with all its values.
func (l *LoadBalancer) Checks() HealthCheck {
	h := *l.HealthCheck
	fill(&h.Port, l.firstTarget())
	fill(&h.Path, "/")
	fill(&h.Interval, defaultInterval)
	fill(&h.Timeout, min(defaultTimeout, *h.Interval))
	fill(&h.UnhealthyAfter, defaultUnhealthyAfter)
	fill(&h.HealthyAfter, defaultHealthyAfter)
	return h
}

func fill[T any](p **T, value T) {
	if *p == nil {
		*p = &value
	}
}

// firstTarget is the port of members that the first rule for TCP leads to; 0: there is none.
func (l *LoadBalancer) firstTarget() int32 {
	for _, r := range l.Rules {
		switch {
		case !strings.EqualFold(r.Protocol, ProtocolTCP):
		case r.TargetPort != nil:
			return *r.TargetPort
		case r.PortRangeMin != nil:
			return *r.PortRangeMin
		}
	}
	return 0
}

// validateCheck adds what is wrong with the health check. The rules are valid.
func (l *LoadBalancer) validateCheck(f *Faults) {
	h := l.HealthCheck
	if h == nil {
		return
	}
	switch {
	case h.Type == CheckPing && h.Port != nil:
		f.Add("healthCheck.port does not apply to the type PING")
	case h.Type != CheckPing && h.Port == nil && l.firstTarget() == 0:
		f.Add("healthCheck.port is required in a load balancer without a rule for TCP")
	}
	inRange(f, "healthCheck.port", h.Port, 1)
	if h.Path != nil {
		_, err := url.ParseRequestURI(*h.Path)
		switch {
		case h.Type != CheckHTTP:
			f.Add("healthCheck.path does not apply to the type %s", h.Type)
		case err != nil || !strings.HasPrefix(*h.Path, "/"):
			f.Add("healthCheck.path %q is not the path of a URL, which begins with /", Shown(*h.Path))
		case len(*h.Path) > maxPath:
			f.Add("healthCheck.path has %d bytes, but the limit is %d", len(*h.Path), maxPath)
		}
	}
	ok := true
	for _, x := range []struct {
		name  string
		value *int32
		most  int32
	}{{"interval", h.Interval, maxInterval}, {"timeout", h.Timeout, maxTimeout}, {"unhealthyAfter", h.UnhealthyAfter, maxInARow}, {"healthyAfter", h.HealthyAfter, maxInARow}} {
		if x.value != nil && (*x.value < 1 || *x.value > x.most) {
			f.Add("healthCheck.%s %d is not a number from 1 to %d", x.name, *x.value, x.most)
			ok = false
		}
	}
	if all := l.Checks(); ok && *all.Timeout > *all.Interval {
		f.Add("healthCheck.timeout %d is longer than the interval of %d seconds", *all.Timeout, *all.Interval)
	}
}

// HealthOf returns what is known of a member. The status may be nil.
func (s *LoadBalancerStatus) HealthOf(ip netip.Addr) MemberHealth {
	if s != nil {
		if i, ok := slices.BinarySearchFunc(s.Health, ip, func(h MemberHealth, ip netip.Addr) int { return h.IP.Compare(ip) }); ok {
			return s.Health[i]
		}
	}
	return unchecked(ip)
}
