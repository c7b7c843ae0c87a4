package kubelets

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/kubernetes/internal/testcluster"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
)

// combinedCluster has two teams on nodes that each run a server, routers and VMs, and have one interface.
type combinedCluster struct {
	*testcluster.Cluster
	blue, red *team

	// test outlives the subtests, as the pings do.
	test *testing.T
	// pings go to each node's own address, from before the installation.
	pings map[string]*testcluster.Traffic
	// networks are the outputs of hostNetwork before the installation.
	networks map[string]string
}

// hostNetwork prints what kvnet must leave as it is.
const hostNetwork = "cat /sys/class/net/br0/{address,mtu}; ip -4 -br address show br0; ip route show default; basename $(readlink /sys/class/net/eth0/master)"

// startCombined installs the chart. Each team has its VMs on all nodes.
func startCombined(t *testing.T, nodes ...string) *combinedCluster {
	c := &combinedCluster{Cluster: testcluster.Start(t, nodes...), test: t, pings: map[string]*testcluster.Traffic{}, networks: map[string]string{}}
	for _, node := range nodes {
		c.networks[node] = c.Node(node).Run(t, hostNetwork)
		c.pings[node] = testcluster.StartTraffic(t, c.External, c.NodeIP(node))
	}
	c.Install(t)
	c.Run(t, "kubectl apply -f "+providerFile)
	hosts := [3]string(slices.Repeat(nodes, 3))
	c.blue, c.red = startTeam(t, c.Cluster, "blue", hosts), startTeam(t, c.Cluster, "red", hosts)
	return c
}

// The subtests share one installation, and each can run alone.
func TestThreeNodesWithOneInterface(t *testing.T) {
	c := startCombined(t, "node1", "node2", "node3")
	t.Run("teams", c.testTeams)
	t.Run("guest migrates to and from its router's node", c.testMigration)
	t.Run("upgrade loses no packet", c.testUpgrade)
	t.Run("node with the routers and the leader loses power", c.testPowerLoss)
	c.finish(t)
}

func TestOneNodeWithOneInterface(t *testing.T) {
	c := startCombined(t, "node1")
	t.Run("teams", c.testTeams)
	t.Run("upgrade loses no packet", c.testUpgrade)
	t.Run("runVMs stays while VMs run", func(t *testing.T) {
		const annotate = "kubectl annotate node node1 sonaproject.github.io/gateway-config"
		pings := testcluster.StartTraffic(t, c.blue.db.NS, testcluster.ExternalIP)
		c.Run(t, annotate+`='{"gatewayBridgeName":"outside"}'`)
		defer c.Run(t, annotate+"-")
		c.Until(t, "kubectl describe node node1", "runVMs is no longer set")
		pings.RequireNoLoss(t)
	})
	t.Run("reboot", func(t *testing.T) {
		c.reboot(t, "node1", func() {})
		c.restartVM(t, c.blue, c.blue.db)
	})
	c.finish(t)
}

// finish removes kvnet, and checks that the nodes kept their networks all the time.
func (c *combinedCluster) finish(t *testing.T) {
	unchanged := func(when string) {
		for node, want := range c.networks {
			if got := c.Node(node).Run(t, hostNetwork); got != want {
				t.Errorf("%s, %s has:\n%s\nwant:\n%s", when, node, got, want)
			}
		}
	}
	unchanged("with kvnet")
	for _, vm := range slices.Concat(c.blue.vms(), c.red.vms()) {
		vm.Stop(t)
	}
	t.Run("cleanup restores the hosts", func(t *testing.T) { testCleanup(t, c.Cluster) })
	unchanged("at the end")
	for _, node := range c.Nodes {
		c.pings[node].RequireNoLoss(t)
	}
}

func (c *combinedCluster) testTeams(t *testing.T) {
	testTeamsConnect(t, c.Cluster, c.blue, c.red)
	testTeamsAreIsolated(t, c.blue, c.red)
	// The nodes are hosts of the external network, also the one that has the router.
	for _, node := range c.Nodes {
		testcluster.Ping(t, c.blue.db.NS, c.NodeIP(node))
		c.Node(node).Until(t, fmt.Sprint("busybox ping -c 1 -W 5 ", c.blue.floatingIP))
	}
}

const guestObjects = `
apiVersion: kvnet.io/v1alpha1
kind: SecurityGroup
metadata: {name: guest}
spec: {vmSelector: {matchLabels: {app: guest}}, ingress: [{protocol: TCP, port: 7}]}
---
apiVersion: kvnet.io/v1alpha1
kind: FloatingIP
metadata: {name: guest}
spec: {vm: guest}`

func (c *combinedCluster) testMigration(t *testing.T) {
	if _, err := c.Feed(guestObjects+testcluster.Manifest("guest", "app", "{labels: {app: guest}}"), "kubectl apply -f - -n blue"); err != nil {
		t.Fatal(err)
	}
	gateway := c.blue.admin.Until(t, routerNode, "node")
	others := c.without(gateway)
	guest := c.StartGuest(t, "blue", "guest", others[0])
	floatingIP := netip.MustParseAddr(c.blue.admin.Until(t, "kubectl get kfip guest -o 'jsonpath={.status.externalAddress}'", "203.0.113."))
	conn, err := dial(c.External, "tcp", netip.AddrPortFrom(floatingIP, 7))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	echo(t, conn, "before the migrations")

	outside := serveTCP(t, c.Cluster)
	for _, node := range []string{gateway, others[1]} {
		guest.Migrate(t, node)
		echo(t, conn, "on "+node)
		out, err := guest.Exec(fmt.Sprint("echo | nc ", outside.Addr(), " ", outside.Port()))
		if err != nil || !strings.HasPrefix(out, floatingIP.String()+":") {
			t.Errorf("the external host sees the guest on %s as %q: %v", node, out, err)
		}
		if now := c.blue.admin.Run(t, routerNode); now != gateway {
			t.Fatalf("the router has moved from %s to %q", gateway, now)
		}
	}
}

func (c *combinedCluster) testUpgrade(t *testing.T) {
	streams := []*testcluster.Traffic{
		testcluster.StartTraffic(t, c.blue.db.NS, c.blue.web1.IP),
		testcluster.StartTraffic(t, c.blue.db.NS, testcluster.ExternalIP),
		testcluster.StartTraffic(t, c.External, c.blue.floatingIP),
	}
	upgrade(t, c.Cluster)
	// A VM starts only when a new server programs its node.
	if _, err := c.Feed(testcluster.Manifest("late", "db", "{}"), "kubectl apply -f - -n blue"); err != nil {
		t.Fatal(err)
	}
	testcluster.Ping(t, c.StartVM(t, "blue", "late", c.Nodes[0]).NS, testcluster.ExternalIP)
	for _, s := range streams {
		s.RequireNoLoss(t)
	}
}

// The node takes one of red's VMs with it, and none of blue's.
func (c *combinedCluster) testPowerLoss(t *testing.T) {
	victim := leader(t, c.Cluster)
	i := slices.Index(c.Nodes, victim)
	c.blue.vms()[i].Migrate(t, c.without(victim)[0])
	// A direct connection to a port of the Service would survive only if its client sent first (docs/reference/connections.md).
	const sshPort = 22
	c.blue.admin.Apply(t, fmt.Sprintf(`
apiVersion: kvnet.io/v1alpha1
kind: SecurityGroup
metadata: {name: ssh}
spec: {vmSelector: {matchLabels: {app: web}}, ingress: [{protocol: TCP, port: %d}]}`, sshPort))
	harness.ServeTCP(t, c.blue.web1.NS, netip.AddrPortFrom(c.blue.web1.IP, sshPort))
	c.moveRouters(t, victim)

	outside := serveTCP(t, c.Cluster)
	connections := map[string]*probe.Connection{
		"SNAT":                  hold(t, c.blue.db.NS, outside),
		"from a floating IP":    hold(t, c.blue.web1.NS, outside),
		"to a floating IP":      hold(t, c.External, netip.AddrPortFrom(c.blue.floatingIP, sshPort)),
		"Service, from outside": hold(t, c.External, c.blue.service()),
		"Service, from a VM":    hold(t, c.blue.db.NS, c.blue.service()),
		"between networks":      hold(t, c.blue.db.NS, netip.AddrPortFrom(c.blue.web2.IP, webPort)),
	}
	if c.red.db.Simulated.Node() != victim {
		connections["red's SNAT"] = hold(t, c.red.db.NS, outside)
	} else {
		connections["from red's floating IP"] = hold(t, c.red.web1.NS, outside)
	}
	requireConnections := func(when string) {
		t.Helper()
		for name, conn := range connections {
			if err := conn.Echo(when, testcluster.Limit); err != nil {
				t.Fatalf("connection %q, %s: %v", name, when, err)
			}
		}
		connect(t, c.blue.db.NS, outside)
		connect(t, c.External, c.blue.service())
	}

	c.reboot(t, victim, func() { requireConnections("while " + victim + " is off") })
	requireConnections("after the reboot")
	c.moveRouters(t, victim)
	requireConnections("with the routers back on " + victim)
	c.restartVM(t, c.red, c.red.vms()[i])
}

// reboot cuts a node's power, calls whileOff, and waits until the node and its server are back.
func (c *combinedCluster) reboot(t *testing.T, node string, whileOff func()) {
	t.Helper()
	c.pings[node].RequireNoLoss(t)
	c.PowerOff(t, node)
	func() {
		defer func() { // also after a failure, for the other subtests
			c.PowerOn(t, node)
			c.pings[node] = testcluster.StartTraffic(c.test, c.External, c.NodeIP(node))
		}()
		whileOff()
	}()
	c.Until(t, "curl -fsS --max-time 10 --cacert <("+restCA+") "+restAt(c.Cluster, node)+"/readyz")
	c.WaitComplete(t)
}

// restartVM starts a VM again whose node has lost power, and requires it to reach the external network.
func (c *combinedCluster) restartVM(t *testing.T, x *team, vm *testcluster.VM) {
	t.Helper()
	node := vm.Simulated.Node()
	vm.Stop(t)
	testcluster.Ping(t, c.StartVM(t, x.name, vm.Name, node).NS, testcluster.ExternalIP)
}

// routerNode prints the gateway of a team's router.
const routerNode = "kubectl get krouter edge -o 'jsonpath={.status.gatewayNode}'"

// moveRouters moves both teams' routers to a node, and leaves all nodes free to take them.
func (c *combinedCluster) moveRouters(t *testing.T, node string) {
	t.Helper()
	for _, command := range []string{"drain --timeout 3m ", "undrain "} {
		for _, other := range c.without(node) {
			c.Run(t, testcluster.Kvnet+"gateway "+command+other)
		}
	}
	c.blue.admin.Until(t, routerNode, node)
	c.red.admin.Until(t, routerNode, node)
}

// without returns the other nodes.
func (c *combinedCluster) without(node string) []string {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n string) bool { return n == node })
}

// vms are in the order of startTeam's nodes.
func (x *team) vms() []*testcluster.VM { return []*testcluster.VM{x.web1, x.web2, x.db} }

// hold opens a connection that lasts until the test ends.
func hold(t *testing.T, ns *netns.NS, service netip.AddrPort) *probe.Connection {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testcluster.Limit)
	defer cancel()
	conn, err := probe.OpenTCP(ctx, ns, service)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}
