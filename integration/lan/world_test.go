package lan

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
)

// platform is what connects the guests: Linux or kvnet.
type platform interface {
	// plug gives a guest its eth0.
	plug(t *testing.T, g *guest, m *machine)
	// allow lets a guest use further addresses and MACs.
	allow(t *testing.T, g *guest, addresses []netip.Addr, macs ...net.HardwareAddr)
	// addFloatingIP translates floatingIP to an address that a guest may use.
	addFloatingIP(t *testing.T, g *guest, to netip.Addr)
	// settle returns when all changes are in effect.
	settle(t *testing.T)
	// mtu and dnsServer are what an administrator would configure in a guest.
	mtu() int
	dnsServer(n *network) netip.Addr
}

// world is a platform with running guests.
type world struct {
	platform
	lab      *lab.Lab
	upstream *machine // the upstream router, which also has siteServer
	guests   map[*guest]*machine
	// resolvers has the DNS server that each guest uses.
	resolvers map[*guest]string
}

// siteZone is what the site's DNS server knows. It denies all other names.
var siteZone = []string{
	"bind-interfaces",
	"listen-address=" + siteServer.String(),
	"address=/#/",
	"address=/example.org/" + siteServer.String(),
	"host-record=corp.internal,172.16.0.60",
	"host-record=wiki.corp.internal,172.16.0.61",
	"host-record=registry.internal,172.16.0.62",
	fmt.Sprint("host-record=cluster.example.net,10.10.0.", unusedHost),
	"txt-record=long.example.net" + strings.Repeat(","+strings.Repeat("x", 200), 4),
}

func newWorld(t *testing.T, p platform, l *lab.Lab, upstream *machine, networks []*network) *world {
	t.Helper()
	w := &world{p, l, upstream, map[*guest]*machine{}, map[*guest]string{}}
	upstream.startDnsmasq(t, siteZone...)
	upstream.serve(t)
	for _, n := range networks {
		for _, g := range n.guests {
			w.addGuest(t, g)
		}
	}
	w.settle(t)
	for _, n := range networks {
		for i, g := range n.guests {
			w.boot(t, g)
			if i == 0 && n.guestDHCP {
				w.guests[g].startDnsmasq(t, append(dhcpConfig(p, n), "port=0")...)
			}
		}
	}
	return w
}

func (w *world) addGuest(t *testing.T, g *guest) {
	t.Helper()
	m := addMachine(t, w.lab, g.name)
	w.guests[g] = m
	// IPv6 is configured statically, so that an advertisement does not correct the MTU.
	m.sysctl(t, "ipv6/conf/default/accept_ra=0", "ipv4/icmp_echo_ignore_broadcasts=0")
	w.plug(t, g, m)
	must(t, ovs.SetGuestOffloads(m.NS, "eth0"))
	m.ipf(t, "link set eth0 address %s", g.mac())
	m.serve(t)
}

// dhcpConfig makes dnsmasq serve a network.
func dhcpConfig(p platform, n *network) []string {
	option := "dhcp-option=tag:" + n.name + ",option:"
	router := option + "router"
	if !n.noDefaultRoute {
		router += "," + n.address(gatewayHost).String()
	}
	config := []string{
		fmt.Sprintf("dhcp-range=set:%s,%s,%s", n.name, n.address(200), n.address(220)),
		router,
		fmt.Sprint(option, "mtu,", p.mtu()),
		fmt.Sprint(option, "dns-server,", p.dnsServer(n)),
		option + "domain-search,internal",
	}
	for _, g := range n.guests {
		config = append(config, fmt.Sprintf("dhcp-host=%s,%s", g.mac(), g.ip()))
	}
	return config
}

// lease is a guest's IPv4 configuration.
type lease struct {
	address, mask, router, mtu, dns, search string
	// routes has pairs of a destination and a next hop.
	routes []string
}

// requestLease runs a DHCP client, and configures nothing.
func (m *machine) requestLease(client addressing, link string) (lease, error) {
	if err := os.WriteFile(filepath.Join(m.root, "etc/save-lease"), []byte("#!/bin/sh\nenv >/run/lease\n"), 0o755); err != nil {
		return lease{}, err
	}
	script := "busybox udhcpc -f -q -n -t 3 -T 1 -O mtu -O search -O staticroutes -s /etc/save-lease -i " + link
	if client == dhclient {
		script = `echo 'timeout 10; initial-interval 1; request subnet-mask, routers, interface-mtu, domain-name-servers, domain-search;' >/etc/dhclient.conf
			dhclient -1 --no-pid -cf /etc/dhclient.conf -lf /run/dhclient.leases -sf /etc/save-lease ` + link
	}
	out, err := m.runConfined("sh", "-ec", script+"; cat /run/lease")
	v := map[string]string{}
	for line := range strings.SplitSeq(out, "\n") {
		name, value, _ := strings.Cut(line, "=")
		v[name] = value
	}
	if client == dhclient {
		return lease{v["new_ip_address"], v["new_subnet_mask"], v["new_routers"], v["new_interface_mtu"], v["new_domain_name_servers"], v["new_domain_search"], nil}, err
	}
	return lease{v["ip"], v["subnet"], v["router"], v["mtu"], v["dns"], v["search"], strings.Fields(v["staticroutes"])}, err
}

// boot configures a guest with those options that it obeys.
func (w *world) boot(t *testing.T, g *guest) {
	t.Helper()
	m := w.guests[g]
	n := g.network
	l := lease{g.ip().String(), "24", n.address(gatewayHost).String(), fmt.Sprint(w.mtu()), w.dnsServer(n).String(), "internal", nil}
	if g.addressing != static {
		harness.Eventually(t, ovs.Patience(harness.Timeout), "a lease for "+g.name, func() (err error) {
			l, err = m.requestLease(g.addressing, "eth0")
			return err
		})
	}
	if g.ignoresMTU {
		// An emulated card sends single segments. A bridge would let a whole batch pass, whatever their size.
		m.ipf(t, "link set eth0 gso_max_segs 1")
	} else {
		m.ipf(t, "link set eth0 mtu %s", l.mtu)
	}
	m.ipf(t, "address add %s/%s broadcast + dev eth0", l.address, l.mask)
	if len(l.routes) == 0 && l.router != "" {
		l.routes = []string{"default", l.router}
	}
	for route := range slices.Chunk(l.routes, 2) {
		m.ipf(t, "route add %s via %s dev eth0", route[0], route[1])
	}
	if n.dualStack {
		m.sysctl(t, "ipv6/conf/eth0/addr_gen_mode=0")
		m.ipf(t, "address add %s dev eth0 nodad\nroute add ::/0 via %s", onLink(n.address6(g.host)), n.address6(gatewayHost))
	}
	w.resolvers[g], _, _ = strings.Cut(l.dns, " ")
	var config string
	for server := range strings.FieldsSeq(l.dns) {
		config += "nameserver " + server + "\n"
	}
	if !g.ignoresSearch {
		config += "search " + l.search + "\n"
	}
	m.write(t, "etc/resolv.conf", config)
}
