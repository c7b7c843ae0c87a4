package lan

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"kvnet/integration/harness"
)

type testCase struct {
	name string
	run  func(*oracle)
}

// No case needs an earlier one. Those about silence come first, while the guests have said least.
var cases = slices.Concat([]testCase{
	{"silent guests", silentGuests},
	{"first packet", firstPacket},
	{"a guest is the gateway", guestGateway},
	{"a guest serves DHCP", guestDHCP},
	{"TCP", tcp},
	{"fragments", fragments},
	{"broadcast and diagnosis", broadcastAndDiagnosis},
	{"local names", localNames},
	{"names of the site", siteNames},
	{"a guest serves DNS", guestDNS},
	{"unannounced move", unannouncedMove},
}, differences, []testCase{
	{"virtual MAC", virtualMAC}, // keepalived changes its guests' ARP settings
})

// addAddresses adds addresses without announcing them. The guest does not choose them as its source.
func (o *oracle) addAddresses(m *machine, link string, addresses ...netip.Addr) {
	o.t.Helper()
	for _, ip := range addresses {
		m.ipf(o.t, "address add %s dev %s preferred_lft 0", onLink(ip), link)
	}
}

// addInnerMachine adds a container on a macvlan of a guest.
func (o *oracle) addInnerMachine(w *world, g *guest, name string, mac net.HardwareAddr) *machine {
	o.t.Helper()
	inner := addMachine(o.t, w.lab, name)
	inner.sysctl(o.t, "ipv6/conf/default/accept_ra=0")
	w.guests[g].ipf(o.t, "link add inner link eth0 address %s netns %s type macvlan mode bridge", mac, inner.Name)
	inner.ipf(o.t, "link set inner name eth0 up")
	return inner
}

func silentGuests(o *oracle) {
	holder := o.oneOf(o.office)
	hypervisor := o.oneOf(o.office)
	mac := net.HardwareAddr{0x52, 0x54, 0, 1, 0, 1}
	o.inBoth(func(w *world) {
		w.allow(o.t, holder, o.office.addresses(silentHost))
		o.addAddresses(w.guests[holder], "eth0", o.office.addresses(silentHost)...)

		w.allow(o.t, hypervisor, o.office.addresses(innerHost), mac)
		inner := o.addInnerMachine(w, hypervisor, "listener", mac)
		o.addAddresses(inner, "eth0", o.office.addresses(innerHost)...)
		for _, gateway := range o.office.addresses(gatewayHost) {
			inner.ipf(o.t, "route add default via %s", gateway)
		}
		inner.serve(o.t)
	})
	// The platform does not know the address of the branch's second guest.
	for _, ip := range slices.Concat(o.office.addresses(silentHost), o.office.addresses(innerHost), []netip.Addr{o.branch.guests[1].ip()}) {
		o.same(transfer(o.oneOf(o.domain), ip))
	}
}

func firstPacket(o *oracle) {
	g := o.oneOf(o.office)
	o.same(ping(g, siteServer, smallPing))
	o.sameWithin(0, ping(g, printerIP, smallPing))
}

func guestGateway(o *oracle) {
	firewall := o.dmz.guests[0]
	client := o.dmz.guests[1]
	gateway := o.dmz.address(gatewayHost)
	behind := netip.MustParseAddr("10.99.0.1")
	o.inBoth(func(w *world) {
		w.allow(o.t, firewall, []netip.Addr{gateway, behind})
		o.addAddresses(w.guests[firewall], "eth0", gateway)
		o.addAddresses(w.guests[firewall], "lo", behind)
	})
	o.same(transfer(client, behind))
	o.same(transfer(client, gateway))
	o.same(lookUp(client, firewall.name))
}

func guestDHCP(o *oracle) {
	client := o.branch.guests[2]
	o.same(transfer(o.oneOf(o.office), client.ip()))
	for _, to := range []netip.Addr{o.branch.guests[0].ip(), o.oneOf(o.office).ip(), siteServer} {
		o.same(transfer(client, to))
	}
	o.same(dig(client, "www.example.org"))
}

func tcp(o *oracle) {
	guests := shuffled(o.random, slices.Concat(o.office.guests, o.domain.guests))
	for i, from := range guests {
		o.same(transfer(from, siteServer))
		for _, to := range guests[:i] {
			for _, ip := range to.network.addresses(to.host) {
				o.same(transfer(from, ip))
			}
		}
	}
	o.same(transfer(o.storage.guests[0], o.storage.guests[1].ip()))
}

// withRightMTU returns the guests of a network whose MTU is the network's in both worlds.
func (o *oracle) withRightMTU(n *network) []*guest {
	return slices.DeleteFunc(shuffled(o.random, n.guests), func(g *guest) bool { return g.ignoresMTU && o.kind.IsTunnel() })
}

func fragments(o *oracle) {
	office := o.withRightMTU(o.office)
	exchange := func(to *guest, ip netip.Addr) {
		o.inBoth(func(w *world) { harness.ServeUDP(o.t, w.machine(to).NS, netip.AddrPortFrom(ip, echoPort)) })
		size := ethernetMTU + o.random.IntN(8000)
		o.same(ping(office[0], ip, size))
		o.same(datagram(office[0], ip, size))
	}
	for _, to := range []*guest{office[1], o.withRightMTU(o.domain)[0]} {
		for _, ip := range to.network.addresses(to.host) {
			exchange(to, ip)
		}
	}
	exchange(outsider, siteServer)
}

func broadcastAndDiagnosis(o *oracle) {
	guests := shuffled(o.random, o.office.guests)
	g := guests[0]
	o.inBoth(func(w *world) {
		for _, peer := range guests[1:] {
			harness.ServeUDP(o.t, w.guests[peer].NS, netip.AddrPortFrom(netip.IPv4Unspecified(), echoPort))
		}
	})
	for _, to := range []netip.Addr{o.office.address(255), netip.MustParseAddr("255.255.255.255"), netip.MustParseAddr("224.0.0.1")} {
		o.same(discover(g, to, len(guests)-1))
	}
	for _, gateway := range o.office.addresses(gatewayHost) {
		o.same(ping(g, gateway, smallPing))
	}
	o.same(ping(g, o.domain.address(gatewayHost), smallPing))
	// Duplicate address detection must find a neighbour's address, and neither the guest's own nor a free one.
	for _, ip := range []netip.Addr{guests[1].ip(), g.ip(), o.office.address(unusedHost)} {
		o.same(program(g, arpingReply+`|(Received 0)`, fmt.Sprintf("busybox arping -D -w 1 -I eth0 %s || true", ip)))
	}
	for _, to := range []netip.Addr{o.oneOf(o.domain).ip(), siteServer} {
		o.same(program(g, `^ *(\d+ +\S+)`, "busybox traceroute -n -q 1 -m 3 "+to.String()))
		o.same(program(g, `(status \d+)`, fmt.Sprintf("curl -q -s --max-time %s http://%s:81; echo status $?", attemptSeconds, to)))
	}
}

func localNames(o *oracle) {
	for _, g := range o.office.guests {
		o.same(lookUp(g, o.oneOf(o.office).name))
	}
	peer := o.oneOf(o.domain)
	name := peer.name + ".internal"
	for _, query := range []string{name, name + " AAAA", "+dnssec " + name, "+noedns " + strings.ToUpper(name), "-x " + peer.ip().String()} {
		o.same(dig(o.oneOf(o.office), query))
	}
}

func siteNames(o *oracle) {
	for _, query := range []string{
		"www.example.org", "+tcp www.example.org", "+noedns long.example.net TXT",
		"corp.internal", "wiki.corp.internal", "nobody.internal", "-x " + o.office.address(unusedHost).String(),
	} {
		o.same(dig(o.oneOf(o.office), query))
	}
	o.same(lookUp(o.oneOf(o.office), "registry"))
	o.same(manyQueries(o.oneOf(o.office)))
}

func guestDNS(o *oracle) {
	server := o.domain.guests[0]
	client := o.domain.guests[1]
	listener := o.domain.address(unusedHost).String()
	o.inBoth(func(w *world) {
		w.guests[server].startDnsmasq(o.t,
			"server="+siteServer.String(),
			"local=/ad.internal/",
			fmt.Sprint("host-record=dc.ad.internal,ad.internal,", server.ip()),
			fmt.Sprintf("host-record=files.ad.internal,%s,%s", client.ip(), o.domain.address6(client.host)),
			"host-record=listener.ad.internal,"+listener,
			"srv-host=_ldap._tcp.ad.internal,dc.ad.internal,389")
	})
	for _, query := range []string{
		"ad.internal", "_ldap._tcp.ad.internal SRV", "+tcp dc.ad.internal", "nobody.ad.internal", "www.example.org",
		"-x " + client.ip().String(), "-x " + o.domain.address6(client.host).String(), "-x " + listener,
	} {
		o.same(dig(client, query))
	}
}

// neighbourTimeout is the longest that Linux keeps a wrong MAC in use: 45 s as reachable, 5 s of delay and three probes.
const neighbourTimeout = 53 * time.Second

func unannouncedMove(o *oracle) {
	holders := deal(o.random, 2, o.office.guests...)
	client := o.oneOf(o.domain)
	addresses := o.office.addresses(movingHost)
	observations := shuffled(o.random, []observation{transfer(client, addresses[0]), transfer(client, addresses[1]), transfer(outsider, floatingIP)})
	o.inBoth(func(w *world) {
		for _, g := range holders {
			w.allow(o.t, g, addresses)
		}
		w.addFloatingIP(o.t, holders[0], addresses[0])
		o.addAddresses(w.guests[holders[0]], "eth0", addresses...)
	})
	for _, ob := range observations {
		o.same(ob)
	}
	o.inBoth(func(w *world) {
		for _, ip := range addresses {
			w.guests[holders[0]].ipf(o.t, "address delete %s dev eth0", onLink(ip))
		}
		o.addAddresses(w.guests[holders[1]], "eth0", addresses...)
	})
	for _, ob := range observations {
		o.sameWithin(neighbourTimeout, ob)
	}
}

const keepalivedConfig = `vrrp_instance pair {
	version 3
	interface eth0
	use_vmac vrrp
	virtual_router_id %d
	priority %d
	advert_int 0.5
	virtual_ipaddress {
		%s
	}
}
`

func virtualMAC(o *oracle) {
	guests := shuffled(o.random, o.office.guests)
	master := guests[0]
	backup := guests[1]
	id := byte(1 + o.random.IntN(255))
	address := o.office.address(vrrpHost)
	start := func(w *world, g *guest, priority int) (kill func()) {
		w.allow(o.t, g, []netip.Addr{address}, net.HardwareAddr{0, 0, 0x5e, 0, 1, id})
		// Otherwise the guest's ARP requests pair the address with its own MAC.
		w.guests[g].sysctl(o.t, "ipv4/conf/eth0/arp_announce=2")
		w.guests[g].write(o.t, "etc/keepalived.conf", fmt.Sprintf(keepalivedConfig, id, priority, onLink(address)))
		return w.guests[g].start(o.t, "keepalived", "--dont-fork", "--log-console", "--no-syslog", "--vrrp", "--use-file", "/etc/keepalived.conf")
	}
	observe := func() {
		for _, client := range slices.Concat(guests[2:], o.domain.guests) {
			o.same(transfer(client, address))
		}
		o.same(program(guests[2], arpingReply, "busybox arping -c 1 -I eth0 "+address.String()))
	}
	killMaster := map[*world]func(){}
	o.inBoth(func(w *world) { killMaster[w] = start(w, master, 200) })
	observe()
	o.inBoth(func(w *world) { start(w, backup, 100) })
	// A backup that hears no advertisement takes the address within four intervals.
	o.same(program(backup, `^(\d+)`, "ip link show vrrp >/dev/null && sleep 2 && ip -o -4 address show vrrp | wc -l"))
	observe()
	o.inBoth(func(w *world) {
		killMaster[w]()
		w.guests[master].ipf(o.t, "link delete vrrp")
	})
	observe()
}
