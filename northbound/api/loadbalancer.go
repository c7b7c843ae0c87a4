package api

import (
	"fmt"
	"net/netip"
	"slices"

	"kvnet/internal/dedup"
	"kvnet/model"
)

// LoadBalancer is ONOS's form of a load balancer.
type LoadBalancer struct {
	// The unique name of the load balancer.
	Name *string `json:"name" validate:"required,key" example:"web" minLength:"1" maxLength:"4096"`
	// The virtual IP address that clients connect to.
	VIP *string `json:"vip" validate:"required,host" example:"192.0.2.100" format:"ip"`
	// Adds IPv6: an address in the network's cidr6, or "auto" for cidr6 followed by vip. Members serve it at their ports' IPv6 addresses. ONOS has no such field.
	VIP6 *string `json:"vip6,omitempty" read:"exact" validate:"omitempty,hostorauto" example:"2001:db8::100" format:"ip" extensions:"x-or-auto" onos:"-"`
	// Responses repeat vip6 here if kvnet derived it. A request in which both are equal keeps it derived. ONOS has no such field.
	DerivedIP6 *string `json:"derivedIp6,omitempty" read:"exact" validate:"omitempty,host" example:"2001:db8::c000:2f0" format:"ip" onos:"-"`
	// The networkId of the network that the VIP is in.
	NetworkID *string `json:"networkId" validate:"required" example:"net-1" teams:"network"`
	// Free text for your own use.
	Description *string `json:"description,omitempty" example:"the shop"`
	// The addresses of the backend VMs.
	Members []string `json:"members,omitempty" validate:"dive,host" example:"192.0.2.11,192.0.2.12" format:"ip" teams:"selector"`
	// The protocols and ports that are balanced.
	Rules []LoadBalancerRule `json:"rules,omitempty" validate:"dive" teams:"ports"`
	// The seconds after its last packet for which a client keeps its member. Absent or 0: each connection is balanced separately. Each new client makes a switch check all its cached flows, so a steady stream of them slows down other tenants. ONOS has no such field.
	SessionAffinity *int32 `json:"sessionAffinity,omitempty" example:"600" minimum:"0" maximum:"65535" onos:"-" wide:"AFFINITY" unit:"s"`
	// How the members are checked. Absent: they are not. ONOS has no such field.
	HealthCheck *HealthCheck `json:"healthCheck,omitempty" onos:"-"`
	// The prefixes of the clients that may connect, at most 64. Absent: all. A family without a prefix in the list is closed. ONOS has no such field.
	SourceRanges []string `json:"sourceRanges,omitempty" validate:"dive,prefix" example:"198.51.100.0/24,2001:db8:100::/48" format:"cidr" onos:"-" restricts:"true" teams:"loadBalancerSourceRanges"`
	// Members see clients in their own tunnel network with their addresses, and workers balance those connections. Absent or false: they see the gateway address. ONOS has no such field.
	PreserveClientAddress *bool `json:"preserveClientAddress,omitempty" example:"true" onos:"-"`
	// The health of each member, if there is a healthCheck. Read-only.
	MemberStates []MemberState `json:"memberStates,omitempty" read:"-" readonly:"true"`
} // @name KubevirtLoadBalancer

// LoadBalancerRule is a protocol with its ports. ONOS keeps ports for TCP and
// UDP only.
type LoadBalancerRule struct {
	// TCP, UDP or ICMP, case-insensitive. Rules of other protocols are stored but have no effect.
	Protocol *string `json:"protocol" example:"TCP"`
	// The last port of the range. TCP and UDP need both ends; other protocols have no ports.
	PortMax *int32 `json:"portRangeMax,omitempty" example:"80" minimum:"1" maximum:"65535"`
	// The first port of the range.
	PortMin *int32 `json:"portRangeMin,omitempty" example:"80" minimum:"1" maximum:"65535" teams:"port"`
	// The port on the members, if it differs. Only for TCP and UDP rules with a single port. ONOS has no such field.
	TargetPort *int32 `json:"targetPort,omitempty" example:"8080" minimum:"1" maximum:"65535" onos:"-"`
} // @name KubevirtLoadBalancerRule

// HealthCheck says how the members of a load balancer are checked. A member that is DOWN gets no
// new connections, unless all are.
type HealthCheck struct {
	// TCP: the member accepts a connection. HTTP: it responds to a GET with a status from 200 to 399. PING: it replies to a ping.
	Type *string `json:"type" validate:"required,oneof=TCP HTTP PING" example:"HTTP"`
	// The member port to check, by default that of the first TCP rule.
	Port *int32 `json:"port,omitempty" example:"8080" minimum:"1" maximum:"65535"`
	// The path of the HTTP request, by default /.
	Path *string `json:"path,omitempty" example:"/healthy" minLength:"1" maxLength:"2048"`
	// The seconds from one check of a member to the next, by default 5.
	Interval *int32 `json:"interval,omitempty" example:"5" minimum:"1" maximum:"3600" unit:"s"`
	// The seconds that a member has to answer, by default 2, and never more than the interval.
	Timeout *int32 `json:"timeout,omitempty" example:"2" minimum:"1" maximum:"60" unit:"s"`
	// How many checks in a row have to fail until a member is DOWN, by default 3.
	UnhealthyAfter *int32 `json:"unhealthyAfter,omitempty" example:"3" minimum:"1" maximum:"100"`
	// The consecutive successful checks after which a member is UP again, by default 2.
	HealthyAfter *int32 `json:"healthyAfter,omitempty" example:"2" minimum:"1" maximum:"100"`
} // @name KubevirtHealthCheck

// MemberState is what health checks say of a member of a load balancer.
type MemberState struct {
	// The address of the member.
	IP *string `json:"ipAddress" validate:"required" example:"192.0.2.11" format:"ip"`
	// UNKNOWN means that the member could not be checked, which does not take it out of service.
	State *string `json:"state" validate:"required" enums:"UP,DOWN,UNKNOWN" example:"DOWN"`
	// Why it is not UP.
	Reason *string `json:"reason,omitempty" example:"connection refused"`
} // @name KubevirtMemberState

// Entity implements Body.
func (*LoadBalancer) Entity() string { return "KubevirtLoadBalancer" }

// Check implements Body.
func (l *LoadBalancer) Check(f *model.Faults) { l.convert().Validate(f) }

// Key implements Object.
func (l *LoadBalancer) Key() string { return *l.Name }

// convert returns the balancer with all rules that were written.
func (l *LoadBalancer) convert() *model.LoadBalancer {
	out := &model.LoadBalancer{
		Name:        *l.Name,
		Description: l.Description,
		VIP:         address(l.VIP),
		VIP6:        l.vip6(),
		NetworkID:   *l.NetworkID,
		Members:     sortedAddresses(l.Members),
		HealthCheck: l.HealthCheck.convert(),
	}
	if l.SessionAffinity != nil {
		out.SessionAffinity = *l.SessionAffinity
	}
	out.PreserveClientAddress = l.PreserveClientAddress != nil && *l.PreserveClientAddress
	for i := range l.SourceRanges {
		out.SourceRanges = append(out.SourceRanges, prefix(&l.SourceRanges[i]))
	}
	out.SourceRanges = dedup.List(out.SourceRanges)
	for _, r := range l.Rules {
		rule := model.LoadBalancerRule{Protocol: text(r.Protocol), TargetPort: r.TargetPort}
		if model.HasPorts(rule.Protocol) {
			rule.PortRangeMin, rule.PortRangeMax = r.PortMin, r.PortMax
		}
		out.Rules = append(out.Rules, rule)
	}
	return out
}

func (h *HealthCheck) convert() *model.HealthCheck {
	if h == nil {
		return nil
	}
	return &model.HealthCheck{Type: *h.Type, Port: h.Port, Path: h.Path, Interval: h.Interval, Timeout: h.Timeout, UnhealthyAfter: h.UnhealthyAfter, HealthyAfter: h.HealthyAfter}
}

// Apply implements Object. Of equal rules one is stored.
func (l *LoadBalancer) Apply(stored model.Object) model.Object {
	out := l.convert()
	if old, ok := stored.(*model.LoadBalancer); ok && old != nil {
		out.Instances = waitingMembers(out, old)
	}
	written := out.Rules
	out.Rules = nil
	seen := map[string]bool{}
	for _, r := range written {
		id := r.Protocol
		if r.PortRangeMin != nil && r.PortRangeMax != nil {
			id = fmt.Sprint(id, *r.PortRangeMin, "-", *r.PortRangeMax)
		}
		if !seen[id] {
			seen[id] = true
			out.Rules = append(out.Rules, r)
		}
	}
	return out
}

// waitingMembers returns the Instances of a load balancer that replaces old. Added members wait for their first health
// check, unless no other member stays to serve meanwhile.
func waitingMembers(next, old *model.LoadBalancer) map[netip.Addr]string {
	const added = "added" // a body does not tell the runs of a VM apart
	wasMember := func(ip netip.Addr) bool {
		_, found := slices.BinarySearchFunc(old.Members, ip, netip.Addr.Compare)
		return found
	}
	if next.HealthCheck == nil || next.NetworkID != old.NetworkID || !slices.ContainsFunc(next.Members, wasMember) {
		return nil
	}
	instances := map[netip.Addr]string{}
	for _, ip := range next.Members {
		if !wasMember(ip) {
			instances[ip] = added
		} else if name := old.Instances[ip]; name != "" {
			instances[ip] = name
		}
	}
	if len(instances) == 0 {
		return nil // as it is read back
	}
	return instances
}

// LoadBalancerOf returns a load balancer as clients see it, without the states of its members.
func LoadBalancerOf(l *model.LoadBalancer) *LoadBalancer {
	out := &LoadBalancer{
		Name:        &l.Name,
		VIP:         addressText(l.VIP),
		VIP6:        addressText(l.VIP6),
		NetworkID:   &l.NetworkID,
		Description: l.Description,
	}
	if l.VIP6 == model.DerivedVIP6 {
		out.VIP6 = new(autoAddress)
	}
	for _, m := range l.Members {
		out.Members = append(out.Members, m.String())
	}
	for _, r := range l.Rules {
		out.Rules = append(out.Rules, LoadBalancerRule{&r.Protocol, r.PortRangeMax, r.PortRangeMin, r.TargetPort})
	}
	for _, p := range l.SourceRanges {
		out.SourceRanges = append(out.SourceRanges, p.String())
	}
	if l.SessionAffinity != 0 {
		out.SessionAffinity = &l.SessionAffinity
	}
	if l.PreserveClientAddress {
		out.PreserveClientAddress = &l.PreserveClientAddress
	}
	if h := l.HealthCheck; h != nil {
		out.HealthCheck = &HealthCheck{&h.Type, h.Port, h.Path, h.Interval, h.Timeout, h.UnhealthyAfter, h.HealthyAfter}
	}
	return out
}

// MemberStatesOf returns the states of a balancer's members by what is decided about it, which may
// be nil. A balancer without a health check has none.
func MemberStatesOf(l *model.LoadBalancer, st *model.LoadBalancerStatus) (out []MemberState) {
	if l.HealthCheck == nil {
		return nil
	}
	for _, ip := range l.Members {
		h := st.HealthOf(ip)
		out = append(out, MemberState{addressText(ip), new(string(h.State)), textOrNil(h.Reason)})
	}
	return out
}
