package agent

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/model"
	"kvnet/northbound/api"
)

var (
	egressNetwork = testbed.Network{ID: "egress", CIDR: "169.254.192.0/18"}
	// nicAddresses are those with which the hosts reach the external host.
	nicAddresses = map[string]netip.Addr{w1: netip.MustParseAddr("172.16.0.11"), w2: netip.MustParseAddr("172.16.0.12")}
	outsideWeb   = netip.AddrPortFrom(internet, 80)
)

// attempt limits a connection that is tried again if it fails.
const attempt = 3 * time.Second

// egressSite has two combined nodes whose routers leave with the hosts' addresses, and two tenants with equal addresses.
type egressSite struct {
	*site
	tenants []tenant
	// listeners are on the hosts and on the external host. Each accepts connections to all its addresses on ports 53 and 80.
	listeners map[string]*netns.NS
}

// podNAT is the masquerading that every pod network has. With it, the host tracks all connections.
const podNAT = `nft add table ip pods; nft add chain ip pods postrouting '{ type nat hook postrouting priority 100; }'
	nft add rule ip pods postrouting ip saddr 10.244.0.0/16 masquerade`

const egressState = `nft list ruleset; ip -o link | grep -c kvnet-egress || true; ip -br address show eth2; ip route; ip rule`

func newEgressSite(t *testing.T, agentFlags ...string) (s *egressSite, before map[string]string) {
	t.Helper()
	return newEgressSiteOf(t, lab.BareConfig{Workers: 2, Combined: 2}, nil, agentFlags...)
}

// newEgressSiteOf may have further workers, which are no gateways.
func newEgressSiteOf(t *testing.T, c lab.BareConfig, serverFlags []string, agentFlags ...string) (s *egressSite, before map[string]string) {
	t.Helper()
	testenv.NeedPrograms(t, "conntrack")
	s = &egressSite{site: newHosts(t, c, serverFlags...)}
	s.listeners = map[string]*netns.NS{lab.External: s.Lab.Host(lab.External).NS}
	before = map[string]string{}
	for node, ip := range nicAddresses {
		s.Shell(node, fmt.Sprintf(`ovs-vsctl del-manager; ip link set lo up; sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.eth2.disable_ipv6=1
			ip address add %s/24 dev eth2; ip route add default via %s
			%s`, ip, lab.PeerIP, podNAT))
		before[node], s.listeners[node] = s.Shell(node, egressState), s.Node(node).NS
	}
	for _, ns := range s.listeners {
		harness.ServeTCP(t, ns, netip.AddrPortFrom(netip.IPv4Unspecified(), 53))
		harness.ServeTCP(t, ns, netip.AddrPortFrom(netip.IPv4Unspecified(), 80))
	}
	nodes := s.NodeBody()
	for i := range nodes.Nodes[:c.Combined] {
		n := &nodes.Nodes[i]
		n.PhysIntfs = n.PhysIntfs[1:]
		n.GatewayBridgeName, n.PhysIntfs[0].Network, n.PhysIntfs[0].Intf = model.NodeEgress, model.NodeEgress, model.NodeEgress
	}
	s.Must(s.Ctx, http.MethodPost, server.NodePath, nodes)
	s.StartAgentsOn(s.Nodes(), append(agentFlags, "--node-egress")...)
	s.waitComplete(s.Nodes()...)
	s.Create(s.Ctx, "network", egressBody(nil))
	for segment := 1; segment <= 2; segment++ {
		s.tenants = append(s.tenants, s.addTenant(segment))
		s.Create(s.Ctx, "router", egressRouterBody(segment))
	}
	return s, before
}

func egressRouterBody(segment int) testbed.Object {
	router := testbed.RouterBody(fmt.Sprint("router", segment), fmt.Sprint("fa:16:3e:01:00:0", segment),
		egressNetwork.ID, egressNetwork.Address(10+segment).String(), fmt.Sprint("net", segment))
	router["peerRouter"] = testbed.Object{"ip": egressNetwork.Address(1)}
	return router
}

func egressBody(fields testbed.Object) testbed.Object {
	body := egressNetwork.Body()
	body["physicalNetwork"] = model.NodeEgress
	maps.Copy(body, fields)
	return body
}

func (s *egressSite) gateway(t tenant) string {
	s.T.Helper()
	r, err := s.Router(s.Ctx, fmt.Sprint("router", t.segment))
	s.NoError(err)
	return r.Gateway
}

func (s *egressSite) waitConnects(from *netns.NS, to netip.AddrPort) {
	s.T.Helper()
	s.Eventually(fmt.Sprintf("a connection from %s to %s", from.Name, to), func() error {
		_, err := probe.AskTCP(s.Within(attempt), from, 0, to)
		return err
	})
}

// connects reports whether a connection is established before a later one to the outside.
func (s *egressSite) connects(from *netns.NS, to netip.AddrPort) bool {
	s.T.Helper()
	connected, err := probe.ConnectsBefore(from, to, func() { s.waitConnects(from, outsideWeb) })
	s.NoError(err)
	return connected
}

// requireSource waits until a VM leaves with the address of its router's host, which is none of some.
func (s *egressSite) requireSource(t tenant, vm *lab.Host, dead ...string) {
	s.T.Helper()
	s.Eventually(vm.Name+" leaves with its gateway's address", func() error {
		seen, err := probe.AskTCP(s.Within(attempt), vm.NS, 0, outsideWeb)
		if gateway := s.gateway(t); err == nil && (seen.Addr().Unmap() != nicAddresses[gateway] || slices.Contains(dead, gateway)) {
			err = fmt.Errorf("it leaves with %s, and its router is on %s", seen, gateway)
		}
		return err
	})
}

func TestNodeEgressFollowsItsRouterAndIsCleanedUp(t *testing.T) {
	t.Parallel()
	s, before := newEgressSite(t)
	for _, tenant := range s.tenants {
		s.requireSource(tenant, tenant.vm1)
		s.requireSource(tenant, tenant.vm2)
	}
	red := s.tenants[0]
	s.NoError(probe.Ping(s.Within(timeout), red.vm1.NS, internet))

	s.Shell(s.gateway(red), "nft flush ruleset; "+podNAT) // as the restart of a firewall does
	s.requireSource(red, red.vm1)

	dead, survivor := s.gateway(red), red.vm1
	if dead == w1 {
		survivor = red.vm2
	}
	s.NoError(s.Node(dead).KillSwitch())
	s.requireSource(red, survivor, dead)
	s.NoError(s.Node(dead).StartSwitch(s.Ctx))
	s.requireSource(red, red.vm1)
	s.requireSource(red, red.vm2)

	for _, node := range s.Nodes() {
		s.Shell(node, "for port in $(ovs-vsctl --bare --columns=name find interface 'external_ids:iface-id!=none'); do ovs-vsctl del-port $port; done")
		s.cleanUp(node)
		if after := s.Shell(node, egressState); after != before[node] {
			t.Errorf("%s after cleanup:\n%s\nand before:\n%s", node, after, before[node])
		}
	}
}

func TestNodeEgressKeepsVMsOutOfTheCluster(t *testing.T) {
	t.Parallel()
	s, _ := newEgressSite(t)
	const private, linkLocal, listed, resolver, service, unknown = "10.244.0.5", "169.254.7.7", "198.51.100.7", "10.53.0.53", "203.0.113.99", "198.51.100.99"
	const clusterDNS, clusterIP = "10.96.0.10", "10.96.0.80"
	for _, ip := range []string{private, linkLocal, listed, resolver} {
		s.NoError(s.listeners[lab.External].IP(s.Ctx, "address", "add", ip+"/32", "dev", "eth0"))
	}
	for _, node := range s.Nodes() {
		s.Shell(node, fmt.Sprintf(`ip address add %s/32 dev lo; nft add table ip proxy
			for hook in prerouting output; do
				nft add chain ip proxy $hook "{ type nat hook $hook priority -100; }"; nft add rule ip proxy $hook ip daddr %s dnat to %s
				nft add rule ip proxy $hook ip daddr { %s, %s } ip protocol tcp dnat to %s:80
			done`, unknown, service, private, clusterDNS, clusterIP, linkLocal))
	}
	at := func(ip string, port uint16) netip.AddrPort { return netip.AddrPortFrom(netip.MustParseAddr(ip), port) }
	closed := map[string]netip.AddrPort{
		"a pod": at(private, 80), "a link-local address": at(linkLocal, 80), "a listed prefix": at(listed, 80),
		"a Service with a public address": at(service, 80), "an address of the host that kvnet does not know": at(unknown, 80),
		"the bridge": at("169.254.192.1", 80), "the DNS server on another port": at(resolver, 80), "another DNS server": at(private, 53),
		"a Service": at(clusterIP, 80),
		"w1":        at("192.0.2.11", 80), "w2": at("192.0.2.12", 80), "the tunnel endpoint of w1": at("10.0.0.11", 80), "that of w2": at("10.0.0.12", 80),
	}
	lists := testbed.Object{"dnses": []string{resolver, clusterDNS}, "blockedPrefixes": []string{"198.51.100.0/28"}}
	s.Update("network", egressNetwork.ID, egressBody(lists))
	s.WaitInstalled(s.Ctx)

	// A namespace on the host's bridge passes none of the switch's rules, so only the host can stop it.
	direct, err := s.AddNamespace(s.Ctx, "direct")
	s.NoError(err)
	s.NoError(lab.Veth(s.Ctx, direct, "eth0", s.Node(w1).NS, "direct"))
	s.Shell(w1, "ip link set direct master "+model.NodeEgress)
	s.NoError(direct.IP(s.Ctx, "address", "add", "169.254.200.1/18", "dev", "eth0"))
	s.NoError(direct.IP(s.Ctx, "route", "add", "default", "via", "169.254.192.1"))
	red := s.tenants[0]
	clients := []*netns.NS{direct, red.vm1.NS, s.tenants[1].vm2.NS}
	for _, from := range clients {
		s.waitConnects(from, at(resolver, 53))
		s.waitConnects(from, at(clusterDNS, 53))
	}
	for what, to := range closed {
		s.waitConnects(s.Node(w1).NS, to)
		for _, from := range clients {
			if s.connects(from, to) {
				t.Errorf("%s reaches %s (%s)", from.Name, what, to)
			}
		}
	}

	// The LAN cannot use a host as a way to its routers.
	inside := harness.ServeTCP(t, direct, at("169.254.200.1", 80))
	s.NoError(s.listeners[lab.External].IP(s.Ctx, "route", "add", egressNetwork.CIDR, "via", nicAddresses[w1].String()))
	if got, err := probe.ConnectsBefore(s.listeners[lab.External], inside.Address, func() { s.waitConnects(direct, outsideWeb) }); got || err != nil {
		t.Errorf("the external host connects to the private network: %t, %v", got, err)
	}

	for ip, want := range map[string]string{listed: "blockedPrefixes of network egress", private: "network egress blocks " + private} {
		_, trace, err := s.Do(s.Ctx, http.MethodGet, fmt.Sprintf("/kvnet/v1/trace?from=%s&to=%s&tcp=80", red.mac(1), ip), nil)
		s.NoError(errors.Join(err, testsite.Contains(string(trace), want)))
	}
	translated := closed["a Service with a public address"]
	_, live, err := s.Do(s.Ctx, http.MethodPost,
		fmt.Sprintf("/kvnet/v1/trace?from=%s&to=%s&tcp=%d", red.mac(1), translated.Addr(), translated.Port()), nil)
	s.NoError(errors.Join(err, testsite.Contains(string(live), "host also filters the node egress")))
	s.Eventually("the router counts the drops", func() error {
		var traffic api.Traffic
		err := s.Read(s.Ctx, "/kvnet/v1/traffic/router/router1", &traffic)
		if err == nil && !slices.ContainsFunc(traffic.Drops, func(d api.Drops) bool { return d.Reason == "blockedPrefix" && d.Packets > 0 }) {
			err = fmt.Errorf("it has %v", traffic.Drops)
		}
		return err
	})

	lists["allowedPrefixes"] = []string{"10.244.0.0/24", listed + "/32", "192.0.2.0/24", "10.0.0.11/32", clusterIP + "/32"}
	s.Update("network", egressNetwork.ID, egressBody(lists))
	for _, from := range clients {
		for _, what := range []string{"a pod", "a listed prefix", "a Service", "a Service with a public address", "the tunnel endpoint of w1"} {
			s.waitConnects(from, closed[what])
		}
		for _, what := range []string{"w1", "w2", "that of w2", "the bridge"} { // a wider exception opens no node
			if s.connects(from, closed[what]) {
				t.Errorf("%s reaches %s after the exceptions", from.Name, what)
			}
		}
	}

	floating := testbed.Object{
		"id": "floating", "routerName": "router1", "networkName": egressNetwork.ID, "floatingIp": egressNetwork.Address(99),
		"fixedIp": vm1IP, "vmName": red.vm1.Name,
	}
	s.Create(s.Ctx, "floating-ip", floating)
	_, description, err := s.Do(s.Ctx, http.MethodGet, "/kvnet/v1/describe/floating-ip/floating", nil)
	s.NoError(errors.Join(err, testsite.Contains(string(description), "VMs have no floating IPs")))
}
