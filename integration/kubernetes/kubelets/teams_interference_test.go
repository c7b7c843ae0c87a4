package kubelets

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"

	"kvnet/integration/kubernetes/internal/testcluster"
	"kvnet/integration/probe"
	"kvnet/internal/test/testseed"
	"kvnet/model"
)

// operations is the number of random operations after each has been tried once.
const operations = 25

func mustMAC(t *testing.T, text string) model.MAC {
	t.Helper()
	mac, err := model.ParseMAC(text)
	if err != nil {
		t.Fatal(err)
	}
	return mac
}

func expect(ok bool, otherwise string) error {
	if ok {
		return nil
	}
	return errors.New(otherwise)
}

// operation is a script of a namespace admin. The API server may refuse it.
type operation struct {
	script, input string
	// asClusterAdmin stands for a cluster whose roles let teams write more than the chart's do.
	asClusterAdmin bool
}

// testInterference lets red change its own namespace with blue's names, addresses and MACs, and then delete it.
func testInterference(t *testing.T, c *testcluster.Cluster, blue, red *team) {
	random := rand.New(rand.NewPCG(testseed.Get(t), 0))
	testcluster.Eventually(t, "both members are back", func() error {
		balancers, err := stored(c, "load-balancers", `"blue/`)
		text := strings.Join(balancers, "")
		return errors.Join(err, expect(strings.Contains(text, `"`+blue.web1.IP.String()+`"`) && strings.Contains(text, `"`+blue.web2.IP.String()+`"`), text))
	})
	blue.admin.Run(t, "kubectl wait kvnet-team --all --for condition=Ready --timeout 3m")
	before := blue.snapshot(t, c)
	streams := []*testcluster.Traffic{
		testcluster.StartTraffic(t, c.External, blue.floatingIP),
		testcluster.StartTraffic(t, blue.web1.NS, blue.web2.IP),
		testcluster.StartTraffic(t, blue.db.NS, blue.web1.IP),
		testcluster.StartTraffic(t, blue.db.NS, testcluster.ExternalIP),
	}
	held, err := probe.OpenTCP(t.Context(), c.External, blue.service())
	if err != nil {
		t.Fatal(err)
	}
	defer held.Close()

	segment := blue.admin.Run(t, "kubectl get knet app -o 'jsonpath={.status.segmentID}'")
	todo := interferences(random, blue, segment)
	random.Shuffle(len(todo), func(i, j int) { todo[i], todo[j] = todo[j], todo[i] })
	for range operations {
		more := interferences(random, blue, segment)
		todo = append(todo, more[random.IntN(len(more))])
	}
	accepted := 0
	for _, op := range todo {
		shell := red.admin
		if op.asClusterAdmin {
			shell = c.Shell
		}
		_, err := shell.Feed(op.input, op.script)
		if err == nil {
			accepted++
		}
		t.Logf("%s %s: %v", op.script, strings.Join(strings.Fields(op.input), " "), err)
	}
	if accepted < len(todo)/3 {
		t.Errorf("the API server accepted only %d of %d operations", accepted, len(todo))
	}

	// Running VMs with blue's MAC and address, and in blue's network.
	red.admin.Run(t, "kubectl delete kvnet-team,service --all; kubectl apply -f "+teamFile)
	copied := strings.Replace(testcluster.Manifest("copy", "app", addressAnnotation("app", blue.web1.IP)), "bridge: {}", "bridge: {}, macAddress: '"+blue.web1.MAC+"'", 1)
	if _, err := c.Feed(copied+testcluster.Manifest("guest", "blue/app", "{labels: {app: web}}"), "kubectl -n red apply -f -"); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"copy", "guest"} {
		vm := c.BootVM(t, "red", name, "w1")
		if err := probe.SendARPReply(vm.NS, "eth0", mustMAC(t, blue.web1.MAC), blue.web1.IP, mustMAC(t, blue.web2.MAC), blue.web2.IP); err != nil {
			t.Fatal(err)
		}
		c.Until(t, "kubectl -n red get events --field-selector type=Warning,involvedObject.name="+name, "virtualmachine")
		defer vm.Stop(t)
	}
	compare(t, "after the operations", before, blue.snapshot(t, c))

	c.Run(t, "kubectl delete namespace red --timeout 3m")
	waitGone(t, c, `"red/`)
	compare(t, "after the namespace's deletion", before, blue.snapshot(t, c))
	for _, s := range streams {
		s.RequireNoLoss(t)
	}
	if err := held.Echo("still open", testcluster.Limit); err != nil {
		t.Error(err)
	}
}

// snapshot returns all that kvnet and Kubernetes store about a team.
func (x *team) snapshot(t *testing.T, c *testcluster.Cluster) string {
	t.Helper()
	var all []string
	for _, kind := range storedKinds {
		objects, err := stored(c, kind, `"`+x.name+"/")
		if err != nil || len(objects) == 0 {
			t.Fatalf("%s has no %s (error: %v)", x.name, kind, err)
		}
		all = append(all, objects...)
	}
	return strings.Join(append(all, c.Run(t, "kubectl -n "+x.name+" get knet,krouter,kfip,ksg,service,net-attach-def -o yaml")), "\n")
}

func compare(t *testing.T, when, before, after string) {
	t.Helper()
	if before != after {
		t.Errorf("%s, the other team's objects are\n%s\nThey were\n%s", when, after, before)
	}
}

func addressAnnotation(network string, ip netip.Addr) string {
	return fmt.Sprintf(`{annotations: {interfaces: '[{"network":"%s","ipAddress":"%s"}]', securityGroups: '[{"name":"blue/web"}]'}}`, network, ip)
}

// interferences returns one operation of each kind, with random values.
func interferences(random *rand.Rand, blue *team, segment string) []operation {
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	name := func() string { return pick("app", "db", "edge", "web", "web-1", "blue", "outside", "extra") }
	network := func() string {
		return pick("app", "db", "extra", "blue/app", "blue.app", "outside", "kvnet.io/outside")
	}
	external := func() string {
		return pick(blue.floatingIP.String(), blue.serviceIP.String(), blue.snatIP.String(), testcluster.ExternalIP.String())
	}
	mac := func() string { return pick(blue.web1.MAC, blue.db.MAC, blue.routerMAC) }
	apply := func(kind, spec string, args ...any) operation {
		return operation{script: "kubectl apply -f -",
			input: fmt.Sprintf("{apiVersion: kvnet.io/v1alpha1, kind: %s, metadata: {name: %s}, spec: {%s}}", kind, name(), fmt.Sprintf(spec, args...))}
	}
	service := func(spec string) operation {
		return operation{script: "kubectl apply -f -", input: fmt.Sprintf(`{apiVersion: v1, kind: Service, metadata: {name: %s}, spec: {type: LoadBalancer,
			loadBalancerClass: kvnet.io/lb, allocateLoadBalancerNodePorts: false, selector: {app: web}, ports: [{port: 80}], %s}}`, name(), spec)}
	}
	privileged := func(input string) operation {
		return operation{script: "kubectl -n red apply -f -", input: input, asClusterAdmin: true}
	}
	definition := func(name, config string) string {
		return fmt.Sprintf(`{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, spec: {config: '%s'}, metadata: {name: %s, annotations: {network-config:
			'{"networkId":"%s","type":"GENEVE","name":"app","mtu":1400,"segmentId":"%s","gatewayIp":"10.10.0.1","defaultRoute":true,"cidr":"10.10.0.0/24","ipPool":{"start":"10.10.0.2","end":"10.10.0.99"}}'}}}`,
			config, name, network(), segment)
	}
	const plugin = `{"cniVersion":"1.0.0","name":"blue/app","type":"kvnet"}`
	return []operation{
		apply("Network", "cidr: %s", pick("10.10.0.0/24", "10.0.0.0/8", "203.0.113.0/24")),
		apply("Network", "cidr: 203.0.113.0/24, gateway: %s, namespaceSelector: {}", external()),
		apply("Router", "networks: [%s, %s], external: outside", name(), network()),
		apply("Router", "networks: [app], external: %s", network()),
		apply("FloatingIP", "vm: %s, externalAddress: %s", pick("web-1", "web-2"), external()),
		apply("FloatingIP", "network: %s, address: %s", network(), blue.web1.IP),
		apply("SecurityGroup", "vmSelector: {}, ingress: [], egress: []"),
		apply("ProviderNetwork", "physicalNetwork: outside, cidr: 203.0.113.0/24, namespaceSelector: {}"),
		service("loadBalancerIP: " + external()),
		service("sessionAffinity: ClientIP, loadBalancerSourceRanges: [192.0.2.0/24]"),
		{script: "kubectl delete " + pick("knet app", "knet db", "krouter edge", "kfip web-1", "ksg web", "service web")},
		{script: "kubectl apply -f " + teamFile},
		{script: fmt.Sprintf(`kubectl patch krouter edge --subresource status --type merge -p '{"status":{"mac":"%s","externalAddress":"%s"}}'`, mac(), external())},
		{script: "kubectl apply -f -", input: definition(name(), plugin)},
		privileged(definition(name(), plugin)),
		privileged(definition(name(), `{"cniVersion":"0.4.0","type":"ovs","bridge":"br-int"}`)),
		{script: "kubectl -n red delete net-attach-def " + pick("app", "db"), asClusterAdmin: true},
		privileged(strings.Replace(testcluster.Manifest("other-"+name(), network(), addressAnnotation(network(), blue.web1.IP)),
			"bridge: {}", "bridge: {}, macAddress: '"+mac()+"'", 1)),
	}
}
