package kubelets

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/kubernetes/internal/testcluster"
)

// chartValues make agents renew several times during the test, and export what the dashboard shows.
const chartValues = "--set servers.settings.agent-cert-lifetime=1m,metrics.traffic=true"

// The subtests share one installation. Each one starts its own VMs and can run alone.
func TestChart(t *testing.T) {
	c := testcluster.Start(t, "cp1", "w1", "w2")
	c.Install(t, chartValues)
	c.Apply(t, outside+red.manifest()+green.manifest())

	for _, sub := range []struct {
		name string
		test func(*testing.T, *testcluster.Cluster)
	}{
		{"REST needs TLS and the generated account", testREST},
		{"guest gets a lease, is reached and migrates", testGuest},
		{"balanced connections survive a guest's migration", testBalancedGuest},
		{"pod gets nothing from OVSDB or OpenFlow", testControlPorts},
		{"pod cannot inject tunnel packets", testTunnelInjection},
		{"full conntrack zone affects no other tenant", testConntrackZones},
		{"credentials count only for their node", testNodeIdentity},
		{"Prometheus feeds the dashboard", testMonitoring},
		{"renewal loses no packet", testRenewal},
		{"killed agent loses no packet", testKilledAgent},
		{"upgrade loses no packet", testUpgrade},
		{"node with an expired certificate comes back", testExpiredNode},
		{"uninstall and reinstall lose no packet", testUninstall},
		{"cleanup restores the hosts", testCleanup}, // last: it removes kvnet
	} {
		t.Run(sub.name, func(t *testing.T) { sub.test(t, c) })
	}
}

// outside has what the tenants share. The objects are in the chart's namespace, where ONOS-style networks count.
const outside = `
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata:
  name: outside
  namespace: kvnet
  annotations:
    network-config: >-
      {"type":"FLAT","mtu":1500,"cidr":"203.0.113.0/24","gatewayIp":"203.0.113.1","ipPool":{"start":"203.0.113.200","end":"203.0.113.250"}}
---
apiVersion: kubevirt.io/v1
kind: SecurityGroup
metadata: {name: open}
spec:
  id: open
  name: open
  rules:
  - {id: open-out, securityGroupId: open, direction: egress}
  - {id: open-in, securityGroupId: open, direction: ingress}
`

// tenant is a VXLAN network with a router, and the VMs NAME-web and NAME-client. The first has a floating IP.
type tenant struct {
	name    string
	segment byte
}

var red, green = tenant{"red", 10}, tenant{"green", 20}

func (n tenant) floatingIP() netip.Addr {
	return netip.AddrFrom4([4]byte{203, 0, 113, 100 + n.segment})
}

func (n tenant) network() string {
	return fmt.Sprintf(`
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata:
  name: %[1]s
  namespace: kvnet
  annotations:
    network-config: >-
      {"type":"VXLAN","segmentId":"%[2]d","mtu":1450,"cidr":"10.%[2]d.0.0/24","gatewayIp":"10.%[2]d.0.1","defaultRoute":true,
      "ipPool":{"start":"10.%[2]d.0.20","end":"10.%[2]d.0.99"}}
spec:
  config: '{"cniVersion":"1.0.0","name":"%[1]s","type":"kvnet","mtu":1450}'
`, n.name, n.segment)
}

func (n tenant) manifest() string {
	return n.network() + fmt.Sprintf(`
---
apiVersion: kubevirt.io/v1
kind: VirtualRouter
metadata: {name: %[1]s}
spec:
  name: %[1]s
  mac: "02:00:00:00:01:%[2]d"
  internal: [%[1]s]
  external: {network: outside, ip: 203.0.113.%[2]d}
  enableSnat: true
  peerRouter: {ip: 203.0.113.1}
---
apiVersion: kubevirt.io/v1
kind: FloatingIP
metadata: {name: %[1]s}
spec: {id: %[1]s, routerName: %[1]s, networkName: outside, floatingIp: %[3]s, vmName: %[1]s-web, fixedIp: 10.%[2]d.0.11}
`, n.name, n.segment, n.floatingIP()) +
		n.vm("web", fmt.Sprintf(`interfaces: '[{"network":"%s","ipAddress":"10.%d.0.11"}]'`, n.name, n.segment)) + n.vm("client", "")
}

func (n tenant) vm(role, annotation string) string {
	manifest := testcluster.Manifest(n.name+"-"+role, n.name, `{annotations: {securityGroups: '["open"]', `+annotation+`}}`)
	return strings.Replace(manifest, "metadata: {", "metadata: {namespace: kvnet, ", 1)
}

// start runs NAME-web on w1 and NAME-client on w2.
func (n tenant) start(t *testing.T, c *testcluster.Cluster) (web, client *testcluster.VM) {
	t.Helper()
	web, client = c.StartVM(t, "kvnet", n.name+"-web", "w1"), c.StartVM(t, "kvnet", n.name+"-client", "w2")
	testcluster.Ping(t, client.NS, web.IP)
	return web, client
}

func testREST(t *testing.T, c *testcluster.Cluster) {
	const path = "/onos/kubevirtnetworking/network"
	// The command that the chart's notes give.
	account := c.Run(t, `eval "$(helm -n kvnet get notes kvnet | grep 'get secret')"`)
	curl := "curl -fsS --cacert <(" + restCA + ") " + restAt(c, "cp1") + path
	c.Until(t, curl+" -u "+account, `"red"`)
	refused(t, c.Shell, curl+" -u onos:rocks", "401")
	refused(t, c.Shell, fmt.Sprintf("curl -fsS -u %s http://%s:8181%s", account, c.NodeIP("cp1"), path), "400")
}

func testGuest(t *testing.T, c *testcluster.Cluster) {
	guest := c.StartGuest(t, "kvnet", "red-web", "w1")
	if got := fmt.Sprint(guest.IP, " ", guest.Lease["router"], " ", guest.Lease["mtu"]); got != "10.10.0.11 10.10.0.1 1450" {
		t.Errorf("address, router and MTU of the lease: %s", got)
	}
	fetch := fmt.Sprint("curl -fsS --max-time 10 http://", red.floatingIP())
	c.Until(t, fetch, guest.MAC)
	conn, err := dial(c.External, "tcp", netip.AddrPortFrom(red.floatingIP(), 7))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	echo(t, conn, "before the migration")

	pings := testcluster.StartTraffic(t, c.External, red.floatingIP())
	guest.Migrate(t, "w2")
	// The guest misses what arrives while it is paused, for a time that depends on the machine.
	t.Log("pings during the migration:", pings.Stop(t))
	echo(t, conn, "after the migration")
	c.Until(t, fetch, guest.MAC)
	c.Until(t, testcluster.Kvnet+"describe port "+guest.MAC+" | grep -i binding", "w2")

	service := serveTCP(t, c)
	if out, err := guest.Exec(fmt.Sprint("echo | nc ", service.Addr(), " ", service.Port())); err != nil || !strings.HasPrefix(out, red.floatingIP().String()+":") {
		t.Errorf("the external host sees the guest as %q: %v", out, err)
	}
}

// serveTCP runs a service on the external host that tells its clients their addresses.
func serveTCP(t *testing.T, c *testcluster.Cluster) netip.AddrPort {
	return harness.ServeTCP(t, c.External, netip.AddrPortFrom(testcluster.ExternalIP, 7000)).Address
}
