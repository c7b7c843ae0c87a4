package changes

import (
	"fmt"
	"net/netip"
	"slices"

	"kvnet/model"
)

// This file has the firewall policies, their changes, and their part of the oracle. Log and audit change no flow's fate.

type action string

const (
	undecided action = ""
	allow     action = "Allow"
	deny      action = "Deny"
	pass      action = "Pass"
	// unsure is the verdict of a rule with a prefix about a peer that the oracle does not know.
	unsure action = "unsure"
)

const mostPolicies = 6

var (
	priorities  = []int{1, 500, 999} // 0 is for the guests of plain networks
	logSettings = []string{"", "Denied", "All"}
)

type policy struct {
	name     string
	priority int
	action   action
	network  *network // nil, and no VM: it selects all ports
	vm       *vm
	rules    []policyRule
	log      string
}

// policyRule matches everything where it has zero values.
type policyRule struct {
	direction      string
	etherType      string
	protocol       string
	port           uint16 // it has the next one too
	prefix, except netip.Prefix
}

// connection is a flow as the firewall of one VM sees it.
type connection struct {
	traffic
	peer netip.Addr // invalid: unknown
	port uint16
}

func (x *policy) selects(v *vm) bool {
	return x.network == nil && x.vm == nil || x.network == v.network || x.vm == v
}

func (r policyRule) mayMatch(c connection) bool {
	switch {
	case r.direction != c.direction,
		r.etherType != "" && r.etherType != familyName(c.family),
		r.protocol != "" && r.protocol != c.protocol,
		r.port != 0 && c.port != r.port && c.port != r.port+1:
		return false
	case !r.prefix.IsValid():
		return true
	case !c.peer.IsValid():
		return c.family.Has(r.prefix.Addr())
	}
	return r.prefix.Contains(c.peer) && !r.except.Contains(c.peer)
}

// verdict returns what a VM's policies do with a connection, and the names of those that decide so.
func (s *site) verdict(v *vm, c connection) (result action, names []string) {
	var lowest int
	for _, x := range s.policies {
		i := slices.IndexFunc(x.rules, func(r policyRule) bool { return r.mayMatch(c) })
		switch {
		case i < 0 || !x.selects(v):
		case x.rules[i].prefix.IsValid() && !c.peer.IsValid():
			return unsure, nil
		case x.priority == lowest && x.action == result:
			names = append(names, x.name)
		case result == undecided, x.priority < lowest, x.priority == lowest && (x.action == deny || result == allow):
			lowest = x.priority
			result = x.action
			names = []string{x.name}
		}
	}
	return result, names
}

// passes reports whether a VM's policies and groups are sure to pass a connection. It notes in e what the policies do.
func (s *site) passes(v *vm, c connection, e *expectation) bool {
	byGroups := v.allows(c.traffic)
	result, names := s.verdict(v, c)
	switch {
	case result == undecided, result == pass:
		return byGroups
	case result == unsure:
		e.unknown = true
	case result == deny && e.arrives():
		e.deniedBy = append(e.deniedBy, names...)
	case result == allow && !byGroups:
		e.opened = true
	}
	return result == allow
}

// atSender has the address that the sender uses, which may be a VIP.
func (p *path) atSender(e expectation) connection {
	return connection{traffic{"egress", p.family, p.protocol}, e.to.Addr(), e.to.Port()}
}

func (p *path) atReceiver(e expectation) connection {
	return connection{traffic{"ingress", p.family, p.protocol}, e.source, e.port}
}

func (r policyRule) body() object {
	body := object{"id": r.direction, "direction": r.direction}
	if r.etherType != "" {
		body["etherType"] = r.etherType
	}
	if r.protocol != "" {
		body["protocol"] = r.protocol
	}
	if r.port != 0 {
		body["portRangeMin"] = r.port
		body["portRangeMax"] = r.port + 1
	}
	if r.prefix.IsValid() {
		body["remoteIpPrefix"] = r.prefix
	}
	if r.except.IsValid() {
		body["except"] = []netip.Prefix{r.except}
	}
	return body
}

func (x *policy) body() object {
	var rules []object
	for _, r := range x.rules {
		rules = append(rules, r.body())
	}
	body := object{"name": x.name, "priority": x.priority, "action": x.action, "rules": rules}
	if x.network != nil {
		body["networks"] = []string{x.network.ID}
	}
	if x.vm != nil {
		body["ports"] = []string{x.vm.mac.String()}
	}
	if x.log != "" {
		body["log"] = x.log
	}
	return body
}

// addFirstPolicies gives even a short run a Deny that closes paths, and an Allow that opens some.
func (s *site) addFirstPolicies(t *tenant) {
	t.neighbour.hasGroup = false
	s.addPolicy(&policy{priority: 500, action: allow, vm: t.neighbour, rules: []policyRule{{direction: "egress"}}, log: "All"})
	s.addPolicy(&policy{priority: 500, action: deny, network: t.back, rules: []policyRule{{direction: "egress", protocol: model.ProtocolUDP, port: directPort}}})
}

// addPolicy replaces the oldest policy if there are too many.
func (s *site) addPolicy(x *policy) string {
	s.policiesMade++
	x.name = fmt.Sprintf("policy-%04d", s.policiesMade)
	s.policies = append(s.policies, x)
	s.policies = s.policies[max(0, len(s.policies)-mostPolicies):]
	return s.describePolicies()
}

func (s *site) describePolicies() string {
	text := "the policies are:"
	for _, x := range s.policies {
		text += fmt.Sprint("\n\t", x.body())
	}
	return text
}

// aim gives a policy a selector and a rule for one end of a tenant's path. It reports false if that path leads nowhere.
func (s *site) aim(x *policy, t *tenant) bool {
	p := pick(s, slices.DeleteFunc(slices.Clone(s.paths), func(p *path) bool { return p.tenant != t }))
	e := p.to.expect(p)
	if !e.arrives() || !e.to.IsValid() {
		return false
	}
	v, c := p.from, p.atSender(e)
	if v == nil || !e.internet && s.random.IntN(2) == 0 {
		v = pick(s, e.receivers)
		c = p.atReceiver(e)
	}
	selector := pick(s, []policy{{}, {network: v.network}, {vm: v}, {vm: v}})
	x.network = selector.network
	x.vm = selector.vm
	x.rules = []policyRule{s.drawRule(c)}
	if x.vm != nil && !slices.Contains(t.servers, v) && s.rarely() { // the oracle does not follow health checks through policies
		x.rules = []policyRule{{direction: "ingress"}, {direction: "egress"}}
	}
	return true
}

func (s *site) drawRule(c connection) policyRule {
	r := policyRule{direction: c.direction, protocol: c.protocol, port: c.port &^ 1} // an old flow may have the other target port
	host := netip.PrefixFrom(c.peer, c.peer.BitLen())
	switch n := s.random.IntN(5); {
	case n == 0:
		r.etherType = familyName(c.family)
	case n == 1:
		r.prefix = host
	case n < 4:
		r.prefix = netip.PrefixFrom(c.peer, 0).Masked()
		r.except = pick(s, []netip.Prefix{host, netip.PrefixFrom(c.peer.Next(), host.Bits())})
	}
	return r
}

func (s *site) createPolicy(t *tenant) string {
	x := &policy{priority: pick(s, priorities), action: pick(s, []action{deny, deny, allow, pass}), log: pick(s, logSettings)}
	if !s.aim(x, t) {
		return ""
	}
	return s.addPolicy(x)
}

// ofPolicy makes a kind of change from one that needs a policy.
func ofPolicy(change func(*site, *tenant, *policy)) func(*site, *tenant) string {
	return func(s *site, t *tenant) string {
		if len(s.policies) == 0 {
			return ""
		}
		change(s, t, pick(s, s.policies))
		for _, t := range s.tenants {
			s.touched[t] = true
		}
		return s.describePolicies()
	}
}

// opposePolicy adds a policy with another action, before, beside or after one.
func (s *site) opposePolicy(t *tenant, x *policy) {
	other := *x
	other.priority = pick(s, []int{x.priority, pickOther(s, priorities, x.priority)})
	s.changeAction(t, &other)
	s.addPolicy(&other)
}

func (s *site) changeAction(_ *tenant, x *policy) {
	x.action = pickOther(s, []action{allow, deny, pass}, x.action)
}

func (s *site) changePriority(_ *tenant, x *policy) {
	x.priority = pickOther(s, priorities, x.priority)
}

func (s *site) changePolicyRules(t *tenant, x *policy) {
	const attempts = 10
	for range attempts {
		if s.aim(x, t) {
			return
		}
	}
}

func (s *site) changePolicyLog(_ *tenant, x *policy) { x.log = pickOther(s, logSettings, x.log) }

func (s *site) deletePolicy(_ *tenant, x *policy) { s.policies = without(s.policies, []*policy{x}) }

func (s *site) changeGroupLog(t *tenant) string {
	t.log = pickOther(s, logSettings, t.log)
	return fmt.Sprintf("the restricted group of %s has the log %q", t.name, t.log)
}

func (s *site) changeAudit(t *tenant) string {
	t.audit = !t.audit
	return fmt.Sprintf("the restricted group of %s has audit: %t", t.name, t.audit)
}

func (s *site) changeHasGroup(t *tenant) string {
	return s.flip(&t.neighbour.hasGroup, t.neighbour.name+" has a group")
}

// countDecision records a new flow that has met its expectation.
func (s *site) countDecision(e expectation) {
	if e.deniedBy != nil {
		s.denied++
	} else if e.opened && e.arrives() {
		s.opened++
	}
}

func (s *site) requireDecisions() {
	const least = 10
	s.t.Logf("a Deny stopped %d new flows, and %d passed only by an Allow", s.denied, s.opened)
	if min(s.denied, s.opened) < least {
		s.t.Errorf("want at least %d of each", least)
	}
}
