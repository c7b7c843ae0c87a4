package lan

import (
	"fmt"
	"net"
	"net/netip"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
)

// linux is the reference: a router with NAT and dnsmasq, and a bridge for each network.
type linux struct{ router *machine }

func newLinux(t *testing.T, networks []*network) *world {
	t.Helper()
	l := harness.Lab(t)
	p := linux{addMachine(t, l, "router")}
	p.router.sysctl(t, "ipv4/ip_forward=1", "ipv6/conf/all/forwarding=1")
	p.addBridge(t, "wan", snatIP)
	p.router.ipf(t, "route add default via %s", lab.PeerIP)
	p.nft(t, fmt.Sprintf(`table ip nat {
		chain prerouting { type nat hook prerouting priority -100; }
		chain postrouting { type nat hook postrouting priority 100; oifname wan ip saddr 10.0.0.0/8 snat to %s; }
	}`, snatIP))

	upstream := addMachine(t, l, "upstream")
	p.connect(t, upstream, "wan")
	upstream.ipf(t, "address add %s/24 dev eth0\naddress add %s dev lo", lab.PeerIP, siteServer)
	printer := addMachine(t, l, "printer")
	p.connect(t, printer, "wan")
	printer.ipf(t, "address add %s dev eth0", onLink(printerIP))

	config := []string{"server=" + siteServer.String()}
	for _, n := range networks {
		p.addBridge(t, n.name, n.addresses(routerHost(n))...)
		if n.guestDHCP {
			continue
		}
		config = append(config, dhcpConfig(p, n)...)
		for _, g := range n.guests {
			for _, ip := range n.addresses(g.host) {
				config = append(config, fmt.Sprintf("host-record=%s.internal,%s", g, ip))
			}
		}
	}
	p.router.startDnsmasq(t, config...)
	return newWorld(t, p, l, upstream, networks)
}

// routerHost leaves the gateway address free where the router serves only DHCP and DNS.
func routerHost(n *network) int {
	if n.routed {
		return gatewayHost
	}
	return 254
}

func (p linux) addBridge(t *testing.T, name string, addresses ...netip.Addr) {
	t.Helper()
	p.router.ipf(t, "link add %s address 02:00:00:00:00:01 up type bridge mcast_snooping 0", name)
	for _, ip := range addresses {
		p.router.ipf(t, "address add %s dev %s", onLink(ip), name)
	}
	// This only shortens the test: kvnet gets the time that Linux takes by default.
	for _, family := range []string{"ipv4", "ipv6"} {
		neighbours := family + "/neigh/" + name
		p.router.sysctl(t, neighbours+"/base_reachable_time_ms=1000", neighbours+"/delay_first_probe_time=1", neighbours+"/ucast_solicit=1")
	}
}

func (p linux) connect(t *testing.T, m *machine, bridge string) {
	t.Helper()
	must(t, lab.Veth(t.Context(), p.router.NS, m.name, m.NS, "eth0"))
	must(t, p.router.DisableOffloads(m.name))
	p.router.ipf(t, "link set dev %s master %s", m.name, bridge)
}

func (p linux) nft(t *testing.T, rules string) {
	t.Helper()
	_, err := p.router.run("nft", rules)
	must(t, err)
}

func (p linux) addFloatingIP(t *testing.T, _ *guest, to netip.Addr) {
	t.Helper()
	p.router.ipf(t, "address add %s dev wan", floatingIP)
	p.nft(t, fmt.Sprintf("add rule ip nat prerouting ip daddr %s dnat to %s", floatingIP, to))
}

func (p linux) plug(t *testing.T, g *guest, m *machine) { p.connect(t, m, g.network.name) }

func (linux) allow(*testing.T, *guest, []netip.Addr, ...net.HardwareAddr) {}

func (linux) settle(*testing.T) {}

func (linux) mtu() int { return ethernetMTU }

func (linux) dnsServer(n *network) netip.Addr {
	if n.guestDNS {
		return n.address(firstGuest)
	}
	return n.address(routerHost(n))
}
