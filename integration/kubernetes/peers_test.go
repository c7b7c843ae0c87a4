package kubernetes

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/model"
)

const ofProduction = "{peer: {namespaceSelector: {matchLabels: {env: prod}}}}"

var devFromProd = namespacedManifest("FirewallPolicy", "", "apart",
	"priority: 200, action: Deny, namespaceSelector: {matchLabels: {env: dev}}, ingress: ["+ofProduction+"], egress: ["+ofProduction+"]")

func (p *peerTeam) label(env string) {
	p.kubectl("label --overwrite namespace " + p.namespace + " env=" + env)
}

// resolves waits for a response to a guest of the Network app. Its Router has no way out, so only kvnet can respond.
func (n tenant) resolves(guest *netns.NS, name, want string) {
	n.t.Helper()
	server := n.kubectl("get knet app -o 'jsonpath={.status.dnsServers[0]}'")
	n.has(name, func() (string, error) {
		return n.Sh(n.ctx, fmt.Sprintf("ip netns exec %s dig +short +time=1 +tries=1 @%s %s || true", guest.Name, server, name))
	}, want)
}

func TestOnePolicyKeepsDevelopmentFromProduction(t *testing.T) {
	l := newPeeringLab(t)
	blue, red := l.blue, l.red
	blue.consent()
	red.consent()
	blue.label("dev")
	// These have the addresses of blue and of red.
	for namespace, cidr := range map[string]string{"like-blue": "10.10.0.0/24", "like-red": "10.50.0.0/24"} {
		twin := tenant{l.Cluster, t, l.ctx, namespace}
		l.must(t, l.ctx, "kubectl create namespace "+namespace+"; kubectl label namespace "+namespace+" env=prod")
		twin.apply(teamManifest("Network", "app", "{cidr: "+cidr+"}"))
		twin.start("vm", "w1")
	}
	blue.apply(devFromProd)
	blue.condition("kfw/apart", `"status":"True","type":"Ready"`)

	l.expectEnd("a label", func() { red.label("prod") })
	trace, _ := l.Sh(l.ctx, l.clientCommand()+"trace --from blue/vm --to "+red.addresses[model.IPv4].String()+" --tcp 22 || true")
	if !strings.Contains(trace, "firewall policy apart denies") || !strings.Contains(trace, "by its rule for namespaces with env=prod") {
		t.Errorf("the trace does not name the selector:\n%s", trace)
	}

	// Production gets another prefix, which the policy covers at once.
	red.asUser("apply -f -", teamManifest("Network", "db", "{cidr: 10.50.7.0/24}"))
	red.asUser(`patch krouter edge --type merge -p '{"spec":{"networks":["app","db"]}}'`, "")
	db := red.create("db", "db", "", "Always")
	red.run(db.Start("w2"))
	target := netip.AddrPortFrom(red.serve(db), 8080)
	blue.shows("10.50.7.0/24")
	marker := func() { requireNil(t, probe.Ping(harness.Context(t, limit), blue.vm, blue.neighbour)) }
	if connects, err := probe.ConnectsBefore(blue.vm, target, marker); connects || err != nil {
		t.Errorf("development connects to the new network of production: %t, %v", connects, err)
	}
	red.label("test")
	blue.eventually("a connection to the former production", func() error {
		_, err := probe.AskTCP(harness.Context(t, time.Second), blue.vm, 0, target)
		return err
	})
}

// BenchmarkLabelUntilDeny measures from kubectl's return until a round of packets between two teams has passed none.
func BenchmarkLabelUntilDeny(b *testing.B) {
	const samples = 7
	l := newPeeringLab(b)
	l.blue.consent()
	l.red.consent()
	l.blue.label("dev")
	l.blue.apply(devFromProd)
	l.blue.condition("kfw/apart", `"status":"True","type":"Ready"`)
	var times []time.Duration
	for range samples {
		l.red.label("test")
		l.expectArrival(l.udp)
		l.red.label("prod")
		began := time.Now()
		for len(passing(l.udp)) > 0 && time.Since(began) < limit {
			time.Sleep(time.Millisecond)
		}
		times = append(times, time.Since(began).Round(time.Millisecond))
	}
	slices.Sort(times)
	b.Logf("median %s, longest %s", times[samples/2], times[samples-1])
}

func TestAGroupSelectsAPeersVMsOnlyWhileThatIsDiscoverable(t *testing.T) {
	l := newPeeringLab(t)
	blue, red := l.blue, l.red
	const web = "{peer: {namespaceSelector: {}, vmSelector: {matchLabels: {app: web}}}}"
	discoverable := func(p *peerTeam, value bool) {
		p.asUser(fmt.Sprintf(`patch krouter edge --type json -p '[{"op":"add","path":"/spec/peerings/0/discoverable","value":%t}]'`, value), "")
	}
	both := func(value bool) {
		discoverable(blue, value)
		discoverable(red, value)
	}
	for _, p := range []*peerTeam{blue, red} {
		p.consent()
		p.asUser("apply -f -", teamManifest("SecurityGroup", "peer", "{vmSelector: {}, ipFamilies: [IPv4, IPv6], ingress: [{network: app}, "+web+"]}"))
	}
	resolves := func(want string) { blue.resolves(blue.vm, "vm.red.internal", want) }
	both(true)
	blue.shows(`"discoverable":true`)
	resolves(red.addresses[model.IPv4].String())
	l.expectEnd("a withdrawal of discoverable", func() { both(false) })
	blue.shows(`"state":"Active"`, "!discoverable")
	resolves("!" + red.addresses[model.IPv4].String())

	both(true)
	l.expectEnd("a change of labels", func() {
		for _, p := range []*peerTeam{blue, red} {
			p.kubectl(`label --overwrite virtualmachineinstance/vm app=db`)
		}
	})
}

// Helm brings back the old definitions while new servers still lead.
func TestARollbackOfTheDefinitionsOpensNoRuleWithAPeer(t *testing.T) {
	w, kubeconfig := newWorldWithoutKvnet(harness.Context(t, 10*time.Minute), t, true)
	w.kvnet = harness.StartServers(w.ctx, t, server.Config{Dir: t.TempDir(), Name: "kvnet", Args: []string{"--kubeconfig", kubeconfig, "--security-groups=true"}})[0]
	allow := strings.Replace(devFromProd, "Deny", "Allow", 1)
	w.kubectlWith("apply --server-side", allow, namespacedManifest("SecurityGroup", "default", "db", "vmSelector: {}, ingress: ["+ofProduction+"]"))
	stored := map[string]string{"ksg/db": networking + "/security-group/default%2Fdb", "kfw/apart": networking + "/firewall-policy/apart"}
	const peer = `"peer":"namespaces with env=prod"`
	for _, path := range stored {
		w.until(path, peer)
	}
	old := w.releasedChart("v0.11.0") + "/files/crds/"
	w.sh("kubectl replace -f " + old + "kvnet.io_securitygroups.yaml -f " + old + "kvnet.io_firewallpolicies.yaml")
	w.prints("kubectl get ksg db -o jsonpath={.spec.ingress}", "[{}]")
	w.must(w.kvnet.Stop())
	w.must(w.kvnet.Start(w.ctx))
	w.prints("kubectl get ksg db -o jsonpath={.status.conditions}", "Invalid", "has dropped peer")
	// The policy's status shows that the new leader has read it.
	w.kubectlWith("apply --server-side", namespacedManifest("FirewallPolicy", "", "later", "priority: 1, action: Pass, namespaceSelector: {}, egress: [{}]"))
	w.sh("kubectl wait --timeout=1m --for condition=Ready kfw/later")
	for _, path := range stored {
		w.until(path, peer)
	}
}

// checkDevelopment gives development the prefix of the first VM, which is in production and has a floating IP.
func (r *taskRun) checkDevelopment(ctx context.Context, t *testing.T) {
	address := netip.MustParseAddr(r.must(t, ctx, "kubectl get kfip vm1 -o 'jsonpath={.status.externalAddress}'"))
	dev := tenant{r.Cluster, t, ctx, "dev"}
	r.run(ctx, t, "kubectl create namespace dev; kubectl label namespace dev env=dev")
	dev.apply(teamManifest("Network", "app", "{cidr: 10.10.0.0/24}") + "\n---\n" + teamManifest("Router", "edge", "{networks: [app], external: outside}"))
	v, _ := dev.start("client", "w2")
	r.cleanups = append(r.cleanups, func() {
		dev.run(v.Stop())
		dev.kubectl("delete virtualmachines,kvnet-team --all")
	})
	dev.condition("krouter/edge", `"status":"True","type":"Ready"`)
	r.expect(ctx, t, "kvnet trace --from dev/client --to "+address.String()+" --tcp 22", droppedByPolicy("dev-from-prod"))
	marker := func() {
		requireNil(t, probe.Ping(harness.Context(t, limit), v.NS(), netip.MustParseAddr("203.0.113.1")))
	}
	if connects, err := probe.ConnectsBefore(v.NS(), netip.AddrPortFrom(address, 22), marker); connects || err != nil {
		t.Errorf("development connects to the floating IP of production: %t, %v", connects, err)
	}
	r.run(ctx, t, "kubectl label namespace default env-")
	r.expect(ctx, t, "kvnet trace --from dev/client --to "+address.String()+" --tcp 22", allowedByGroups)
	r.run(ctx, t, "kubectl delete kfw dev-from-prod prod-from-dev")
}
