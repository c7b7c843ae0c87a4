package kubernetes

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/gopacket/gopacket"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/internal/test/testenv"
)

func TestADenyHoldsFromTheFirstPacketThroughMigrationAndARebuild(t *testing.T) {
	ctx := harness.Context(t, 15*time.Minute)
	k := startClusterWith(ctx, t, Config{Servers: 1, Teams: true})
	(&world{t: t, ctx: ctx, api: k.API}).checkPolicySchema()
	k.must(t, ctx, "kubectl apply -f ../../deploy/examples/provider-network.yaml")
	blue := k.newTenant(ctx, t, "blue")
	outside := captureArrivals(t, k.Host(lab.External).NS)
	arrived := func(text string) int {
		return len(outside.Matching(func(p gopacket.Packet) bool { return carries(p, text) }))
	}
	holds := func(when string) {
		t.Helper()
		before := arrived("allowed")
		testenv.Until(t, when+": allowed packets", func() bool { return arrived("allowed") > before+20 })
		if n := arrived("denied"); n > 0 {
			t.Fatalf("%s: %d denied packets have arrived", when, n)
		}
	}
	policy := func(label string) string {
		return teamManifest("FirewallPolicy", "deny", "{priority: 1, action: Deny, namespaceSelector: {matchLabels: {"+label+"}}, egress: [{protocol: UDP, port: 25}]}")
	}

	blue.apply(policy("kubernetes.io/metadata.name: blue"))
	v := blue.create("web-1", "app", "", "Always")
	finish(ctx, t, v.Start("w1"))
	// The guest sends from the moment in which it has its lease.
	sendSteadily(t, v.NS(), 4000, netip.AddrPortFrom(PeerIP, 25), "denied")
	sendSteadily(t, v.NS(), 4001, netip.AddrPortFrom(PeerIP, 26), "allowed")
	blue.serve(v)
	holds("after the start")
	blue.kubectl("wait --for 'jsonpath={.status.ports}=1' kfw/deny")
	finish(ctx, t, v.Migrate("w2"))
	holds("after the migration")
	blue.apply(policy("'no label': blue"))
	blue.kubectl("wait --for 'jsonpath={.status.conditions[0].reason}=Invalid' kfw/deny")
	holds("after an invalid edit")

	s := k.Servers[0]
	if err := errors.Join(s.Stop(), os.RemoveAll(s.DataDir()), s.Launch()); err != nil {
		t.Fatal(err)
	}
	blue.stored("/floating-ip/blue%2Fweb-1", "10.10.0.")
	kvnet := fmt.Sprintf("KVNET_URL=http://%s KVNET_PASSWORD=rocks %s ", s.REST, s.Binary)
	harness.Eventually(t, limit, "the adoption", func() error {
		_, err := k.Sh(ctx, kvnet+"adopt --yes")
		return err
	})
	k.must(t, ctx, kvnet+"wait nodes --all; "+kvnet+"wait routers --all")
	holds("after the rebuild")
	finish(ctx, t, v.Migrate("w1")) // where all of its rules are from the new store
	holds("after the way back")

	blue.apply(policy("kubernetes.io/metadata.name: red"))
	testenv.Until(t, "the packets that only the policy stopped", func() bool { return arrived("denied") > 0 })
}

func (w *world) checkPolicySchema() {
	const head = "priority: 0, action: Deny, namespaceSelector: {}"
	cases := []struct{ spec, want string }{
		{head + ", ingress: [{}], egress: [{cidr: 10.0.0.0/8, except: [10.1.0.0/16]}], log: All", "case-0 created"},
		{"priority: 0, action: Pass, namespaceSelector: {}, ingress: [{cidrs: [10.0.0.0/8]}]", "case-1 created"},
		{head + ", egress: [{cidrs: []}]", "should have at least 1 items"},
		{head + ", egress: [{cidrs: ['']}]", "spec.egress[0].cidrs[0]"},
		{head + ", ingress: [{cidrs: [null]}]", "spec.ingress[0].cidrs[0]"},
		{head + ", egress: [{cidrs: null}]", "has a key without a value"},
		{head + ", egress: [{cidr: 10.0.0.0/8, cidrs: [11.0.0.0/8]}]", "excludes cidr"},
		{head, "set ingress or egress"},
		{head + ", egress: []", "is empty and would match nothing"},
		{head + ", egress: [{protocol: VRRP, port: 25}]", "spec.egress[0].port"},
		{head + ", egress: [{cidr: 10.0.0.0/8, except: ['fd00::/8']}]", "within cidr"},
		{head + ", ingress: [{except: [10.0.0.1/8]}]", "spec.ingress[0].except[0]"},
		{"priority: 1000, action: Deny, namespaceSelector: {}, egress: [{}]", "spec.priority"},
		{"priority: 1, action: Allow, egress: [{}]", "spec.namespaceSelector: Required"},
	}
	var manifests []string
	for i, c := range cases {
		manifests = append(manifests, teamManifest("FirewallPolicy", fmt.Sprint("case-", i), "{"+c.spec+"}"))
	}
	out, err := w.api.Feed(w.ctx, strings.Join(manifests, "\n---\n"), "kubectl create --dry-run=server -f - 2>&1 || true")
	for _, c := range cases {
		if !strings.Contains(out, c.want) {
			w.t.Errorf("{%s} does not get %q: %v\n%s", c.spec, c.want, err, out)
		}
	}
}
