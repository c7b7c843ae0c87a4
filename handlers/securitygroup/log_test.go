package securitygroup_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"kvnet/handlers"
	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/securitygroup"
	"kvnet/model"
	"kvnet/model/connlog"
	"kvnet/southbound/flow"
)

const logOwner = "securitygroup/node/w1/log"

func denyEgress(name string, networks ...string) *model.FirewallPolicy {
	return &model.FirewallPolicy{Name: name, Action: model.FirewallDeny, Networks: networks, Rules: []model.FirewallRule{{Direction: "egress"}}}
}

func TestPoliciesAndLogsWithoutPortsAddNoRule(t *testing.T) {
	l := cloud(t, on)
	before := l.Lines("")
	policy := denyEgress("unused", "ext-net")
	policy.Log = model.LogAll
	audit := group("audit", tcp(80))
	audit.Audit = true
	l.Put(policy, audit)
	if after := l.Lines(""); !slices.Equal(before, after) {
		t.Errorf("%d rules have become %d", len(before), len(after))
	}
}

// The planner publishes together only what one change computes.
func TestAPortIsComputedTogetherWithItsPolicies(t *testing.T) {
	l := cloud(t, on)
	l.Put(denyEgress("all"))
	const owner = "securitygroup/node/w1/firewall"
	computed := l.Computes(func() { l.Put(handlertest.Port(0x13, "net1", "10.10.0.13", "c1")) })
	if len(l.Lines(owner)) == 0 || !slices.Contains(computed, owner) {
		t.Errorf("the policies have %d rules, and a new port computes %v", len(l.Lines(owner)), computed)
	}
}

func TestTheWidestSettingDecidesWhatIsLogged(t *testing.T) {
	audited := []connlog.Decision{{Verdict: connlog.Audit, Group: "wide"}}
	denied := slices.Concat(audited, []connlog.Decision{{Verdict: connlog.Deny}, {Verdict: connlog.Deny, Policy: "out"}})
	all := slices.Concat(denied, []connlog.Decision{{Verdict: connlog.Allow, Group: "web"}})
	for _, c := range []struct {
		group, policy model.LogMode
		want          []connlog.Decision
	}{
		{want: audited}, {group: model.LogDenied, want: denied}, {model.LogDenied, model.LogAll, all}, {model.LogAll, model.LogDenied, all},
	} {
		l := cloud(t, on)
		web := group("web", tcp(80))
		web.Log = c.group
		wide := group("wide", model.SecurityGroupRule{Direction: "ingress"})
		wide.Audit = true
		policy := denyEgress("out", "net1")
		policy.Log = c.policy
		l.Put(web, wide, policy)
		join(l, vmA, "web", "wide")

		got := map[connlog.Decision]bool{}
		lists := securitygroup.LogOn(l.DB.Snapshot().View, "w1").Lists
		for d := range maps.Values(lists) {
			got[d] = true
		}
		if len(got) != len(c.want) || slices.ContainsFunc(c.want, func(d connlog.Decision) bool { return !got[d] }) {
			t.Errorf("%+v: got %v", c, got)
		}
		for _, r := range l.Set(logOwner, securitygroup.New()).Rules {
			const numberOfGroups = 1 << 31
			audits := lists[r.Match.ConjID|numberOfGroups].Verdict == connlog.Audit
			if logsFloods := r.Match.Registers.All()[handlers.RegMulticast].Mask == 0; r.Table != flow.TableLog && logsFloods != audits {
				t.Errorf("%s: only an audit must log the receivers of a flood", r)
			}
		}
	}
}

func TestNamespacesShareTheLogOfANodeEqually(t *testing.T) {
	l := cloud(t, on)
	logged := group("logged")
	logged.Log = model.LogAll
	objects := []model.Object{logged}
	for i := range 101 {
		p := handlertest.Port(byte(100+i), "net1", fmt.Sprint("10.10.0.", 100+i), "c1")
		p.SecurityGroups = []string{logged.ID}
		p.Origin.Namespace = "large"
		if i == 0 {
			p.Origin.Namespace = "small"
		}
		objects = append(objects, p)
	}
	l.Put(objects...)
	portsByRate := map[uint32]int{}
	meters := map[uint32]bool{}
	for _, r := range l.Set(logOwner, securitygroup.New()).Rules {
		if a, ok := r.Actions[0].(flow.CopyToController); ok {
			portsByRate[a.Rate]++
			meters[a.Meter] = true
		}
	}
	if want := map[uint32]int{1000: 1, 10: 100}; !maps.Equal(portsByRate, want) || len(meters) != 101 {
		t.Errorf("ports by rate: %v with %d meters, want %v with one each", portsByRate, len(meters), want)
	}
}
