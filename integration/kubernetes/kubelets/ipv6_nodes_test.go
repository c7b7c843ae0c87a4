package kubelets

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/kubernetes/internal/testcluster"
	"kvnet/integration/probe"
	"kvnet/model"
)

// startIPv6VM starts a VM in the Network app of the namespace default, and returns its IPv6 address.
func startIPv6VM(t *testing.T, c *testcluster.Cluster, name, node string) (*testcluster.VM, netip.Addr) {
	t.Helper()
	c.Apply(t, testcluster.Manifest(name, "app", "{labels: {app: "+name+"}}"))
	vm := c.StartVM(t, "default", name, node)
	ip := netip.MustParseAddr(c.Until(t, "kubectl get kport "+name+".net -o 'jsonpath={.status.addresses[1]}'", ":"))
	subnet := netip.PrefixFrom(ip, 64)
	// The guest has no DHCPv6 client.
	script := fmt.Sprintf("sysctl -w net.ipv6.conf.eth0.disable_ipv6=0; ip address add %s dev eth0 nodad; ip route replace ::/0 via %s",
		subnet, subnet.Masked().Addr().Next())
	if out, err := vm.NS.Command(t.Context(), "sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
	return vm, ip
}

const ipv6Service = `
apiVersion: kvnet.io/v1alpha1
kind: SecurityGroup
metadata: {name: web}
spec:
  vmSelector: {matchLabels: {app: vm2}}
  ipFamilies: [IPv4, IPv6]
  ingress: [{protocol: TCP, port: 8080}, {network: app}]
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  type: LoadBalancer
  loadBalancerClass: kvnet.io/lb
  allocateLoadBalancerNodePorts: false
  selector: {app: vm2}
  ports: [{port: 80, targetPort: 8080}]
`

func TestTheChartOnNodesWithOnlyIPv6(t *testing.T) {
	c := testcluster.StartWithFamilies(t, []model.Family{model.IPv6}, "node1", "node2", "node3")
	for _, shell := range []testcluster.Shell{c.Shell, c.Node("node1")} {
		if addresses := shell.Run(t, "ip -4 -o address show scope global"); addresses != "" {
			t.Fatalf("a machine has IPv4: %s", addresses)
		}
	}
	c.Run(t, "kubectl create namespace kvnet")
	c.Until(t, "helm install kvnet deploy/chart -n kvnet --dry-run=server --set nodeEgress=true", "Set tunnelFamily=ipv6", "nodeEgress needs IPv4")

	// These hosts have their own Open vSwitch.
	openPage(t, c, "ipv6-nodes#install", "registry.example.net", "localhost", "tag=v1", "tag=latest", "enabled: true", "enabled: false").finish(t)
	c.WaitComplete(t)
	openPage(t, c, "ipv6-nodes#give-vms-a-way-out").finish(t)
	c.Run(t, "ip route add 2001:db8:100::/64 via $(kubectl get krouter edge -o 'jsonpath={.status.upstreamRoutes[0].nextHop}')")
	openPage(t, c, "ipv6-nodes#check-it").finish(t)

	// At least one of the VMs is not on the router's node.
	vm1, ip1 := startIPv6VM(t, c, "vm1", c.Nodes[0])
	vm2, ip2 := startIPv6VM(t, c, "vm2", c.Nodes[1])
	if mtu := vm1.Lease["mtu"]; mtu != "1430" {
		t.Errorf("the VM has the MTU %s", mtu)
	}
	testcluster.Ping(t, vm1.NS, vm2.IP)
	outside := harness.ServeTCP(t, c.External, netip.AddrPortFrom(testcluster.ExternalIP6, 7000)).Address
	for vm, ip := range map[*testcluster.VM]netip.Addr{vm1: ip1, vm2: ip2} {
		testcluster.Ping(t, vm.NS, testcluster.ExternalIP6)
		if seen := connect(t, vm.NS, outside); seen != ip {
			t.Errorf("%s leaves with %s, want %s", vm.Name, seen, ip)
		}
	}
	if _, err := dial(vm1.NS, "tcp", netip.AddrPortFrom(testcluster.ExternalIP, 7000)); !errors.Is(err, syscall.ENETUNREACH) {
		t.Errorf("IPv4 to the outside is not refused: %v", err)
	}

	for _, ip := range []netip.Addr{vm2.IP, ip2} { // inside its network, the Service has a VIP of each family
		harness.ServeTCP(t, vm2.NS, netip.AddrPortFrom(ip, 8080))
	}
	c.Apply(t, ipv6Service)
	vip := netip.MustParseAddr(c.Until(t, "kubectl get service web -o 'jsonpath={.status.loadBalancer.ingress[*].ip}'", "2001:db8:100:"))
	testcluster.Eventually(t, "the Service", func() error {
		_, err := probe.AskTCP(harness.Context(t, 3*time.Second), c.External, 0, netip.AddrPortFrom(vip, 80))
		return err
	})
	waitWarnings(t, c)
}

func TestTheChartMovesDualStackNodesToIPv6AndBack(t *testing.T) {
	c := testcluster.StartWithFamilies(t, model.Families[:], "node1", "node2", "node3")
	c.Install(t)
	c.Apply(t, "{apiVersion: kvnet.io/v1alpha1, kind: Network, metadata: {name: app}, spec: {cidr: 10.10.0.0/24, mtu: 1400}}")
	c.Apply(t, testcluster.Manifest("vm1", "app", "{}")+testcluster.Manifest("vm2", "app", "{}"))
	vm1, vm2 := c.StartVM(t, "default", "vm1", c.Nodes[0]), c.StartVM(t, "default", "vm2", c.Nodes[1])
	testcluster.Ping(t, vm1.NS, vm2.IP)
	conn, err := probe.OpenTCP(harness.Context(t, testcluster.Limit), vm1.NS, harness.ServeTCP(t, vm2.NS, netip.AddrPortFrom(vm2.IP, 7)).Address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, step := range []struct{ section, management, data string }{
		{"move-a-running-cluster", "2001:db8::", "fd00:10:89::"},
		{"move-back", "203.0.113.", "10.89.0."},
	} {
		openPage(t, c, "ipv6-nodes#"+step.section).finish(t)
		for i, node := range c.Nodes {
			c.Until(t, testcluster.Kvnet+"get node "+node, fmt.Sprint(step.management, 11+i), " COMPLETE")
		}
		// The userspace datapath needs br-phy, whose address only the annotation can name.
		var annotate strings.Builder
		for i, node := range c.Nodes {
			fmt.Fprintf(&annotate, "kubectl annotate --overwrite node %s sonaproject.github.io/data-ip=%s%d\n", node, step.data, 11+i)
		}
		c.Run(t, annotate.String())
		for i, node := range c.Nodes {
			c.Until(t, testcluster.Kvnet+"get node "+node, fmt.Sprint(step.data, 11+i), " COMPLETE")
		}
		waitWarnings(t, c)
		if err := conn.Echo(step.section, testcluster.Limit); err != nil {
			t.Fatal(err)
		}
	}
}

func TestTunnelFamilyChangesOnlyTheServers(t *testing.T) {
	tools := testcluster.Tools(t)
	const ipv6 = "--set tunnelFamily=ipv6 "
	refused(t, tools, render+"--set tunnelFamily=dual", "tunnelFamily")
	refused(t, tools, render+"--set servers.settings.tunnel-family=ipv6", "set tunnelFamily")
	// An upgrade with --reuse-values lacks the value.
	for flags, want := range map[string]bool{"": false, "--set tunnelFamily=null": false, ipv6: true} {
		if got := strings.Contains(tools.Run(t, render+flags), "KVNET_TUNNEL_FAMILY"); got != want {
			t.Errorf("with %q the servers get the flag: %t", flags, got)
		}
	}
	const nodes = render + "--set openvswitch.enabled=true -s templates/switches.yaml -s templates/agents.yaml "
	if tools.Run(t, nodes) != tools.Run(t, nodes+ipv6) {
		t.Error("tunnelFamily changes the pods of switches or agents")
	}
}
