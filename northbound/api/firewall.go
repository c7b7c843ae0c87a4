package api

import (
	"net/netip"

	"kvnet/model"
)

// FirewallPolicy is the administrator's set of rules with one action. It decides before all security groups.
type FirewallPolicy struct {
	// The unique name of the policy.
	Name *string `json:"name" validate:"required,key" example:"no-smtp" minLength:"1" maxLength:"4096"`
	// Free text for your own use.
	Description *string `json:"description,omitempty" example:"mail goes through the relay" wide:"DESCRIPTION"`
	// From 0 to 999. Of the policies that match a connection, the one with the lowest number decides. In a tie Deny goes first, then Pass.
	Priority *int32 `json:"priority" read:"exact" validate:"required" example:"100" minimum:"0" maximum:"999"`
	// What happens to matching connections. Allow and Deny overrule the security groups. Pass skips the later policies, and lets the groups decide.
	Action *string `json:"action" validate:"required,oneof=Allow Deny Pass" example:"Deny"`
	// The ids of the networks whose ports are selected. Without networks and ports, all ports are.
	Networks []string `json:"networks,omitempty" example:"net-1" restricts:"true"`
	// The MACs of the ports that are selected in addition to those of networks.
	Ports []string `json:"ports,omitempty" read:"exact" validate:"dive,mac48" example:"02:00:00:00:00:11" format:"mac" restricts:"true"`
	// Set in a policy from Kubernetes: it selects only the ports that its selectors match there.
	NamedByPorts *bool `json:"namedByPorts,omitempty" read:"exact" example:"false" restricts:"true"`
	// Those selectors in words. Read-only.
	Selects *string `json:"selects,omitempty" read:"-" readonly:"true" example:"all VMs in all namespaces"`
	// The connections that the policy matches. Up to 10,000 rules can have a remoteIpPrefix without except.
	Rules []FirewallRule `json:"rules" validate:"required,dive" teams:"ingress egress"`
	// Which connections of the selected ports are logged. If absent, the policy turns no logging on.
	Log *string `json:"log,omitempty" validate:"omitempty,oneof=Denied All" example:"Denied" wide:"LOG"`
} // @name FirewallPolicy

// FirewallRule matches connections of one direction.
type FirewallRule struct {
	// An optional name for the rule.
	ID *string `json:"id,omitempty" example:"smtp"`
	// ingress for connections to the VM, or egress for those that it opens.
	Direction *string `json:"direction" validate:"required" example:"egress"`
	// IPv4 or IPv6. If absent, the family of remoteIpPrefix, or else both.
	EtherType *string `json:"etherType,omitempty" example:"IPv4" restricts:"true" teams:"ipFamilies"`
	// TCP, UDP, SCTP, ICMP, ANY or an IP protocol number. If absent, all match.
	Protocol *string `json:"protocol,omitempty" example:"TCP" restricts:"true"`
	// The first destination port, or the only one without portRangeMax; for ICMP, the type. If absent, all match.
	PortMin *int32 `json:"portRangeMin,omitempty" read:"exact" example:"25" minimum:"0" maximum:"65535" restricts:"true" teams:"port"`
	// The last destination port; for ICMP, the code.
	PortMax *int32 `json:"portRangeMax,omitempty" read:"exact" example:"25" minimum:"0" maximum:"65535" restricts:"true" teams:"endPort"`
	// The peers: the sources of an ingress rule, or the destinations of an egress rule. If absent, all match.
	RemoteIPPrefix *string `json:"remoteIpPrefix,omitempty" validate:"omitempty,network" example:"198.51.100.0/24" format:"cidr" restricts:"true" teams:"cidr cidrs"`
	// The peers that the rule does not match. Later policies, and then the security groups, decide about them.
	Except []string `json:"except,omitempty" validate:"dive,network" example:"198.51.100.0/28" format:"cidr" restricts:"true"`
	// In a policy from Kubernetes: the peers that the rule chooses by label, in words. A request with this field is refused.
	Peer *string `json:"peer,omitempty" read:"-" readonly:"true" example:"namespaces with env=prod" restricts:"true"`
} // @name FirewallRule

func (*FirewallPolicy) failsClosed() {}
func (*FirewallRule) failsClosed()   {}

// Entity implements Body.
func (*FirewallPolicy) Entity() string { return "FirewallPolicy" }

// Key implements Object.
func (p *FirewallPolicy) Key() string { return *p.Name }

// Check implements Body.
func (p *FirewallPolicy) Check(f *model.Faults) {
	policy := p.convert()
	policy.Validate(f)
	if text := p.emptySelection(); text != "" && !policy.Denies() {
		f.Add("%s", text)
	}
}

func (p *FirewallPolicy) warn(w *warnings) {
	if text := p.emptySelection(); text != "" {
		w.add("%s", text)
	}
}

// emptySelection returns a sentence if an empty list selects all ports, since its author may have meant none.
func (p *FirewallPolicy) emptySelection() string {
	const selectsAll = " is empty, which selects all ports: leave the field out if you mean that"
	switch {
	case !p.convert().SelectsAll():
	case p.Ports != nil:
		return "ports" + selectsAll
	case p.Networks != nil:
		return "networks" + selectsAll
	}
	return ""
}

// Apply implements Object.
func (p *FirewallPolicy) Apply(model.Object) model.Object {
	out := p.convert()
	out.Networks = unique(out.Networks)
	out.Ports = unique(out.Ports)
	return out
}

// convert keeps the positions in lists and the host bits of prefixes, for Validate.
func (p *FirewallPolicy) convert() *model.FirewallPolicy {
	out := &model.FirewallPolicy{
		Name:         *p.Name,
		Description:  text(p.Description),
		Priority:     *p.Priority,
		Action:       model.FirewallAction(*p.Action),
		Networks:     p.Networks,
		NamedByPorts: p.NamedByPorts != nil && *p.NamedByPorts,
		Log:          model.LogMode(text(p.Log)),
	}
	for i := range p.Ports {
		out.Ports = append(out.Ports, mac(&p.Ports[i]))
	}
	for _, r := range p.Rules {
		rule := model.FirewallRule{
			ID:           text(r.ID),
			Direction:    *r.Direction,
			EtherType:    text(r.EtherType),
			Protocol:     text(r.Protocol),
			PortRangeMin: r.PortMin,
			PortRangeMax: r.PortMax,
		}
		rule.RemoteIPPrefix, _ = netip.ParsePrefix(text(r.RemoteIPPrefix))
		for _, written := range r.Except {
			except, _ := netip.ParsePrefix(written)
			rule.Except = append(rule.Except, except)
		}
		out.Rules = append(out.Rules, rule)
	}
	return out
}

// FirewallPolicyOf returns a firewall policy as clients see it.
func FirewallPolicyOf(p *model.FirewallPolicy) *FirewallPolicy {
	out := &FirewallPolicy{
		Name:        &p.Name,
		Description: textOrNil(p.Description),
		Priority:    &p.Priority,
		Action:      new(string(p.Action)),
		Networks:    p.Networks,
		Rules:       []FirewallRule{},
		Log:         textOrNil(string(p.Log)),
	}
	if p.NamedByPorts {
		out.NamedByPorts = new(true)
		out.Selects = textOrNil(selectorsText(p.Selectors))
	}
	for _, port := range p.Ports {
		out.Ports = append(out.Ports, port.String())
	}
	for _, r := range p.Rules {
		rule := FirewallRule{
			ID:        textOrNil(r.ID),
			Direction: &r.Direction,
			EtherType: textOrNil(r.EtherType),
			Protocol:  textOrNil(r.Protocol),
			PortMin:   r.PortRangeMin,
			PortMax:   r.PortRangeMax,
			Peer:      textOrNil(r.Peer.String()),
		}
		if r.RemoteIPPrefix.IsValid() {
			rule.RemoteIPPrefix = new(r.RemoteIPPrefix.String())
		}
		for _, except := range r.Except {
			rule.Except = append(rule.Except, except.String())
		}
		out.Rules = append(out.Rules, rule)
	}
	return out
}
