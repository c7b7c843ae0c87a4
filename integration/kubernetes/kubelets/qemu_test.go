package kubelets

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"kvnet/integration/harness"
	"kvnet/integration/internal/dnstest"
	"kvnet/integration/kubernetes/internal/testcluster"
	"kvnet/integration/probe"
)

// TestTheChartOnTheKernelDatapath is the life of one installation, so each step needs those before it. With -cluster,
// -run selects the steps that are left.
func TestTheChartOnTheKernelDatapath(t *testing.T) {
	c := &qemuCluster{scenario: t, held: map[string]heldConnection{}}
	c.Cluster = testcluster.Start(t, "bare-qemu1", "bare-qemu2")
	c.vms = map[string]*testcluster.VM{}
	c.outside = serveTCP(t, c.Cluster)
	step := func(name string, run func(*testing.T)) {
		if !t.Run(name, run) {
			t.FailNow()
		}
	}

	step("install", c.testInstallOfTheLastRelease)
	c.waitComplete(t)
	for i, team := range qemuTeams {
		c.Run(t, fromManual(t, "README.md", `(kubectl apply -f \S+)`)+" -n "+team)
		c.startVM(t, team, c.Nodes[1-i])
	}
	step("upgrade", c.testUpgrade)
	step("pull", c.testFailingPull)
	step("switches", c.testNewSwitches)
	step("restarts", c.testRestarts)
	step("duties", c.testDuties)
	step("reboot", c.testReboot)
	step("encryption", c.testEncryption)
	step("migration", c.testMigration)
	step("removal", c.testRemoval)
}

func (c *qemuCluster) bareHostFile(node string) string { return filepath.Join(c.Dir, node, "bare") }

func (c *qemuCluster) testInstallOfTheLastRelease(t *testing.T) {
	for i, node := range c.Nodes {
		must(t, os.WriteFile(c.bareHostFile(node), []byte(c.Node(node).Run(t, bareHost)), 0o600))
		c.Run(t, "kubectl create namespace "+qemuTeams[i])
	}
	c.Run(t, withLongTimeouts(readmeInstall(t, "bin/released/deploy/chart", "released")))
}

func (c *qemuCluster) testUpgrade(t *testing.T) {
	before := c.Run(t, switchContainers)
	c.serveImage(t, testcluster.Image, "kvnet:v2")
	page := openPage(t, c.Cluster, "upgrading", "--wait", withLongTimeouts("--wait"))
	c.Run(t, fmt.Sprintf("helm -n kvnet get values kvnet -o yaml | sed 's/tag: .*/tag: v2/' >%s/values.yaml", page.dir))
	page.follow(t, 1)
	c.waitComplete(t)
	if after := c.Run(t, switchContainers); after != before {
		t.Errorf("the switches were %s, and are %s", before, after)
	}
	c.requireConnections(t)
}

func (c *qemuCluster) testFailingPull(t *testing.T) {
	before := c.Run(t, switchContainers)
	commands := strings.NewReplacer("tag=v2", "tag=missing", "10m", "20s").Replace(switchUpdate(t, c.Nodes[0]))
	refused(t, c.Shell, "set +e\n"+commands, "timed out") // a reader's shell goes on after an error
	c.Until(t, "kubectl -n kvnet get pods -l app.kubernetes.io/name=kvnet-switch-image", "ImagePull")
	if after := c.Run(t, switchContainers); after != before {
		t.Errorf("the switches were %s, and are %s", before, after)
	}
	c.requireConnections(t)
}

func (c *qemuCluster) testNewSwitches(t *testing.T) {
	c.serveImage(t, testcluster.SwitchImage, "kvnet-openvswitch:v2")
	for i, node := range c.Nodes {
		if gateway := c.gateway(t, qemuTeams[i]); gateway != node {
			t.Fatalf("%s has no router, so its restart would show nothing", node)
		}
		commands := strings.TrimSpace(strings.Replace(switchUpdate(t, node), "10m", "30m", 1))
		if i > 0 {
			commands = commands[strings.LastIndex(commands, "\n"):]
		}
		t.Log(c.Run(t, commands))
		pod := c.waitPod(t, "kvnet-switch", node)
		c.Until(t, "kubectl -n kvnet get -o 'jsonpath={.spec.containers[0].image}' "+pod, ":v2")
		c.Until(t, "kubectl -n kvnet logs "+pod, "restoring rules", "Open vSwitch is running")
		c.waitComplete(t)
		c.requireConnections(t)
	}
	c.Node(c.Nodes[0]).Run(t, "sleep 6") // until the routers no longer wait
	c.requireConnections(t)
	t.Log(c.Run(t, "kubectl -n kvnet logs daemonset/kvnet | grep -E 'switch (dis)?connected'"))
}

func (c *qemuCluster) testRestarts(t *testing.T) {
	for i, daemonSet := range []string{"kvnet", "kvnet-agent"} {
		c.Run(t, "kubectl -n kvnet delete "+c.waitPod(t, daemonSet, c.Nodes[i]))
	}
	c.waitPod(t, "kvnet", c.Nodes[0])
	c.waitPod(t, "kvnet-agent", c.Nodes[1])
	c.waitComplete(t)
	c.requireConnections(t)
}

const loggedDeny = `
apiVersion: kvnet.io/v1alpha1
kind: FirewallPolicy
metadata: {name: no-smtp}
spec: {priority: 100, action: Deny, log: Denied, namespaceSelector: {}, egress: [{protocol: TCP, port: 25}]}
`

var failingTask = regexp.MustCompile(`(?m)^kvnet_agent_task_failing\S* 1`)

// testDuties has the agent work with the chart's capabilities, under seccomp and AppArmor.
func (c *qemuCluster) testDuties(t *testing.T) {
	team := qemuTeams[0]
	vm := c.vms[team]
	node := vm.Simulated.Node()
	metrics := fmt.Sprintf("curl -fsS --max-time 120 http://%s:9301/metrics", c.NodeIP(node))
	c.Apply(t, loggedDeny)

	name := c.Run(t, "kubectl get kport vm1.app -o 'jsonpath={.status.dnsName}' -n "+team)
	resolver := netip.MustParseAddr(strings.Fields(vm.Lease["dns"])[0])
	testcluster.Eventually(t, "the agent answers DHCP and DNS", func() error {
		if _, err := probe.Lease(t.Context(), vm.NS, "eth0"); err != nil {
			return err
		}
		if err := dnstest.Expect(harness.Context(t, 30*time.Second), vm.NS, resolver, name, dns.TypeA, vm.IP.String()); err != nil {
			return err
		}
		_, err := c.Try(metrics + ` | grep -cE '(result="handled",task="dhcp"|dns_queries_total.result="local"). [1-9]' | grep -x 2`)
		return err
	})

	smtp := harness.ServeTCP(t, c.External, netip.AddrPortFrom(testcluster.ExternalIP, 25))
	agent := c.waitPod(t, "kvnet-agent", node)
	testcluster.Eventually(t, "the agent logs a denied connection", func() error {
		if _, err := probe.AskTCP(harness.Context(t, 3*time.Second), vm.NS, 0, smtp.Address); err == nil {
			return fmt.Errorf("%s is open", smtp.Address)
		}
		_, err := c.Try("kubectl -n kvnet logs " + agent + ` | grep '"policy":"no-smtp"'`)
		return err
	})
	c.requireClosed(t, vm.NS, netip.AddrPortFrom(c.NodeIP(c.gateway(t, team)), kubeletPort))

	testcluster.Eventually(t, "no task fails", func() error {
		if failing := failingTask.FindAllString(c.Run(t, metrics), -1); failing != nil {
			return fmt.Errorf("%q", failing)
		}
		return nil
	})
	c.Node(node).Until(t, `ip -br link; cd /proc/$(pgrep -xf '/kvnet agent'); cat attr/current status`, "ovs-system", "(enforce)", "Seccomp:\t2")
	if out := c.Run(t, testcluster.Kvnet+"check"); !strings.HasPrefix(out, "Problems: 0. Warnings: 0.") || strings.Contains(out, "on that node") {
		t.Errorf("kvnet check prints:\n%s", out)
	}
	c.requireConnections(t)
}

func (c *qemuCluster) testReboot(t *testing.T) {
	node := c.Nodes[1]
	withVM := qemuTeams[0]
	withRouter := qemuTeams[1]
	c.requireNoDenials(t, node)
	c.Node(node).Run(t, "sync")
	c.PowerOff(t, node)
	func() {
		defer c.PowerOn(t, node)
		c.hold(t, withRouter)
		c.Until(t, "kubectl get kport vm1.app -n "+withVM, "SwitchDown")
	}()
	c.waitComplete(t)
	before := c.vms[withVM]
	before.Stop(t)
	c.startVM(t, withVM, node)
	if vm := c.vms[withVM]; vm.IP != before.IP || vm.MAC != before.MAC {
		t.Errorf("the VM had %s and %s, and has %s and %s", before.IP, before.MAC, vm.IP, vm.MAC)
	}
	c.requireConnections(t)
}

func (c *qemuCluster) testMigration(t *testing.T) {
	target := c.Nodes[0]
	c.vms[qemuTeams[0]].Migrate(t, target)
	c.Until(t, "kubectl -n kvnet logs "+c.waitPod(t, "kvnet-agent", target), "copied the connections of a migrated VM")
	c.requireConnections(t)
}

func (c *qemuCluster) testRemoval(t *testing.T) {
	c.Run(t, withLongTimeouts(uninstall))
	c.requireConnections(t)
	for _, vm := range c.vms {
		vm.Stop(t)
	}
	c.Run(t, withLongTimeouts(hostCleanup(t)))
	for _, node := range c.Nodes {
		before, err := os.ReadFile(c.bareHostFile(node))
		must(t, err)
		c.requireBare(t, node, string(before))
		c.requireNoDenials(t, node)
	}
}

func (c *qemuCluster) requireNoDenials(t *testing.T, node string) {
	t.Helper()
	if denials := c.Node(node).Run(t, `dmesg | sed -n '/apparmor="DENIED"/p'`); denials != "" {
		t.Errorf("on %s:\n%s", node, denials)
	}
}
