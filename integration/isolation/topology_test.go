package isolation

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/model"
)

// The workers and physical networks are the same in every topology. All nodes have an uplink to both
// LANs, and only gateways have one to the external network.
const (
	dedicatedGateway = "gw1"
	external         = "external"
)

var (
	workers = []string{"w1", "w2", "w3"}
	lans    = []string{"lan1", "lan2"}
	// gatewaySets take turns as the gateways of a topology. A worker among them is a combined node.
	gatewaySets = [][]string{{"w1", "w2", dedicatedGateway}, {dedicatedGateway}, workers}
)

type mac [6]byte

func (m mac) String() string { return net.HardwareAddr(m[:]).String() }
func (m mac) isGroup() bool  { return m[0]&1 != 0 }

// markerMAC returns the source MAC by which a combined node says in a tunnel that a router has sent a frame.
func markerMAC(router mac) mac { return mac(handlers.GatewayMarker(model.MAC(router))) }

// topology lists the objects of each kind from oldest to youngest.
type topology struct {
	gateways []string
	networks []*network
	groups   []*group
	ports    []*port
	routers  []*router
	forwards []forward
	policies []policy
	peerings []peering
	vrf      string // the router that is in the VRF
	isIPv6   bool   // it is a result of inIPv6

	envs    map[string]string // the label of each namespace
	blindTo string            // a way that selectors miss, to find the frames that depend on it

	// linksChange says that bridges and interfaces come and go while frames are sent. The tunnels must be IPv4's.
	linksChange bool

	distributed bool           // the external network has distributedFloatingIps
	gatewayMACs map[mac]string // are known only then
}

type network struct {
	id, kind  string
	cidr      netip.Prefix
	physical  string // empty for a tunnel network
	segment   int    // VLAN id or tunnel id; 0 for FLAT
	dedicated bool   // it has tenant bridges
	router    *router
	member    *port // of its load balancer, which serves udpPorts[0] at vipHost; nil: it has none
	preserves bool  // the load balancer has preserveClientAddress
	mode      ipv6Mode
	cluster   bool // it has clusterIngress
	names     bool // it has a dnsDomain
	plain     bool
	vni       int
	ipv4      *network // in the IPv6 topology, its original
}

func (n *network) isTunnel() bool { return n.physical == "" }

// address returns the address of the network that ends in host.
func (n *network) address(host int) netip.Addr {
	if n.ipv4 != nil {
		return address6(n.ipv4.address(host))
	}
	a := n.cidr.Addr().As4()
	a[3] = byte(host)
	return netip.AddrFrom4(a)
}

// The last bytes of addresses, which are the same in all networks.
const (
	gatewayHost = 1
	firstVMHost = 11
	vmHosts     = 5
	virtualHost = 100
	vipHost     = 150
	lanHost     = 200
)

// vmPrefix begins the name of every port.
const vmPrefix = "vm"

type port struct {
	name     string // also of its interface
	network  *network
	worker   string
	bridge   string
	mac      mac
	ip       netip.Addr
	floating netip.Addr
	allowed  []netip.Prefix
	allowed6 []netip.Prefix
	groups   []*group
	nested   []mac // the allowedMacs that it holds
	standby  []mac // those that an older neighbour holds. It never sends from them
	hasPod   bool  // it has an interface for the cluster ingress
	labels
}

type router struct {
	name       string
	gateway    string
	configured mac
	mac        mac // what it answers to ARP; it differs if an older object has the configured one
	snat       netip.Addr
	nexthop    *port // of its static route to behindVM; nil: it has none
	// routeExternal asks for all its networks. externalMAC is what ARP gives for snat.
	routeExternal  bool
	routeExternal6 bool
	externalMAC    mac
}

type group struct {
	id     string
	rules  []rule
	rules6 []rule
	log    string
	audit  bool
}

// rule is a security group rule. Zero values match everything.
type rule struct {
	direction string
	udpPort   uint16
	prefix    netip.Prefix
	remote    *group
	cluster   bool
	peer      *selector
}

const (
	ingress = "ingress"
	egress  = "egress"
)

var (
	udpPorts = []uint16{53, 123}
	// behindVM is a prefix for which some VMs are routers.
	behindVM = netip.MustParsePrefix("10.77.0.0/24")
	// routedPrefixes are those of the external network. The tenants' second networks lie outside.
	routedPrefixes = []netip.Prefix{tenantCIDR(0), netip.MustParsePrefix("10.30.0.0/16"), tenantCIDR(3)}
	outside        = &network{id: "outside", kind: "FLAT", cidr: netip.MustParsePrefix("172.16.0.0/24"), physical: external}
)

// dice makes the random choices.
type dice struct{ *rand.Rand }

func (d dice) oneIn(n int) bool { return d.IntN(n) == 0 }

func pick[T any](d dice, from []T) T { return from[d.IntN(len(from))] }

func where[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(x T) bool { return !keep(x) })
}

func tenantCIDR(i int) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(10 * (i + 1)), 0, 0}), 24)
}

// drawTopology draws four tenants with three networks each, a fifth that copies their segments, and their peers.
func drawTopology(d dice, gateways []string) *topology {
	t := &topology{gateways: gateways}
	t.drawNetworks(d)
	t.drawCopies(d)
	withStaticRoutes := slices.Clone(t.routers)
	t.drawPeers(d)
	t.drawGroups(d)
	for _, n := range t.networks {
		t.drawPorts(d, n)
	}
	for i, r := range withStaticRoutes {
		if i == 0 || d.oneIn(2) {
			r.nexthop = pick(d, where(t.ports, func(p *port) bool { return p.network.router == r && t.owner(p.network, p.ip) == p }))
			r.nexthop.allowed = []netip.Prefix{behindVM}
		}
	}
	for i, r := range t.routers[:4] { // their prefixes are equal, so most are taken
		r.routeExternal = i == 1 || d.oneIn(3)
	}
	// The marker of a router means nothing in the networks of another.
	strangers := where(t.ports, func(p *port) bool { return p.network.isTunnel() && p.network.router != t.routers[0] })
	strangers[0].mac = markerMAC(t.routers[0].configured)
	if d.oneIn(2) {
		pick(d, t.routers[2:]).configured = pick(d, t.ports).mac
	}
	for _, n := range t.networks {
		if n.isTunnel() && n.router != nil && t.works(n) {
			owners := where(t.portsOf(n), func(p *port) bool { return t.owner(n, p.ip) == p })
			n.member = pick(d, []*port{owners[0], pick(d, owners)}) // the first one admits everything
			n.preserves = d.oneIn(2)
		}
	}
	t.drawForwards(d)
	t.drawPeerings(d)
	return t
}

func (t *topology) addRouter(name, gateway string, m mac) *router {
	r := &router{name: name, gateway: gateway, configured: m, snat: outside.address(10 + len(t.routers))}
	t.routers = append(t.routers, r)
	return r
}

func (t *topology) drawNetworks(d dice) {
	// Dealing from a deck puts every type and layout into every topology.
	deck := []*network{
		{kind: "FLAT", physical: lans[0]}, {kind: "FLAT", physical: lans[1]}, {kind: "FLAT", physical: pick(d, lans)},
		{kind: "VLAN", physical: lans[0], segment: 101}, {kind: "VLAN", physical: lans[1], segment: 101},
		{kind: "VLAN", physical: pick(d, lans), segment: 102},
	}
	for i, id := range d.Perm(6) { // tunnel ids overlap with the VLAN ids
		deck = append(deck, &network{kind: []string{"VXLAN", "GRE", "GENEVE"}[i/2], segment: 101 + id, dedicated: i%2 == 0})
	}
	d.Shuffle(len(deck), func(i, j int) { deck[i], deck[j] = deck[j], deck[i] })
	for i := range 2 { // workers route between the first tenant's first two networks
		j := i + slices.IndexFunc(deck[i:], (*network).isTunnel)
		deck[i], deck[j] = deck[j], deck[i]
	}
	for i, tenant := range []string{"red", "blue", "green", "grey"} {
		// The first two routers have the same gateway and MAC, and the others may have that MAC too.
		r := t.addRouter(tenant, t.gateways[max(i-1, 0)%len(t.gateways)], mac{0xfa, 0, 0, 0, 0, byte(1 + d.IntN(max(i, 1)))})
		for j, n := range deck[3*i : 3*i+3] {
			n.id, n.cidr = fmt.Sprint(tenant, j+1), tenantCIDR(j)
			// Equal addresses in one broadcast domain cannot work on any switch.
			if slices.ContainsFunc(t.networks, func(o *network) bool { return sameSegment(n, o) && n.cidr == o.cidr }) {
				n.cidr = tenantCIDR(3)
			}
			if j < 2 || d.oneIn(2) {
				n.router = r
			}
			t.networks = append(t.networks, n)
		}
	}
}

// drawCopies adds a tenant with one network of its own, and with networks that take the VLAN id or
// tunnel id of other tenants.
func (t *topology) drawCopies(d dice) {
	tunnels := where(t.networks, (*network).isTunnel)
	vlans := where(t.networks, func(n *network) bool { return n.kind == "VLAN" })
	r := t.addRouter("copy", pick(d, t.gateways), pick(d, t.routers).configured)
	t.networks = append(t.networks, &network{id: "copy0", kind: "VXLAN", cidr: tenantCIDR(4), segment: 200, dedicated: true, router: r})
	var routed []netip.Prefix
	for i, original := range []*network{pick(d, vlans), pick(d, tunnels), pick(d, tunnels)} {
		n := *original
		n.id, n.router = fmt.Sprint("copy", i+1), nil
		if i == 2 {
			n.kind = pick(d, tunnels).kind
		}
		if !slices.Contains(routed, n.cidr) {
			n.router, routed = r, append(routed, n.cidr)
		}
		t.networks = append(t.networks, &n)
	}
}

// drawGroups draws groups that all tenants share, so that members have equal addresses.
func (t *topology) drawGroups(d dice) {
	add := func(id string, rules ...rule) *group {
		t.groups = append(t.groups, &group{id: id, rules: rules})
		return t.groups[len(t.groups)-1]
	}
	anyIn, anyOut := rule{direction: ingress}, rule{direction: egress}
	prefix := func() netip.Prefix {
		n := network{cidr: tenantCIDR(d.IntN(2))}
		return netip.PrefixFrom(n.address(firstVMHost+d.IntN(vmHosts)), pick(d, []int{12, 24, 30, 31})).Masked()
	}
	open := add("open", anyIn, anyOut)
	add("closed")
	add("send-only", anyOut)
	add("port-in", rule{direction: ingress, udpPort: pick(d, udpPorts)}, anyOut)
	add("port-out", anyIn, rule{direction: egress, udpPort: pick(d, udpPorts)})
	add("prefix-in", rule{direction: ingress, prefix: prefix()}, rule{direction: ingress, prefix: prefix(), udpPort: udpPorts[0]}, anyOut)
	add("prefix-out", anyIn, rule{direction: egress, prefix: prefix()})
	add("remote-in", rule{direction: ingress, remote: open}, anyOut)
	add("remote-out", anyIn, rule{direction: egress, remote: open})
	peers := add("peers", anyOut)
	peers.rules = append(peers.rules, rule{direction: ingress, remote: peers}, rule{direction: ingress, remote: pick(d, t.groups), udpPort: udpPorts[1]})
}

func (t *topology) addPort(n *network, worker string, host int) *port {
	number := len(t.ports) + 1
	p := &port{name: fmt.Sprint(vmPrefix, number), network: n, worker: worker, bridge: "br-int",
		mac: mac{0xfa, 0x16, 0x3e, 0, 0, byte(number)}, ip: n.address(host)}
	t.ports = append(t.ports, p)
	return p
}

func tenantBridge(n *network) string { return fmt.Sprintf("br-int-%06x", n.segment) }

func (t *topology) drawPorts(d dice, n *network) {
	hosts := d.Perm(vmHosts)[:3+d.IntN(2)]
	if d.oneIn(3) {
		hosts = append(hosts, hosts[0])
	}
	for i, host := range hosts {
		p := t.addPort(n, pick(d, workers), firstVMHost+host)
		// Some routed frames stay on one worker, where two tenants have equal addresses and perhaps their routers.
		if i == 0 && slices.Contains(t.routers[:2], n.router) {
			p.worker = workers[0]
		}
		if n.dedicated && (i == 0 || i > 1 && d.oneIn(2)) { // the first two are on different bridges
			p.bridge = tenantBridge(n)
		}
		switch {
		case i == 0 || d.oneIn(4):
			p.groups = t.groups[:1]
		case !d.oneIn(12):
			for _, g := range d.Perm(len(t.groups))[:1+d.IntN(2)] {
				p.groups = append(p.groups, t.groups[g])
			}
		}
		if d.oneIn(3) {
			p.allowed = []netip.Prefix{pick(d, []netip.Prefix{netip.PrefixFrom(n.address(virtualHost), 32), behindVM, n.cidr})}
		}
		if n.router != nil && t.owner(n, p.ip) == p && (d.oneIn(3) || i == 0 && p.worker == n.router.gateway) {
			p.floating = outside.address(50 + len(t.ports))
		}
	}
}

func (t *topology) portsOf(n *network) []*port {
	return where(t.ports, func(p *port) bool { return p.network == n })
}

func (t *topology) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "gateways %v, distributed floating IPs: %t\n", t.gateways, t.distributed)
	fmt.Fprintf(&b, "namespaces %v\n", t.envs)
	for _, r := range t.routers {
		fmt.Fprintf(&b, "router %s on %s: MAC %s, answers with %s, SNAT %s\n", r.name, r.gateway, r.configured, r.mac, r.snat)
		if r.routeExternal {
			fmt.Fprintf(&b, "  routeExternal, at %s\n", r.externalMAC)
		}
		if r.nexthop != nil {
			fmt.Fprintf(&b, "  %s via %s\n", t.prefix(behindVM), r.nexthop.name)
		}
		for _, x := range t.peeringsOf(r) {
			fmt.Fprintf(&b, "  lists %s with key %s: %v, prefixes %v, discoverable: %t\n", x.peer, x.key, x.cidrs, t.prefixes(x), x.discoverable)
		}
	}
	for _, f := range t.forwards {
		fmt.Fprintf(&b, "forward %s\n", f)
	}
	for _, g := range t.groups {
		fmt.Fprintf(&b, "group %s: %v, log %q, audit: %t\n", g.id, g.rules, g.log, g.audit)
	}
	for _, x := range t.policies {
		fmt.Fprintf(&b, "policy %v\n", x.body())
	}
	for _, n := range t.networks {
		fmt.Fprintf(&b, "network %s\n", n)
		for _, p := range t.portsOf(n) {
			fmt.Fprintf(&b, "  %s\n", p)
		}
	}
	return b.String()
}

func (n *network) String() string {
	s := fmt.Sprintf("%s: %s %d %s", n.id, n.kind, n.segment, n.cidr)
	if n.mode != ipv4Only {
		s += " with " + string(n.mode)
	}
	if !n.isTunnel() {
		s += " on " + n.physical
	}
	if n.router != nil {
		s += ", router " + n.router.name
	}
	s += fmt.Sprintf(", clusterIngress: %t, names: %t", n.cluster, n.names)
	if n.member != nil {
		s += fmt.Sprintf(", member %s, preserves client addresses: %t", n.member.name, n.preserves)
	}
	return s
}

func (p *port) String() string {
	s := fmt.Sprintf("%s: %s/%s %s %s groups %v", p.name, p.worker, p.bridge, p.mac, p.ip, p.groups)
	if p.allowed != nil {
		s += fmt.Sprint(" allowed ", p.allowed)
	}
	if p.standby != nil {
		s += fmt.Sprint(" standby for ", p.standby)
	}
	if p.nested != nil {
		s += fmt.Sprint(" nested ", p.nested)
	}
	if p.namespace != "" {
		s += fmt.Sprintf(" %+v", p.labels)
	}
	if p.hasPod {
		s += " with a pod"
	}
	if p.floating.IsValid() {
		s += " floating " + p.floating.String()
	}
	return s
}

func (g *group) String() string { return g.id }

func (r rule) String() string {
	s := r.direction
	if r.udpPort != 0 {
		s += fmt.Sprint(" UDP ", r.udpPort)
	}
	if r.prefix.IsValid() {
		s += " " + r.prefix.String()
	}
	if r.cluster {
		s += " cluster"
	}
	if r.remote != nil {
		s += " group " + r.remote.id
	}
	if r.peer != nil {
		s += " " + r.peer.stored().String()
	}
	return "(" + s + ")"
}
