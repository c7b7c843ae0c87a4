package kubelets

import (
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/kubernetes/internal/testcluster"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
)

const (
	switchPods = "-n kvnet -l app.kubernetes.io/name=kvnet-switch"
	// switchContainers changes when a switch restarts.
	switchContainers = "kubectl get pods " + switchPods + " -o 'jsonpath={.items[*].status.containerStatuses[*].containerID}'"
	// switchImage prints the image that a new switch pod would get.
	switchImage = "kubectl -n kvnet get daemonset kvnet-switch -o 'jsonpath={.spec.template.spec.containers[0].image}'"
	// upgradeAndWait follows the name of a Helm binary.
	upgradeAndWait = " upgrade kvnet deploy/chart -n kvnet --reuse-values --wait --timeout 8m "
	// bareHost prints what kvnet may add to a host.
	bareHost = `ip -o link | cut -d: -f2 | cut -d@ -f1 | grep -vE 'veth|pods' | sort; { ip -4 -br address; ip route; } | grep -v pods | sed s/@if[0-9]*// | tr -s " "
		nft list tables | grep kvnet || true; pgrep -l '^ovs(db-server|-vswitchd)' || true
		find /var/lib/kvnet /var/lib/openvswitch /run/openvswitch /opt/cni/bin -name '*kvnet*' 2>/dev/null || true`
)

// bareCluster has two teams that have applied the README's file, on nodes that had nothing prepared.
type bareCluster struct {
	*testcluster.Cluster
	outside netip.AddrPort
	vms     map[string]*testcluster.VM // by namespace
}

func switchLog(node string) string {
	return "kubectl -n kvnet logs $(kubectl get pods -o name " + switchPods + " --field-selector spec.nodeName=" + node + ")"
}

// fromManual returns the part of a page that a pattern captures.
func fromManual(t *testing.T, page, pattern string) string {
	t.Helper()
	text, err := os.ReadFile("../../../" + page)
	match := regexp.MustCompile(pattern).FindSubmatch(text)
	if match == nil {
		t.Fatalf("%s has nothing that matches %s: %v", page, pattern, err)
	}
	return string(match[1])
}

// The subtests share one installation.
func TestTheREADMEOnBareNodes(t *testing.T) {
	c := &bareCluster{Cluster: testcluster.Start(t, "bare1", "bare2", "bare3"), vms: map[string]*testcluster.VM{}}
	c.Import(t, testcluster.SwitchImage)
	c.outside = serveTCP(t, c.Cluster)
	before := map[string]string{}
	for _, node := range c.Nodes {
		if got := strings.Fields(c.Node(node).Run(t, "ls /sys/class/net; pgrep -l ^ovs || true")); !slices.Equal(got, []string{"eth0", "lo"}) {
			t.Fatalf("%s is not bare: it has %s", node, got)
		}
		before[node] = c.Node(node).Run(t, bareHost)
		c.Node(node).Run(t, "for name in kvnet kvnet-openvswitch; do for tag in v2 v3; do ctr -n k8s.io images tag localhost/$name:{latest,$tag}; done; done")
	}
	refused(t, c.Shell, `kubectl run host --image none --dry-run=server --overrides '{"spec":{"hostNetwork":true}}'`, `PodSecurity "baseline`)
	t.Run("defaults fit the distribution", func(t *testing.T) { testDistributions(t, c.Cluster) })
	start := time.Now()
	c.Run(t, readmeInstall(t, "deploy/chart", "latest"))
	for i, name := range []string{"blue", "red"} {
		c.Run(t, "kubectl create namespace "+name+"; "+fromManual(t, "README.md", `(kubectl apply -f \S+)`)+" -n "+name)
		c.vms[name] = c.StartVM(t, name, "vm1", c.Nodes[i])
		testcluster.Ping(t, c.vms[name].NS, testcluster.ExternalIP)
		t.Logf("%s's first packet left %s after helm install began", name, time.Since(start).Round(time.Second))
	}
	c.WaitComplete(t)
	c.Run(t, "kubectl wait -A kvnet-team --all --for condition=Ready --timeout 3m")
	expectNoWarnings(t, c.Cluster)

	t.Run("tasks", c.testTasks) // first, because the others leave faults that kvnet check reports
	t.Run("VMs reach the outside and nothing else", c.testIsolation)
	t.Run("a VM is reached by its own team only", c.testTeams)
	t.Run("ordinary Services", c.testOrdinaryServices)
	t.Run("upgrades restart no switch", c.testUpgrades)
	t.Run("a switch's pod is replaced", c.testSwitchRestart)
	t.Run("a gateway loses power", c.testPowerLoss)
	t.Run("mistakes", func(t *testing.T) {
		const dryRun = "helm upgrade kvnet deploy/chart -n kvnet --reuse-values --dry-run=server"
		if notes := c.Run(t, dryRun); strings.Contains(notes, "\nWARNING") {
			t.Errorf("the README's values get a warning:\n%s", notes[strings.Index(notes, "NOTES:")+1:])
		}
		c.Until(t, dryRun+" --set nodeEgressSelector.a=typo,ports.gossip=8181,ports.capture=9000",
			"selects no node", "are both 8181", "ports.capture has no effect")
		c.Run(t, "kubectl delete kpnet node-egress")
		c.Until(t, "kubectl get kpnet node-egress -o 'jsonpath={.spec.namespaceSelector}'", "kvnet.io/node-egress")
		c.Run(t, "kubectl label namespace blue kvnet.io/node-egress=true")
		c.waitSource(t, "blue")
		c.Until(t, "kubectl -n red get krouter edge -o 'jsonpath={.status.conditions[0].status}'", "False")
	})
	t.Run("an upgrade ignores the distribution", func(t *testing.T) { testInstalledDistribution(t, c.Cluster) })

	for _, vm := range c.vms {
		vm.Stop(t)
	}
	for _, node := range c.Nodes {
		c.Node(node).Run(t, "ovs-vsctl del-br br-phy; ip link delete eth2") // the cluster script's
	}
	c.Run(t, uninstall)
	c.Run(t, hostCleanup(t))
	for _, node := range c.Nodes {
		c.requireBare(t, node, before[node])
	}
}

// readmeInstall returns the README's commands for a chart and an image's tag.
func readmeInstall(t *testing.T, chart, tag string) string {
	t.Helper()
	install := fromManual(t, "README.md", `(?s)PUSH=1\n(.*?)\nkubectl apply`)
	return strings.NewReplacer("registry.example.net", "localhost", "deploy/chart", chart, "tag=v1", "tag="+tag).Replace(install)
}

// switchUpdate returns the manual's commands that give a node's switch the tag v2.
func switchUpdate(t *testing.T, node string) string {
	t.Helper()
	return strings.ReplaceAll(fromManual(t, "docs/reference/open-vswitch.md", "(?s)## Restarting a switch.*?```sh\n(.*?)```"), "node1", node)
}

// hostCleanup returns the manual's commands that remove kvnet from the hosts.
func hostCleanup(t *testing.T) string {
	t.Helper()
	return fromManual(t, "docs/tasks/kubernetes.md", "(?s)(helm install kvnet-cleanup .*?)kubectl delete namespace")
}

func (c *bareCluster) requireBare(t *testing.T, node, before string) {
	t.Helper()
	if after := c.Node(node).Run(t, bareHost); after != before {
		t.Errorf("%s after the cleanup:\n%s\nand before:\n%s", node, after, before)
	}
}

func (c *bareCluster) gateway(t *testing.T, namespace string) string {
	t.Helper()
	return c.Until(t, routerNode+" -n "+namespace, "bare")
}

// waitSource waits until a team's VM leaves with the address of its router's node.
func (c *bareCluster) waitSource(t *testing.T, namespace string) {
	t.Helper()
	testcluster.Eventually(t, namespace+" leaves with its gateway's address", func() error {
		seen, err := probe.AskTCP(harness.Context(t, 3*time.Second), c.vms[namespace].NS, 0, c.outside)
		if want := c.NodeIP(c.gateway(t, namespace)); err == nil && seen.Addr() != want {
			err = fmt.Errorf("it has %s, want %s", seen.Addr(), want)
		}
		return err
	})
}

// forwardedSSH forwards port 2222 of the router's address to the README's VM.
const forwardedSSH = `
apiVersion: kvnet.io/v1alpha1
kind: SecurityGroup
metadata: {name: forwarded}
spec:
  vmSelector: {matchLabels: {vm.kubevirt.io/name: vm1}}
  ingress: [{protocol: TCP, port: 22}, {network: app}]
---
apiVersion: v1
kind: Service
metadata: {name: forwarded, annotations: {kvnet.io/share-address: router}}
spec:
  type: LoadBalancer
  loadBalancerClass: kvnet.io/lb
  allocateLoadBalancerNodePorts: false
  selector: {vm.kubevirt.io/name: vm1}
  ports: [{port: 2222, targetPort: 22}]
`

func (c *bareCluster) testIsolation(t *testing.T) {
	const port = 8080
	everywhere := netip.AddrPortFrom(netip.IPv4Unspecified(), port)
	address := func(script string) netip.AddrPort {
		return netip.AddrPortFrom(netip.MustParseAddr(c.Until(t, script, ".")), port)
	}
	for namespace, vm := range c.vms {
		c.waitSource(t, namespace)
		gateway := c.gateway(t, namespace)
		pod := c.StartPod(t, namespace, gateway)
		harness.ServeTCP(t, pod.NS, everywhere)
		c.Run(t, fmt.Sprintf("kubectl -n %s label pod %s app=pod; kubectl -n %[1]s expose pod %[2]s --port %[3]d", namespace, pod.Name, port))
		closed := []netip.AddrPort{
			address(fmt.Sprintf("kubectl -n %s get pod %s -o 'jsonpath={.status.podIP}'", namespace, pod.Name)),
			address(fmt.Sprintf("kubectl -n %s get service %s -o 'jsonpath={.spec.clusterIP}'", namespace, pod.Name)),
		}
		for _, node := range c.Nodes {
			closed = append(closed, netip.AddrPortFrom(c.NodeIP(node), kubeletPort))
		}
		for _, to := range closed {
			testcluster.Eventually(t, fmt.Sprint(gateway, " connects to ", to), func() error {
				_, err := c.Node(gateway).Try(fmt.Sprintf("timeout 3 bash -c '</dev/tcp/%s/%d'", to.Addr(), to.Port()))
				return err
			})
			c.requireClosed(t, vm.NS, to)
		}
	}

	// Each team forwards a port of its router's address, to which only that router's node can connect.
	for namespace, vm := range c.vms {
		if _, err := c.Feed(forwardedSSH, "kubectl apply -f - -n "+namespace); err != nil {
			t.Fatal(err)
		}
		ssh := harness.ServeTCP(t, vm.NS, netip.AddrPortFrom(vm.IP, 22))
		forwarded := netip.AddrPortFrom(address("kubectl get krouter edge -o 'jsonpath={.status.externalAddress}' -n "+namespace).Addr(), 2222)
		host := c.NodeNS(t, c.gateway(t, namespace))
		testcluster.Eventually(t, "the forwarded port", func() error {
			_, err := probe.AskTCP(harness.Context(t, 3*time.Second), host, 0, forwarded)
			return err
		})
		for other, stranger := range c.vms {
			if other != namespace {
				c.requireClosed(t, stranger.NS, forwarded)
			}
		}
		ssh.Close()
	}

	c.Apply(t, "{apiVersion: kvnet.io/v1alpha1, kind: FloatingIP, metadata: {name: vm1, namespace: red}, spec: {vm: vm1}}")
	c.Until(t, "kubectl -n red describe kfip vm1", "nobody outside can reach")
	c.Run(t, "kubectl -n red delete kfip vm1")
}

// testTeams gives each team in turn a second VM on the other's node, because their first VMs may have equal addresses.
func (c *bareCluster) testTeams(t *testing.T) {
	for namespace, other := range map[string]string{"blue": "red", "red": "blue"} {
		c.Run(t, "sed s/vm1/vm2/ deploy/examples/first-vm.yaml | kubectl apply -f - -n "+namespace)
		vm := c.StartVM(t, namespace, "vm2", c.vms[other].Simulated.Node())
		web := harness.ServeTCP(t, vm.NS, netip.AddrPortFrom(vm.IP, 80))
		testcluster.Ping(t, c.vms[namespace].NS, vm.IP)
		connect(t, c.vms[namespace].NS, web.Address)
		c.requireClosed(t, c.vms[other].NS, web.Address)
		web.Close()
		vm.Stop(t)
		c.Run(t, "kubectl delete virtualmachine vm2 -n "+namespace)
	}
}

const kubeletPort = 10250

func (c *bareCluster) requireClosed(t *testing.T, from *netns.NS, to netip.AddrPort) {
	t.Helper()
	if connected, err := probe.ConnectsBefore(from, to, func() { connect(t, from, c.outside) }); connected || err != nil {
		t.Errorf("a VM connects to %s: %t, %v", to, connected, err)
	}
}

func (c *bareCluster) testUpgrades(t *testing.T) {
	before := c.Run(t, switchContainers)
	if len(strings.Fields(before)) != len(c.Nodes) {
		t.Fatalf("the switches are %q", before)
	}
	var streams []*testcluster.Traffic
	for _, vm := range c.vms {
		streams = append(streams, testcluster.StartTraffic(t, vm.NS, testcluster.ExternalIP))
	}
	// The last release's chart gets the present image and CRDs, which the stored objects need. Nothing waits for its pods.
	c.Run(t, "helm upgrade kvnet bin/released/deploy/chart -n kvnet --set openvswitch.enabled=true,nodeEgress=true,crds.enabled=false")
	for _, step := range []struct{ name, command, switchTag string }{
		{"Helm 4 from the last release", "helm" + upgradeAndWait + "--set image.tag=v2,crds.enabled=true", "latest"},
		{"Helm 4 again", "helm" + upgradeAndWait, "latest"},
		{"Helm 3", "helm3" + upgradeAndWait + "--set image.tag=v3", "v3"},
		{"Helm 3 with outdated switches", "helm3" + upgradeAndWait, "v3"},
		{"Helm 4 with outdated switches", "helm" + upgradeAndWait, "v3"},
	} {
		c.Run(t, step.command)
		if got := c.Run(t, switchImage); !strings.HasSuffix(got, ":"+step.switchTag) {
			t.Errorf("%s: new switches get %s, want the tag %s", step.name, got, step.switchTag)
		}
		if after := c.Run(t, switchContainers); after != before {
			t.Fatalf("%s: the switches were %s, and are %s", step.name, before, after)
		}
	}
	c.WaitComplete(t)
	for _, s := range streams {
		s.RequireNoLoss(t)
	}
}

// testSwitchRestart gives one node a new image, as the manual does.
func (c *bareCluster) testSwitchRestart(t *testing.T) {
	node := c.vms["blue"].Simulated.Node()
	c.Run(t, switchUpdate(t, node))
	const images = "kubectl get pods " + switchPods + " -o 'jsonpath={range .items[*]}{.spec.nodeName}={.spec.containers[0].image} {end}'"
	c.Until(t, images, node+"=localhost/kvnet-openvswitch:v2")
	c.Run(t, "helm"+upgradeAndWait)
	if got := c.Run(t, images); strings.Count(got, ":latest") != len(c.Nodes)-1 {
		t.Errorf("only %s should have a new image: %s", node, got)
	}
	c.Until(t, switchLog(node), "restoring rules", "Open vSwitch is running")
	c.waitSource(t, "blue")
	c.WaitComplete(t)
}

func (c *bareCluster) testPowerLoss(t *testing.T) {
	victim := c.Nodes[2] // it has no VM
	moveRouters := func() {
		for _, command := range []string{"drain --timeout 3m ", "undrain "} {
			for _, other := range slices.Delete(slices.Clone(c.Nodes), 2, 3) {
				c.Until(t, testcluster.Kvnet+"gateway "+command+other)
			}
		}
		for namespace := range c.vms {
			c.Until(t, routerNode+" -n "+namespace, victim)
			c.waitSource(t, namespace)
		}
	}
	moveRouters()
	c.PowerOff(t, victim)
	func() {
		defer c.PowerOn(t, victim)
		for namespace := range c.vms {
			c.waitSource(t, namespace)
		}
	}()
	c.Until(t, "curl -fsS --max-time 10 --cacert <("+restCA+") "+restAt(c.Cluster, victim)+"/readyz")
	c.WaitComplete(t)
	moveRouters()
}

// The Makefile puts the last release's image and chart into bin/.
func TestUpgradeOfTheLastReleaseBesideTheHostsSwitch(t *testing.T) {
	c := testcluster.Start(t, "node1", "node2", "node3")
	installLastRelease(t, c)
	c.Run(t, "kubectl apply -f "+providerFile)
	blue := startTeam(t, c, "blue", [3]string(c.Nodes))
	streams := []*testcluster.Traffic{
		testcluster.StartTraffic(t, blue.db.NS, blue.web1.IP),
		testcluster.StartTraffic(t, blue.db.NS, testcluster.ExternalIP),
		testcluster.StartTraffic(t, c.External, blue.floatingIP),
	}
	start := time.Now()
	change := func(values string) {
		t.Logf("setting %s after %s of pings", values, time.Since(start).Round(time.Second))
		changeValues(t, c, values)
	}
	change("image.tag=latest")
	if pods := c.Run(t, "kubectl get pods -o name "+switchPods); pods != "" {
		t.Errorf("the upgrade has added %s", pods)
	}

	c.Import(t, testcluster.SwitchImage)
	change("openvswitch.enabled=true,nodeEgress=true")
	for _, node := range c.Nodes {
		c.Until(t, switchLog(node), "the host's ovsdb-server is running")
	}
	connect(t, c.External, blue.service())
	c.Run(t, "kubectl create namespace red; kubectl apply -n red -f deploy/examples/first-vm.yaml")
	vm, outside := c.StartVM(t, "red", "vm1", c.Nodes[0]), serveTCP(t, c)
	testcluster.Ping(t, vm.NS, testcluster.ExternalIP)
	if seen, want := connect(t, vm.NS, outside), c.NodeIP(c.Run(t, routerNode+" -n red")); seen != want {
		t.Errorf("red leaves with %s, want %s", seen, want)
	}
	for _, s := range streams {
		s.RequireNoLoss(t)
	}
}
