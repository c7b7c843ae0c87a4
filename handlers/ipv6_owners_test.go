package handlers_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// A function that runs in both views and names IPv4 writes a second rule for IPv4, and none for IPv6.
func TestNoOwnerOfIPv6HasARuleForIPv4(t *testing.T) {
	checked := map[string]bool{}
	check := func(fatalf func(string, ...any), db state.View) {
		for _, h := range all.Handlers() {
			desired.Compute(db, func(o flow.Owner, set flow.Set) {
				if !strings.HasSuffix(string(o), "/"+handlers.IPv6Owner) {
					return
				}
				for _, r := range set.Rules {
					checked[h.Name] = true
					if matchesIPv4(r.Match) || actsOnIPv4(r.Actions) {
						fatalf("%s has %s", o, r)
					}
				}
				for _, g := range set.Groups {
					if slices.ContainsFunc(g.Buckets, func(b flow.Bucket) bool { return actsOnIPv4(b.Actions) }) {
						fatalf("%s has %s", o, g)
					}
				}
			}, h)
		}
	}
	check(t.Fatalf, dualStackPageState(t))
	rapid.Check(t, func(t *rapid.T) { check(t.Fatalf, drawState(t)) })
	for _, name := range []string{"pipeline", "guard", "lb"} {
		if !checked[name] {
			t.Errorf("no state has IPv6 rules of handler %s", name)
		}
	}
}

// dualStackPageState is the example with IPv6 everywhere. Random states seldom have all that a load balancer needs.
func dualStackPageState(t *testing.T) state.View {
	l := guardedPageState(t)
	before := l.DB.Snapshot()
	for network := range before.Networks() {
		put(l, network, func(n *model.Network) {
			v4 := n.Prefix().Addr().As4()
			n.CIDR6 = netip.MustParsePrefix(fmt.Sprintf("2001:db8:%d:%d::/64", v4[1], v4[2]))
		})
	}
	for balancer := range before.LoadBalancers() {
		put(l, balancer, func(lb *model.LoadBalancer) {
			lb.VIP6 = model.DerivedVIP6
			lb.Rules = []model.LoadBalancerRule{pageRule("TCP", 80, 80), pageRule("UDP", 53, 53), {Protocol: "ICMP"}}
			lb.HealthCheck = &model.HealthCheck{Type: model.CheckPing}
			if lb.Name == "web" {
				lb.SessionAffinity = 60
			}
		})
	}
	return l.DB.Snapshot().View
}

func TestEchoAndCountingRulesForIPv6NameNothingOfIPv4(t *testing.T) {
	ip := netip.MustParseAddr("2001:db8::1")
	site := handlers.Site{MAC: model.MAC{2, 0, 0, 0, 0, 1}}
	rules := append(site.EchoRules(ip), handlers.CountUnrouted(model.IPv6, site.MAC))
	site.Combined = true
	for _, r := range append(rules, site.EchoRules(ip)...) {
		if r.Match.EthType != flow.EthTypeIPv6 || matchesIPv4(r.Match) || actsOnIPv4(r.Actions) {
			t.Errorf("%s is no rule for IPv6", r)
		}
	}
}

func matchesIPv4(m flow.Match) bool {
	return m.EthType == flow.EthTypeIPv4 || m.IPProto == flow.ProtoICMP || m.IPSrc.Addr().Is4() || m.IPDst.Addr().Is4()
}

// actsOnIPv4 reports whether an action has another form for IPv6.
func actsOnIPv4(actions []flow.Action) bool {
	isAddress := func(f flow.Field) bool { return f == flow.FieldIPSrc || f == flow.FieldIPDst }
	return slices.ContainsFunc(actions, func(action flow.Action) bool {
		switch a := action.(type) {
		case flow.SetIP:
			return isAddress(a.Field)
		case flow.Move:
			return isAddress(a.From) || isAddress(a.To)
		case flow.Load:
			return a.Field == flow.FieldICMPType
		case flow.Learn:
			return !a.IPv6
		case flow.Clone:
			return actsOnIPv4(a.Actions())
		}
		return false
	})
}
