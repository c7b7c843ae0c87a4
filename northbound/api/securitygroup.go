package api

import (
	"kvnet/internal/dedup"
	"kvnet/model"
)

// SecurityGroup is ONOS's form of a security group.
type SecurityGroup struct {
	// The unique id, by which ports and rules refer to the group.
	ID *string `json:"id" validate:"required,key" example:"sg-1" minLength:"1" maxLength:"4096"`
	// The name of the group.
	Name *string `json:"name" validate:"required" example:"web"`
	// Free text for your own use.
	Description *string `json:"description,omitempty" example:"lets the web in" wide:"DESCRIPTION"`
	// The traffic that the group allows. Replies need no rule.
	Rules []SecurityGroupRule `json:"rules,omitempty" validate:"dive" teams:"ingress egress"`
	// Which connections of the group's ports are logged. If absent, the group turns no logging on. ONOS has no such field.
	Log *string `json:"log,omitempty" read:"exact" validate:"omitempty,oneof=Denied All" example:"Denied" onos:"-"`
	// Log the connections that only this group allows, to show what would break without it. It still allows them. ONOS has no such field.
	Audit *bool `json:"audit,omitempty" read:"exact" example:"false" onos:"-"`
} // @name KubevirtSecurityGroup

type SecurityGroupRule struct {
	// The id of the rule.
	ID *string `json:"id" validate:"required" example:"rule-1"`
	// The id of the group that the rule belongs to.
	SecurityGroupID *string `json:"securityGroupId" validate:"required" example:"sg-1"`
	// ingress or egress.
	Direction *string `json:"direction" validate:"required" example:"ingress"`
	// IPv4 or IPv6: the one family that the rule allows. If absent, that of remoteIpPrefix, else IPv4.
	EtherType *string `json:"etherType,omitempty" example:"IPv4" teams:"ipFamilies"`
	// The last destination port; for ICMP, the code.
	PortMax *int32 `json:"portRangeMax,omitempty" example:"80" minimum:"0" maximum:"65535" restricts:"true" teams:"endPort"`
	// The first destination port, or the only one without portRangeMax; for ICMP, the type. If both are absent, all are allowed.
	PortMin *int32 `json:"portRangeMin,omitempty" example:"80" minimum:"0" maximum:"65535" restricts:"true" teams:"port"`
	// TCP, UDP, SCTP, ICMP, ANY or an IP protocol number.
	Protocol *string `json:"protocol,omitempty" example:"TCP" restricts:"true"`
	// The allowed peers: the sources of an ingress rule, or the destinations of an egress rule.
	RemoteIPPrefix *string `json:"remoteIpPrefix,omitempty" validate:"omitempty,prefix" example:"198.51.100.0/24" format:"cidr" restricts:"true" teams:"cidr network"`
	// The id of a security group whose ports are the allowed peers. It overrides remoteIpPrefix.
	RemoteGroupID *string `json:"remoteGroupId,omitempty" example:"sg-2" restricts:"true" teams:"securityGroup"`
	// For ingress rules: the peers are the clients of ordinary Kubernetes Services, in a network with clusterIngress. No other rule admits them. Responses show their address, 198.19.255.1/32, as remoteIpPrefix. ONOS has no such field.
	Cluster *bool `json:"cluster,omitempty" read:"exact" example:"false" onos:"-" restricts:"true"`
	// In a group from Kubernetes: the peers that the rule chooses by label, in words. Responses then show a remoteIpPrefix that nobody has. A request with this field is refused.
	Peer *string `json:"peer,omitempty" read:"-" readonly:"true" example:"namespaces with env=prod" restricts:"true"`
} // @name KubevirtSecurityGroupRule

// Entity implements Body.
func (*SecurityGroup) Entity() string { return "KubevirtSecurityGroup" }

// Check implements Body.
func (g *SecurityGroup) Check(f *model.Faults) { g.convert().Validate(f) }

// Key implements Object.
func (g *SecurityGroup) Key() string { return *g.ID }

// convert returns the group with all rules that were written.
func (g *SecurityGroup) convert() *model.SecurityGroup {
	out := &model.SecurityGroup{ID: *g.ID, Name: *g.Name, Description: g.Description}
	out.Log = model.LogMode(text(g.Log))
	out.Audit = g.Audit != nil && *g.Audit
	for _, r := range g.Rules {
		rule := model.SecurityGroupRule{
			ID:              *r.ID,
			SecurityGroupID: *r.SecurityGroupID,
			Direction:       *r.Direction,
			EtherType:       r.EtherType,
			PortRangeMax:    r.PortMax,
			PortRangeMin:    r.PortMin,
			Protocol:        r.Protocol,
			RemoteIPPrefix:  prefix(r.RemoteIPPrefix),
			RemoteGroupID:   r.RemoteGroupID,
			Cluster:         r.Cluster != nil && *r.Cluster,
		}
		if rule.Cluster && !rule.RemoteIPPrefix.IsValid() {
			rule.RemoteIPPrefix = model.ClusterPeer
		}
		out.Rules = append(out.Rules, rule)
	}
	return out
}

// Apply implements Object. Of equal rules one is stored.
func (g *SecurityGroup) Apply(model.Object) model.Object {
	out := g.convert()
	out.Rules = dedup.By(out.Rules, valueOfRule)
	return out
}

// ruleValue is a rule without pointers, so that == compares what it says.
type ruleValue struct {
	plain                              model.SecurityGroupRule
	etherType, protocol, remoteGroupID optional[string]
	portMin, portMax                   optional[int32]
}

type optional[T comparable] struct {
	value   T
	present bool
}

// take returns what *p points to, and sets *p to nil.
func take[T comparable](p **T) (o optional[T]) {
	if *p != nil {
		o, *p = optional[T]{**p, true}, nil
	}
	return o
}

func valueOfRule(r model.SecurityGroupRule) ruleValue {
	v := ruleValue{
		etherType: take(&r.EtherType), protocol: take(&r.Protocol), remoteGroupID: take(&r.RemoteGroupID),
		portMin: take(&r.PortRangeMin), portMax: take(&r.PortRangeMax),
	}
	v.plain = r
	return v
}

// nobody keeps a rule with peer closed in the copy of a client that drops unknown fields.
var nobody = [len(model.Families)]string{model.IPv4: "0.0.0.0/32", model.IPv6: "::/128"}

// SecurityGroupOf returns a security group as clients see it.
func SecurityGroupOf(g *model.SecurityGroup) *SecurityGroup {
	out := &SecurityGroup{ID: &g.ID, Name: &g.Name, Description: g.Description, Log: textOrNil(string(g.Log))}
	if g.Audit {
		out.Audit = new(true)
	}
	for _, r := range g.Rules {
		x := SecurityGroupRule{
			ID:              &r.ID,
			SecurityGroupID: &r.SecurityGroupID,
			Direction:       &r.Direction,
			EtherType:       r.EtherType,
			PortMax:         r.PortRangeMax,
			PortMin:         r.PortRangeMin,
			Protocol:        r.Protocol,
			RemoteGroupID:   r.RemoteGroupID,
		}
		if r.RemoteIPPrefix.IsValid() {
			x.RemoteIPPrefix = new(r.RemoteIPPrefix.String())
		}
		if r.Cluster {
			x.Cluster = new(true)
		}
		if !r.Peer.IsZero() {
			x.Peer, x.RemoteIPPrefix = new(r.Peer.String()), new(nobody[r.Family()])
		}
		out.Rules = append(out.Rules, x)
	}
	return out
}
