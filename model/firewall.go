package model

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// FirewallPolicy is the administrator's set of rules with one action. It decides before all security groups.
type FirewallPolicy struct {
	Meta
	Written
	Name        string `json:"name"`
	Description string `json:"description,omitempty" rules:"-"`
	// Priority is from 0 to MaxFirewallPriority. The lowest decides. In a tie Deny goes first, then Pass.
	Priority int32          `json:"priority"`
	Action   FirewallAction `json:"action"`
	// Networks and Ports each add to the selected ports. If both are empty, all ports are selected.
	Networks []string `json:"networks,omitempty"`
	Ports    []MAC    `json:"ports,omitempty"`
	// NamedByPorts selects only the ports that have the policy in FirewallPolicies. Policies from Kubernetes set it.
	NamedByPorts bool `json:"namedByPorts,omitempty"`
	// Selectors is the JSON of the selectors in Kubernetes. They keep selecting new VMs after an invalid edit.
	Selectors string         `json:"selectors,omitempty" rules:"-"`
	Rules     []FirewallRule `json:"rules,omitempty"`
	Log       LogMode        `json:"log,omitempty"`
	// FromCIDRs says that the object in Kubernetes has a rule with cidrs. Its status then records the rules in a shorter form.
	FromCIDRs bool `json:"cidrs,omitempty" rules:"-"`
}

// FirewallAction is what a policy does with the connections that it matches.
type FirewallAction string

// The actions of policies.
const (
	FirewallAllow FirewallAction = "Allow"
	FirewallDeny  FirewallAction = "Deny"
	// FirewallPass skips the later policies, and leaves the decision to the port's security groups.
	FirewallPass FirewallAction = "Pass"
)

// MaxFirewallPriority is the priority that decides last.
const MaxFirewallPriority = 999

// ErrFirewallOff refuses a policy that no switch would enforce.
var ErrFirewallOff = errors.New("firewall policies need security groups, but the servers run with --security-groups=false")

// Kind implements Object.
func (*FirewallPolicy) Kind() Kind { return KindFirewallPolicy }

// Key implements Object.
func (p *FirewallPolicy) Key() string { return p.Name }

// Denies reports whether the policy drops what it matches. An unknown action does.
func (p *FirewallPolicy) Denies() bool {
	return p.Action != FirewallAllow && p.Action != FirewallPass
}

// Rank combines priority and action into a number from 0 to 2*MaxFirewallPriority+1. The lowest decides.
// Pass has the rank of Allow, and goes first within it.
func (p *FirewallPolicy) Rank() int {
	if p.Denies() {
		return 2 * int(p.Priority)
	}
	return 2*int(p.Priority) + 1
}

// Compare orders policies as they decide, and those of one priority and action by name.
func (p *FirewallPolicy) Compare(other *FirewallPolicy) int {
	order := []FirewallAction{FirewallDeny, FirewallPass, FirewallAllow}
	return cmp.Or(
		cmp.Compare(p.Priority, other.Priority),
		cmp.Compare(slices.Index(order, p.Action), slices.Index(order, other.Action)),
		cmp.Compare(p.Name, other.Name))
}

// SelectsAll reports whether the policy applies to every port.
func (p *FirewallPolicy) SelectsAll() bool {
	return !p.NamedByPorts && len(p.Networks) == 0 && len(p.Ports) == 0
}

// Selects reports whether the policy applies to a port.
func (p *FirewallPolicy) Selects(port *Port) bool {
	return p.SelectsAll() || slices.Contains(p.Networks, port.NetworkID) || slices.Contains(p.Ports, port.MAC) ||
		slices.Contains(port.FirewallPolicies, p.Name)
}

// Validate implements Validator.
func (p *FirewallPolicy) Validate(f *Faults) {
	if strings.TrimSpace(p.Name) == "" {
		f.Add("name is empty: give it a value")
	}
	if p.Priority < 0 || p.Priority > MaxFirewallPriority {
		f.Add("priority %d is not from 0 to %d", p.Priority, MaxFirewallPriority)
	}
	if p.Denies() && p.Action != FirewallDeny {
		f.Add("action %q is not one of Allow, Deny, Pass", Shown(string(p.Action)))
	}
	p.Log.validate(f)
	p.validateSelection(f)
	if len(p.Rules) == 0 {
		f.Add("rules is empty, so the policy would match nothing: a rule with only a direction matches all traffic of that direction")
	}
	for i := 0; i < len(p.Rules) && !f.Full(); i++ {
		p.Rules[i].Validate(f, fmt.Sprintf("rules[%d]", i))
	}
}

func (p *FirewallPolicy) validateSelection(f *Faults) {
	if p.NamedByPorts && len(p.Networks)+len(p.Ports) > 0 {
		f.Add("namedByPorts excludes networks and ports")
	}
	if i := slices.IndexFunc(p.Networks, func(id string) bool { return strings.TrimSpace(id) == "" }); i >= 0 {
		f.Add("networks[%d] is empty: write the id of a network", i)
	}
	if i := slices.IndexFunc(p.Ports, MAC.IsMulticast); i >= 0 {
		f.Add("ports[%d] %s is a multicast address, which no port has", i, p.Ports[i])
	}
}
