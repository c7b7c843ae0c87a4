package lan

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"

	"kvnet/integration/lab"
)

// Addresses outside the team's networks.
var (
	siteServer = netip.MustParseAddr(lab.InternetIP) // DNS and HTTP, behind the upstream router
	snatIP     = netip.MustParseAddr("172.16.0.10")
	floatingIP = netip.MustParseAddr("172.16.0.20") // leads to movingHost in the office
	printerIP  = netip.MustParseAddr("172.16.0.50")
)

// Host numbers in a network.
const (
	gatewayHost = 1
	firstGuest  = 11
	movingHost  = 100
	silentHost  = 101
	innerHost   = 102
	vrrpHost    = 103
	unusedHost  = 104
)

const ethernetMTU = 1500

// network is 10.number.0.0/24. Its first guest provides the services that the platform does not.
type network struct {
	name           string
	number         byte
	routed         bool
	dualStack      bool
	guestDNS       bool
	guestDHCP      bool
	noDefaultRoute bool
	guests         []*guest
}

func (n *network) address(host int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, n.number, 0, byte(host)})
}

// address6 is the address that kvnet derives from the IPv4 one.
func (n *network) address6(host int) netip.Addr {
	if host == gatewayHost {
		return n.prefix6().Addr().Next()
	}
	return netip.MustParseAddr(fmt.Sprintf("fd00:%d::%s", n.number, n.address(host)))
}

// addresses returns a host's address in each family of the network.
func (n *network) addresses(host int) []netip.Addr {
	if n.dualStack {
		return []netip.Addr{n.address(host), n.address6(host)}
	}
	return []netip.Addr{n.address(host)}
}

func (n *network) prefix() netip.Prefix { return netip.PrefixFrom(n.address(0), 24) }

func (n *network) prefix6() netip.Prefix {
	return netip.MustParsePrefix(fmt.Sprintf("fd00:%d::/64", n.number))
}

// onLink returns an address with the prefix length of its network.
func onLink(ip netip.Addr) netip.Prefix {
	if ip.Is6() {
		return netip.PrefixFrom(ip, 64)
	}
	return netip.PrefixFrom(ip, 24)
}

// addressing is how a guest gets its IPv4 address.
type addressing string

const (
	static   addressing = "static" // the guest sends no IPv4 packet until a case makes it
	udhcpc   addressing = "udhcpc"
	dhclient addressing = "dhclient" // configured to ignore classless routes
)

type habits struct {
	worker        string
	addressing    addressing
	ignoresMTU    bool
	ignoresSearch bool
}

type guest struct {
	habits
	name    string
	network *network
	host    int
}

func (g *guest) String() string { return g.name }
func (g *guest) ip() netip.Addr { return g.network.address(g.host) }

func (g *guest) mac() net.HardwareAddr {
	return net.HardwareAddr{0x52, 0x54, 0, 0, g.network.number, byte(g.host)}
}

func (n *network) addGuest(name string, h habits) *guest {
	g := &guest{habits: h, name: name, network: n, host: firstGuest + len(n.guests)}
	n.guests = append(n.guests, g)
	return g
}

// plan is a team's networks and guests.
type plan struct {
	office  *network // has only defaults
	domain  *network // a guest is its DNS server
	branch  *network // a guest is its DHCP server
	dmz     *network // a guest is its gateway
	storage *network // has no gateway
}

func (p plan) networks() []*network {
	return []*network{p.office, p.domain, p.branch, p.dmz, p.storage}
}

// drawPlan deals habits like cards, so that every seed has each of them, in other combinations.
func drawPlan(r *rand.Rand) plan {
	p := plan{
		office:  &network{name: "office", number: 10, routed: true, dualStack: true},
		domain:  &network{name: "domain", number: 20, routed: true, dualStack: true, guestDNS: true},
		branch:  &network{name: "branch", number: 30, routed: true, guestDHCP: true},
		dmz:     &network{name: "dmz", number: 40},
		storage: &network{name: "storage", number: 50, noDefaultRoute: true},
	}
	all := []addressing{static, udhcpc, dhclient}
	clients := all[1:]
	p.office.drawGuests(r, deal(r, 4, all...))
	p.domain.drawGuests(r, deal(r, 2, all...))
	p.branch.drawGuests(r, []addressing{static, static, pick(r, clients)})
	p.dmz.drawGuests(r, deal(r, 2, all...))
	p.storage.drawGuests(r, deal(r, 2, clients...))
	return p
}

func (n *network) drawGuests(r *rand.Rand, kinds []addressing) {
	workers := deal(r, len(kinds), lab.Worker(1), lab.Worker(2))
	ignoresMTU := deal(r, len(kinds), true, false)
	ignoresSearch := deal(r, len(kinds), true, false)
	for i, kind := range kinds {
		n.addGuest(fmt.Sprint(n.name, i+1), habits{workers[i], kind, ignoresMTU[i], ignoresSearch[i]})
	}
}

// deal returns n values in random order, each as often as the others or once more.
func deal[T any](r *rand.Rand, n int, values ...T) []T {
	return shuffled(r, slices.Repeat(shuffled(r, values), n)[:n])
}

func shuffled[T any](r *rand.Rand, values []T) (out []T) {
	for _, i := range r.Perm(len(values)) {
		out = append(out, values[i])
	}
	return out
}

func pick[T any](r *rand.Rand, values []T) T { return values[r.IntN(len(values))] }
