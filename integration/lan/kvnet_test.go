package lan

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
)

// kvnet is a server, and a gateway and two workers with agents. It has the objects into which a team's are translated.
type kvnet struct {
	site             *harness.Bare
	kind             model.NetworkType
	allowedAddresses map[*guest][]netip.Prefix
	allowedMACs      map[*guest][]string
}

func newKvnet(t *testing.T, kind model.NetworkType, networks []*network) *world {
	t.Helper()
	ctx := t.Context()
	site := harness.StartBare(t, context.WithoutCancel(ctx), lab.BareConfig{Gateways: 1, Workers: 2},
		harness.Options{Members: 1, SecurityGroups: server.Default, Args: []string{harness.AgentListen}})
	p := kvnet{site, kind, map[*guest][]netip.Prefix{}, map[*guest][]string{}}
	site.WriteNodes(ctx)
	for _, name := range site.Nodes() {
		must(t, site.Node(name).RevalidateOften(ctx))
	}
	site.StartAgents(ctx)
	_, err := site.AddSegmentHost(ctx, lab.SegmentExternal, lab.HostConfig{Name: "printer", MAC: "52:54:00:aa:bb:50", Address: onLink(printerIP).String()})
	must(t, err)

	site.Create(ctx, "network", testbed.External.Body())
	var routed []string
	for _, n := range networks {
		p.addNetwork(t, n, networks)
		if n.routed {
			routed = append(routed, n.name)
		}
	}
	site.Create(ctx, "router", testbed.RouterBody("router", "fa:16:3e:01:00:01", testbed.External.ID, snatIP.String(), routed...))
	return newWorld(t, p, site.Lab, machineIn(t, site.Lab, site.Lab.Host(lab.External).NS, "upstream"), networks)
}

// addNetwork creates a network and its group. Beyond a team's defaults, that admits the other networks of its router.
// With guestDHCP it is as with ipv4Mode External.
func (p kvnet) addNetwork(t *testing.T, n *network, all []*network) {
	t.Helper()
	body := testbed.Network{ID: n.name, CIDR: n.prefix().String(), Type: p.kind, Segment: uint32(n.number), MTU: p.mtu()}.Body()
	if !n.guestDHCP {
		body["dnsDomain"] = "internal"
	}
	body["dnses"] = []netip.Addr{p.dnsServer(n)}
	body["dhcpOptions"] = testbed.Object{"hostName": true}
	body["defaultRoute"] = !n.noDefaultRoute
	if p.kind.IsTunnel() {
		body["dedicatedBridge"] = false
	}
	rules := []testbed.Object{{"direction": "egress"}}
	if n.dualStack {
		body["cidr6"] = n.prefix6()
		rules = append(rules, testbed.Object{"direction": "egress", "etherType": "IPv6"})
	}
	admit := func(prefix netip.Prefix) {
		rules = append(rules, testbed.Object{"direction": "ingress", "remoteIpPrefix": prefix})
	}
	for _, peer := range all {
		if peer == n || peer.routed && n.routed {
			for _, ip := range peer.addresses(gatewayHost) {
				admit(onLink(ip).Masked())
			}
		}
	}
	if n.routed {
		admit(onLink(snatIP).Masked())
	}
	if n.guestDHCP { // a client has no address yet
		rules = append(rules, testbed.Object{"direction": "ingress", "protocol": "UDP", "portRangeMin": 67, "remoteIpPrefix": "0.0.0.0/32"})
	}
	p.site.Create(t.Context(), "network", body)
	p.site.Create(t.Context(), "security-group", testbed.GroupBody(n.name, rules...))
}

func (p kvnet) port(g *guest) testbed.Object {
	body := testbed.PortBody(g.name, g.network.name, g.mac().String(), g.ip().String(), "", g.network.name)
	if g.network.guestDHCP {
		delete(body, "ipAddress")
	}
	body["allowedAddresses"] = append([]netip.Prefix{}, p.allowedAddresses[g]...)
	body["allowedMacs"] = append([]string{}, p.allowedMACs[g]...)
	return body
}

// plug puts the guest behind KubeVirt's bridge binding.
func (p kvnet) plug(t *testing.T, g *guest, m *machine) {
	t.Helper()
	p.site.Create(t.Context(), "port", p.port(g))
	pod := addMachine(t, p.site.Lab, g.name+"-pod")
	pod.sysctl(t, "ipv6/conf/default/addr_gen_mode=1")
	_, err := p.site.Node(g.worker).CNI(t.Context(), "ADD", lab.CNICall{
		Binary: p.site.Binary, Container: pod.NS, IfName: "pod1", Args: "MAC=" + g.mac().String(),
		Config: testbed.Object{"mtu": p.mtu()},
	})
	must(t, err)
	// A tap takes frames of any size from its guest, so the veth that stands in for it keeps an MTU of 1500.
	must(t, lab.Veth(t.Context(), pod.NS, "tap1", m.NS, "eth0"))
	pod.ipf(t, `link add k6t-1 up type bridge mcast_snooping 0
		link set pod1 down
		link set pod1 name 1-nic
		link set 1-nic address 02:00:00:00:00:02 master k6t-1 up
		link set 1-nic type bridge_slave learning off
		link set tap1 master k6t-1`)
}

func (p kvnet) allow(t *testing.T, g *guest, addresses []netip.Addr, macs ...net.HardwareAddr) {
	t.Helper()
	for _, ip := range addresses {
		p.allowedAddresses[g] = append(p.allowedAddresses[g], netip.PrefixFrom(ip, ip.BitLen()))
	}
	for _, mac := range macs {
		p.allowedMACs[g] = append(p.allowedMACs[g], mac.String())
	}
	p.site.In(t).Must(t.Context(), http.MethodPut, server.ObjectPath("port", g.mac().String()), p.port(g))
	p.settle(t)
}

func (p kvnet) addFloatingIP(t *testing.T, g *guest, to netip.Addr) {
	t.Helper()
	p.site.In(t).Create(t.Context(), "floating-ip", testbed.Object{
		"id": "floating", "routerName": "router", "networkName": testbed.External.ID, "floatingIp": floatingIP, "fixedIp": to, "vmName": g.name,
	})
	p.settle(t)
}

func (p kvnet) settle(t *testing.T) {
	t.Helper()
	site := p.site.In(t)
	site.WaitSettled(t.Context(), func([]server.Flow) error {
		site.FlushFlowCaches(t.Context())
		return nil
	})
}

func (p kvnet) mtu() int {
	if p.kind.IsTunnel() {
		return 1450
	}
	return ethernetMTU
}

func (kvnet) dnsServer(n *network) netip.Addr {
	if n.guestDNS {
		return n.address(firstGuest)
	}
	return siteServer
}
