package state

import (
	"iter"
	"slices"

	"kvnet/model"
)

// The keys of firewallPolicyBySelector, or their prefixes.
const (
	selectsAll     = "a"
	selectsNetwork = "n"
	selectsPort    = "p"
)

var (
	firewallPolicyBySelector = byNames("selector", func(p *model.FirewallPolicy) (keys []string) {
		if p.SelectsAll() {
			return one(selectsAll)
		}
		for _, id := range p.Networks {
			keys = append(keys, selectsNetwork+id)
		}
		for _, mac := range p.Ports {
			keys = append(keys, selectsPort+mac.String())
		}
		slices.Sort(keys)
		return slices.Compact(keys)
	})
	portByFirewallPolicy = byNames("firewall", func(p *model.Port) []string { return p.FirewallPolicies })
)

// FirewallPolicy returns a firewall policy by its name, or nil.
func (v View) FirewallPolicy(name string) *model.FirewallPolicy {
	return get(v, typed(v.t).firewallPolicies, name)
}

// FirewallPolicies iterates over all firewall policies by name.
func (v View) FirewallPolicies() iter.Seq[*model.FirewallPolicy] {
	return all(v, typed(v.t).firewallPolicies)
}

// FirewallPolicyNames returns the sorted names of the policies that select a port, including missing ones that the port
// names. It does not read the policies, so a change of their rules does not concern the caller.
func (v View) FirewallPolicyNames(p *model.Port) []string {
	found := slices.Clone(p.FirewallPolicies)
	for _, key := range [...]string{selectsAll, selectsNetwork + p.NetworkID, selectsPort + p.Key()} {
		found = slices.AppendSeq(found, names(v, typed(v.t).firewallPolicies, firewallPolicyBySelector, key))
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// FirewallPoliciesOf returns the policies of a port in the order in which they decide, and the names of those that it names
// but that do not exist. A port with a missing policy passes nothing.
func (v View) FirewallPoliciesOf(p *model.Port) (policies []*model.FirewallPolicy, missing []string) {
	for _, name := range v.FirewallPolicyNames(p) {
		if policy := v.FirewallPolicy(name); policy != nil {
			policies = append(policies, policy)
		} else {
			missing = append(missing, name)
		}
	}
	slices.SortFunc(policies, (*model.FirewallPolicy).Compare)
	return policies, missing
}

// PortsNamingFirewallPolicy iterates over the keys of the ports that have a name in their FirewallPolicies.
func (v View) PortsNamingFirewallPolicy(name string) iter.Seq[string] {
	return names(v, typed(v.t).ports, portByFirewallPolicy, name)
}

// PortsSelectedBy iterates over the ports that a policy selects, each once.
func (v View) PortsSelectedBy(policy *model.FirewallPolicy) iter.Seq[*model.Port] {
	if policy.SelectsAll() {
		return v.Ports()
	}
	return func(yield func(*model.Port) bool) {
		seen := map[model.MAC]bool{}
		visit := func(p *model.Port) bool {
			if p == nil || seen[p.MAC] {
				return true
			}
			seen[p.MAC] = true
			return yield(p)
		}
		for _, mac := range policy.Ports {
			if !visit(v.Port(mac)) {
				return
			}
		}
		for key := range v.PortsNamingFirewallPolicy(policy.Name) {
			if !visit(v.PortByKey(key)) {
				return
			}
		}
		for _, id := range policy.Networks {
			for p := range v.PortsByNetwork(id) {
				if !visit(p) {
					return
				}
			}
		}
	}
}

// AdmitFirewallPolicies returns model.ErrFirewallOff or a *model.LimitError if the store would refuse a write of policies
// that adds so many.
func (v View) AdmitFirewallPolicies(added int) error {
	if p := v.Policy(); p != nil && !p.Enforced() {
		return model.ErrFirewallOff
	}
	if n := len(v.Keys(model.KindFirewallPolicy)) + added; added > 0 && n > model.MaxFirewallPolicies {
		return &model.LimitError{Field: "firewall-policies", Unit: "entries", Count: n, Limit: model.MaxFirewallPolicies}
	}
	return nil
}

// AdmitFirewallPrefixes returns a *model.LimitError if the policies together have no room for so many more prefixes.
func (v View) AdmitFirewallPrefixes(added int) error {
	if added <= 0 {
		return nil
	}
	n := added
	for p := range v.FirewallPolicies() {
		n += p.Prefixes()
	}
	if n > model.MaxClusterFirewallPrefixes {
		return &model.LimitError{Field: "firewall-policies", Unit: "prefixes in all", Count: n, Limit: model.MaxClusterFirewallPrefixes}
	}
	return nil
}

const logsKey = "logs"

var securityGroupByLog = byNames("log", func(g *model.SecurityGroup) []string {
	if g.Log == model.LogNone && !g.Audit {
		return nil
	}
	return one(logsKey)
})

// AnySecurityGroupLogs reports whether a security group has Log or Audit.
func (v View) AnySecurityGroupLogs() bool {
	for range names(v, typed(v.t).securityGroups, securityGroupByLog, logsKey) {
		return true
	}
	return false
}

const unlabelledKey = "unlabelled"

// AnyPortLacksLabels reports whether a port from Kubernetes has yet to get its labels, as after an upgrade.
func (v View) AnyPortLacksLabels() bool {
	for range names(v, typed(v.t).ports, portByUnlabelled, unlabelledKey) {
		return true
	}
	return false
}
