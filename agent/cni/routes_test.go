package cni

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
)

// ipv6OnEth0 gives a pod of podIn a pod IP and a default route of IPv6.
const ipv6OnEth0 = `echo 0 >/proc/sys/net/ipv6/conf/eth0/disable_ipv6
	ip address add fd00:244::5/128 dev eth0 nodad; ip route add fd00:244::1 dev eth0; ip route add default via fd00:244::1
`

// routedPod is a pod between its node and its Network's gateway. Each of the three serves TCP port 7 at all its addresses.
type routedPod struct {
	*worker
	pod, node, gateway *netns.NS
}

// startRoutedPod runs a script in the pod, as the pod network's plugin would, and then ADD with the response of v0.8.0.
func (w *worker) startRoutedPod(name, network, script string) routedPod {
	c, node := w.podIn(name)
	w.in(node, `echo 0 >/proc/sys/net/ipv6/conf/pod/accept_dad; echo 0 >/proc/sys/net/ipv6/conf/pod/disable_ipv6
		ip address add fd00:244::1/64 dev pod nodad; ip address add fe80::ee/64 dev pod nodad; ip address add 169.254.1.1/32 dev pod
		ip address add 10.96.0.1/32 dev lo; ip address add fd00:96::1/128 dev pod nodad`)
	w.in(c.Container, script)
	_, err := w.addWith(c, strings.Replace(w.storedResponse(), "blue/app", network, 1))
	w.must(err)
	p := routedPod{w, c.Container, node, w.gatewayOf(c)}
	for _, ns := range []*netns.NS{p.pod, p.node, p.gateway} {
		harness.ServeTCP(w.t, ns, netip.MustParseAddrPort("0.0.0.0:7"))
		harness.ServeTCP(w.t, ns, netip.MustParseAddrPort("[::]:7"))
	}
	return p
}

// gatewayOf gives the switch's end of a pod's link to a new namespace, so that only the pod can drop a packet.
// It has the gateway's addresses, one in each of the Router's other prefixes, and two from outside.
func (w *worker) gatewayOf(c lab.CNICall) *netns.NS {
	port := attachment{"lab", c.Container.Name, c.IfName}.hostName()
	gateway := w.newPod(port).Container
	w.sh("ovs-vsctl del-port " + port)
	w.must(w.NS.IP(w.ctx, "link", "set", port, "netns", gateway.Name, "name", "lan"))
	w.in(gateway, `echo 0 >/proc/sys/net/ipv6/conf/lan/accept_dad; echo 0 >/proc/sys/net/ipv6/conf/lan/disable_ipv6; ip link set lan up arp on
		for a in 10.10.0.1/24 10.20.0.9/32 192.0.2.7/32 fd00:10::1/64 fd00:20::9/128 2001:db8::7/128; do ip address add $a dev lan; done`)
	return gateway
}

func (p routedPod) expectReach(from *netns.NS, addresses ...string) {
	p.t.Helper()
	for _, ip := range addresses {
		if _, err := probe.AskTCP(harness.Context(p.t, harness.Timeout), from, 0, netip.AddrPortFrom(netip.MustParseAddr(ip), 7)); err != nil {
			p.t.Error(err)
		}
	}
}

// expectNoRoute requires the immediate error after which a program tries the other family.
func (p routedPod) expectNoRoute(ip string) {
	p.t.Helper()
	_, err := probe.AskTCP(harness.Context(p.t, harness.Timeout), p.pod, 0, netip.AddrPortFrom(netip.MustParseAddr(ip), 7))
	if !errors.Is(err, syscall.ENETUNREACH) && !errors.Is(err, syscall.EHOSTUNREACH) {
		p.t.Errorf("%s connects to %s: got %v, want no route", p.pod.Name, ip, err)
	}
}

// expectOutsideClients has the gateway connect from addresses to which the pod has no route.
func (p routedPod) expectOutsideClients() {
	p.t.Helper()
	p.in(p.gateway, "ip route replace 10.10.0.5 dev lan src 192.0.2.7; ip route replace fd00:10::a0a:5 dev lan src 2001:db8::7")
	p.expectReach(p.gateway, "10.10.0.5", "fd00:10::a0a:5")
}

func TestAnotherTeamsRouterIsNeverADefaultRoute(t *testing.T) {
	w := newWorker(t)
	for name, script := range map[string]string{
		"ipv4-only":   "",
		"unreachable": "ip -6 route add unreachable default",
		"half":        ipv6OnEth0 + "ip -6 route del default; ip route add ::/8 via fd00:244::1",
	} {
		p := w.startRoutedPod(name, "red/shared", script)
		p.expectNoRoute("2001:db8::7")
		p.expectReach(p.pod, "fd00:10::1", "10.96.0.1")
		p.expectReach(p.gateway, "fd00:10::a0a:5")
	}

	// Without a pod IP of IPv6, every connection has the address in the Network as its source.
	p := w.startRoutedPod("no-source", "red/shared", ipv6OnEth0+"ip address del fd00:244::5/128 dev eth0")
	w.expectText(w.in(p.pod, "ip route get 2001:db8::7 from fd00:10::a0a:5"), "eth0")

	p = w.startRoutedPod("ipv6-only", "red/shared", ipv6OnEth0+"ip -4 address flush dev eth0")
	p.expectNoRoute("192.0.2.7")
	p.expectReach(p.pod, "fd00:96::1")
	p.expectOutsideClients()
}

func TestIPv6LeavesThroughTheTeamsOwnNetworkOrAProviderNetwork(t *testing.T) {
	w := newWorker(t)
	for name, network := range map[string]string{"own": "blue/app", "provider": "kvnet.io/lan"} {
		p := w.startRoutedPod(name, network, "")
		p.expectReach(p.pod, "2001:db8::7")
		p.expectOutsideClients()
	}
}

func TestAPodWorksBesideTheUsualPodNetworks(t *testing.T) {
	const strict = "for f in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 1 >$f; done\n"
	w := newWorker(t)
	for name, script := range map[string]string{
		"calico": `ip route flush dev eth0; ip route add 169.254.1.1 dev eth0; ip route add default via 169.254.1.1
			ip -6 route replace default via fe80::ee dev eth0`,
		"cilium": "ip route replace default via 10.244.9.1 mtu 1450; ip route replace default via fd00:244::1 mtu 1450",
	} {
		p := w.startRoutedPod(name, "red/shared", ipv6OnEth0+strict+script)
		p.expectReach(p.pod, "10.96.0.1", "fd00:96::1", "10.20.0.9", "fd00:20::9")
		p.expectReach(p.node, "10.244.0.5", "fd00:244::5")
		p.expectOutsideClients()
	}

	p := w.startRoutedPod("ipv6-off", "blue/app", "for c in all default; do echo 1 >/proc/sys/net/ipv6/conf/$c/disable_ipv6; done")
	p.expectReach(p.pod, "10.96.0.1", "10.20.0.9", "fd00:20::9")
	p.expectOutsideClients()
}

func TestASidecarGetsTheConnectionsThatItRedirects(t *testing.T) {
	p := newWorker(t).startRoutedPod("web", "blue/app", ipv6OnEth0)
	// These are the addresses that a redirection chooses. Nothing listens on port 80.
	p.in(p.pod, `nft 'add table inet mesh
		add chain inet mesh in { type nat hook prerouting priority -100; }
		add rule inet mesh in tcp dport 80 dnat ip to 10.10.0.5:7
		add rule inet mesh in tcp dport 80 dnat ip6 to [fd00:10::a0a:5]:7
		add chain inet mesh out { type nat hook output priority -100; }
		add rule inet mesh out tcp dport 80 dnat ip to 127.0.0.1:7
		add rule inet mesh out tcp dport 80 dnat ip6 to [::1]:7'`)
	p.expectOutsideClients()
	for to, from := range map[string]*netns.NS{"10.10.0.5:80": p.gateway, "[fd00:10::a0a:5]:80": p.gateway, "10.20.0.9:80": p.pod, "[fd00:20::9]:80": p.pod} {
		_, err := probe.AskTCP(harness.Context(t, harness.Timeout), from, 0, netip.MustParseAddrPort(to))
		p.must(err)
	}
}

func TestAContainerInsideAPodReachesThePodIPWithTheManualsRule(t *testing.T) {
	p := newWorker(t).startRoutedPod("web", "blue/app", ipv6OnEth0)
	inner := p.newPod("inner").Container
	p.must(lab.Veth(p.ctx, p.pod, "docker0", inner, "docker0"))
	const configure = `echo 0 >/proc/sys/net/ipv6/conf/docker0/accept_dad; echo 0 >/proc/sys/net/ipv6/conf/docker0/disable_ipv6
		ip address add 172.17.0.%d/16 dev docker0; ip address add fd00:17::%[1]d/64 dev docker0 nodad; `
	p.in(p.pod, fmt.Sprintf(configure, 1)+"ip rule add to 172.17.0.0/16 lookup main; ip -6 rule add to fd00:17::/64 lookup main")
	p.in(inner, fmt.Sprintf(configure, 2)+"ip route add default via 172.17.0.1; ip route add default via fd00:17::1")
	p.expectReach(inner, "10.244.0.5", "fd00:244::5")
}

func TestAPodCanReplaceTheDefaultRouteThatMultusLeaves(t *testing.T) {
	p := newWorker(t).startRoutedPod("web", "blue/app", ipv6OnEth0)
	// Since 4.2.2, Multus keeps the old route, and ignores that the new one collides with it.
	p.in(p.pod, "! ip route add default via 10.10.0.1")
	p.expectReach(p.pod, "10.96.0.1", "fd00:96::1")
	p.in(p.pod, "ip route replace default via 10.10.0.1; ip route replace default via fd00:10::1")
	p.expectReach(p.pod, "192.0.2.7", "2001:db8::7")
	p.in(p.node, "ip route add fd00:244::5 dev pod src fd00:96::1")
	p.expectReach(p.node, "10.244.0.5", "fd00:244::5")
}
