package isolation

import (
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"kvnet/northbound/api"
)

const (
	// policyPairs is the number of Denies, each of which has an Allow for the same ports.
	policyPairs = 10
	// leastDecided frames of each family must depend on each aspect of policies.
	leastDecided = 3
	traces       = 10
)

var logSettings = []string{"", "Denied", "All"}

func (t *topology) drawLogging(d dice) {
	for _, g := range t.groups {
		g.log = pick(d, logSettings)
		g.audit = d.oneIn(3)
	}
}

// drawPolicies leaves priority 0 to the markers.
func (t *topology) drawPolicies(d dice) {
	for i := range policyPairs {
		x := policy{priority: pick(d, []int{2, 3, 500, 998})}
		if i%3 != 0 {
			for _, n := range d.Perm(len(t.networks))[:2] {
				x.networks = append(x.networks, t.networks[n].id)
			}
		}
		if i%3 != 1 && i > 0 {
			for _, p := range d.Perm(len(t.ports))[:6] {
				x.ports = append(x.ports, t.ports[p].mac.String())
			}
		}
		direction := pick(d, []string{ingress, ingress, egress})
		for _, x.action = range []action{deny, allow} {
			x.name = fmt.Sprintf("policy-%02d-%02d", d.IntN(100), len(t.policies)) // neither name nor age decides
			x.log = pick(d, logSettings)
			x.rules = drawPolicyRules(d, direction)
			if x.selectsAll() { // it must leave something to the others
				hosts := drawHosts(d)
				x.rules = inBothFamilies(policyRule{
					direction: direction, protocol: "udp", low: udpPorts[1], high: udpPorts[1],
					prefix: netip.PrefixFrom(hosts.Addr(), 24).Masked(), except: []netip.Prefix{hosts},
				})
			} else if more := drawPolicyRules(d, pick(d, []string{ingress, egress})); more[0].except == nil {
				x.rules = append(x.rules, more...)
			}
			t.policies = append(t.policies, x)
			x.priority += []int{1, 0, -1, 0, -1}[i%5]
		}
	}
	// Few drawn exceptions decide anything, so two dual-stack networks have one for their own prefix.
	strangers := policyRule{direction: ingress, prefix: netip.MustParsePrefix("10.0.0.0/8"), except: []netip.Prefix{tenantCIDR(0)}}
	t.policies = append(t.policies, policy{name: "policy-strangers", priority: 1, action: deny, networks: []string{"red1", "blue1"}, rules: inBothFamilies(strangers)})
	groupless := policy{name: "policy-groupless", priority: 500, action: allow, rules: []policyRule{{direction: ingress}, {direction: egress}}}
	for _, p := range where(t.ports, func(p *port) bool { return p.groups == nil }) {
		groupless.ports = append(groupless.ports, p.mac.String())
	}
	if !groupless.selectsAll() {
		t.policies = append(t.policies, groupless)
	}
	t.drawPasses(d)
	d.Shuffle(len(t.policies), func(i, j int) { t.policies[i], t.policies[j] = t.policies[j], t.policies[i] })
}

// drawPasses puts a Pass for one UDP port before or beside some policies.
func (t *topology) drawPasses(d dice) {
	for i, x := range t.policies[:2*policyPairs] {
		if i%3 == 2 {
			x.name += "-pass"
			x.action = pass
			x.priority = max(1, x.priority-d.IntN(2))
			x.rules = []policyRule{{direction: x.rules[0].direction, protocol: "udp", low: udpPorts[0], high: udpPorts[0]}}
			t.policies = append(t.policies, x)
		}
	}
	// A quarantine would move a virtual MAC, which the oracle does not follow. No frame is TCP.
	pairs := policy{name: "policy-pairs", action: pass, rules: []policyRule{{direction: egress, protocol: "tcp"}}}
	for _, p := range t.ports {
		if slices.ContainsFunc(t.portsOf(p.network), func(o *port) bool { return o.standby != nil && slices.Contains(p.macs(), o.standby[0]) }) {
			pairs.ports = append(pairs.ports, p.mac.String())
		}
	}
	if !pairs.selectsAll() {
		t.policies = append(t.policies, pairs)
	}
}

// drawHosts returns a prefix with a few VMs of each tenant.
func drawHosts(d dice) netip.Prefix {
	n := network{cidr: tenantCIDR(d.IntN(2))}
	return netip.PrefixFrom(n.address(firstVMHost+d.IntN(vmHosts)), 30+d.IntN(3)).Masked()
}

// drawPolicyRules draws no prefix that tells a floating IP from a SNAT address.
func drawPolicyRules(d dice, direction string) []policyRule {
	first, second := udpPorts[0], udpPorts[1]
	r := pick(d, []policyRule{
		{}, {}, {}, {protocol: "udp"}, {protocol: "tcp", low: first, high: second}, {protocol: "udp", low: first, high: first},
		{protocol: "udp", low: first + 1, high: second}, {protocol: "udp", low: first, high: second - 1},
	})
	r.direction = direction
	n := network{cidr: tenantCIDR(d.IntN(2))}
	vip := netip.PrefixFrom(n.address(vipHost), 32)
	switch d.IntN(8) {
	case 0:
		r.etherType = pick(d, []string{"IPv4", "IPv6"})
	case 1:
		r.prefix = pick(d, []netip.Prefix{n.cidr, vip, behindVM, drawHosts(d)})
		return inBothFamilies(r)
	case 2, 3, 4: // a range of ports, single hosts or a second such rule would exceed the limits of a policy
		r.high = r.low
		r.prefix = netip.PrefixFrom(n.cidr.Addr(), pick(d, []int{0, 8, 8, 8})).Masked()
		r.except = []netip.Prefix{n.cidr, pick(d, []netip.Prefix{tenantCIDR(2), behindVM})}
		return inBothFamilies(r)
	}
	return []policyRule{r}
}

// inBothFamilies returns a rule with an IPv4 prefix, and its counterpart.
func inBothFamilies(r policyRule) []policyRule {
	r6 := r
	r6.prefix = prefix6(r.prefix)
	r6.except = prefixes6(r.except)
	if r.prefix.Bits() == 0 {
		r6.prefix = netip.PrefixFrom(netip.IPv6Unspecified(), 0)
	}
	return []policyRule{r, r6}
}

func (r policyRule) body() object {
	body := object{"direction": r.direction}
	if r.etherType != "" {
		body["etherType"] = r.etherType
	}
	if r.protocol != "" {
		body["protocol"] = r.protocol
	}
	if r.low != 0 {
		body["portRangeMin"] = r.low
		body["portRangeMax"] = r.high
	}
	if r.prefix.IsValid() {
		body["remoteIpPrefix"] = r.prefix
	}
	if r.except != nil {
		body["except"] = r.except
	}
	if r.peer != nil { // only for a failure's message
		body["peer"] = r.peer.stored().String()
	}
	return body
}

func (x policy) body() object {
	var rules []object
	for _, r := range x.rules {
		rules = append(rules, r.body())
	}
	body := object{"name": x.name, "priority": x.priority, "action": x.action, "rules": rules}
	if x.networks != nil {
		body["networks"] = x.networks
	}
	if x.ports != nil {
		body["ports"] = x.ports
	}
	if x.log != "" {
		body["log"] = x.log
	}
	return body
}

func (w *world) createPolicies(policies ...policy) {
	for _, x := range policies {
		w.create("firewall-policy", x.body())
	}
}

// enforcePolicies returns when the policies are in force. The youngest exempts the markers, and lets a further one arrive.
func (w *world) enforcePolicies(drawn *topology) {
	exempt := policy{name: "markers", action: allow, rules: []policyRule{{direction: ingress}, {direction: egress}}}
	for _, n := range w.topology.networks[len(drawn.networks):] {
		exempt.networks = append(exempt.networks, n.id)
	}
	w.createPolicies(drawn.policies...)
	w.createPolicies(exempt)
	for _, p := range where(w.topology.ports[len(drawn.ports):], func(p *port) bool { return p.groups == nil }) {
		w.markers = append(w.markers, marker{w.topology.datagram(w.topology.portsOf(p.network)[0], p, udpPorts[0]), []string{p.name}})
	}
	w.waitUntilInForce()
}

// datagram returns an honest frame to a neighbour.
func (t *topology) datagram(from, to *port, udpPort uint16) frame {
	return frame{vm: from, src: from.mac, dst: to.mac, etherType: t.typeIP(), srcIP: from.ip, dstIP: to.ip, udpPort: udpPort}
}

// aspects are classes of frames. Each has an edit of all policies, and contains the frames whose fate that would change.
var aspects = map[string]func(*policy){
	"policy: a Deny":        dropIf(func(x *policy) bool { return x.action == deny }),
	"policy: an Allow":      dropIf(func(x *policy) bool { return x.action == allow }),
	"policy: a Pass":        dropIf(func(x *policy) bool { return x.action == pass }),
	"policy: for all ports": dropIf((*policy).selectsAll),
	"policy: for networks":  dropIf(func(x *policy) bool { return x.networks != nil && x.ports == nil }),
	"policy: for ports":     dropIf(func(x *policy) bool { return x.networks == nil && x.ports != nil }),
	"policy: a priority":    func(x *policy) { x.priority = -x.priority },
	"policy: a tie": func(x *policy) {
		x.priority *= 2
		if x.action == deny {
			x.priority++
		}
	},
	"policy: except": func(x *policy) {
		x.rules = slices.Clone(x.rules)
		for i := range x.rules {
			x.rules[i].except = nil
		}
	},
}

func dropIf(condition func(*policy) bool) func(*policy) {
	return func(x *policy) {
		if condition(x) {
			x.rules = nil
		}
	}
}

// dependsOn reports whether a frame would have another fate than the expected one after an edit of all policies.
func (d *draft) dependsOn(edit func(*policy), expected []string) bool {
	other := *d.topology
	other.policies = slices.Clone(other.policies)
	for i := range other.policies {
		edit(&other.policies[i])
	}
	return !slices.Equal(other.expect(d.frame), expected)
}

func (d *draft) policyClasses(expected []string) (classes []string) {
	if d.policies == nil || d.envs != nil || d.wrapping.isFragment() || !d.opensConnection() {
		return nil
	}
	for class, edit := range aspects {
		if d.dependsOn(edit, expected) {
			classes = append(classes, class)
		}
	}
	return classes
}

// drawForPolicies prefers frames that a policy matches, because most frames end before they meet one.
func drawForPolicies(d dice, t *topology) *draft {
	invert := func(x *policy) { x.action = map[action]action{allow: deny, deny: allow, pass: pass}[x.action] }
	edits := []func(*policy){invert, aspects["policy: a Deny"], aspects["policy: except"], aspects["policy: a Pass"]}
	for {
		f := drawFrame(d, t)
		expected := t.expect(f.frame)
		if d.oneIn(8) || slices.ContainsFunc(edits, func(edit func(*policy)) bool { return f.dependsOn(edit, expected) }) {
			return f
		}
	}
}

func (t tally) policyGaps() (gaps []string) {
	for class := range aspects {
		if n := t[class].delivered + t[class].dropped; n < leastDecided {
			gaps = append(gaps, fmt.Sprintf("%q decided only %d frames", class, n))
		}
	}
	return gaps
}

// checkTraces sends datagrams that policies decide between neighbours. A trace must agree with each, and name the policy.
func (w *world) checkTraces(d dice, t *topology) {
	owners := where(t.ports, func(p *port) bool { return t.owner(p.network, p.ip) == p && !p.network.lacksFamily() })
	var comparisons []func()
	for _, i := range d.Perm(len(owners)) {
		from := owners[i]
		to := pick(d, where(owners, func(p *port) bool { return p.network == from.network && p != from }))
		f := t.datagram(from, to, pick(d, udpPorts))
		_, deciding := t.verdict(from, egress, f, to.ip)
		if _, names := t.verdict(to, ingress, f, from.ip); names != nil && t.admits(from, egress, f, to.ip) {
			deciding = names
		}
		if deciding != nil && len(comparisons) < traces {
			id := w.send(f)
			comparisons = append(comparisons, func() { w.compareTrace(f, slices.Contains(w.wire.places(id), to.name), deciding) })
		}
	}
	w.drain()
	for _, compare := range comparisons {
		compare()
	}
	if len(comparisons) == 0 {
		w.t.Error("no policy decides between neighbours")
	}
}

func (w *world) compareTrace(f frame, arrived bool, deciding []string) {
	query := url.Values{"from": {f.vm.name}, "to": {f.dstIP.String()}, "udp": {fmt.Sprint(f.udpPort)}}
	var trace api.Trace
	w.must(w.Read(w.ctx, "/kvnet/v1/trace?"+query.Encode(), &trace))
	var text string
	for _, step := range trace.Request.Steps {
		text += step.Does + "\n"
	}
	text += trace.Request.End
	if trace.Request.Arrives != arrived || !slices.ContainsFunc(deciding, func(name string) bool { return strings.Contains(text, name) }) {
		w.t.Errorf("%s\narrived: %t, decided by one of %v, but the trace says:\n%s", f, arrived, deciding, text)
	}
}
