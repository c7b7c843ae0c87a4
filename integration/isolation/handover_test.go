package isolation

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"

	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/internal/test/testseed"
	"kvnet/model"
)

// handover deletes some VMs or tenants, and creates their next holders. A next holder has the interface of the former VM,
// perhaps on another worker, so the topology's objects are changed in place.
type handover struct {
	name string
	// tenants says that the routers and networks of red and blue go too, with all their ports.
	tenants bool
	// change says how the next holders differ. It gets the ports that go, in pairs with equal addresses.
	change func(t *topology, red, blue []*port)
}

var handovers = []handover{
	{"an address", false, func(_ *topology, red, blue []*port) {
		for _, p := range slices.Concat(red, blue) {
			p.mac[3]++
		}
	}},
	{"an address with its MAC", false, func(*topology, []*port, []*port) {}},
	{"a MAC and a floating IP, to another tenant", false, func(_ *topology, red, blue []*port) { exchangePorts(red, blue) }},
	{"all of a tenant, with its names", true, func(t *topology, _, _ []*port) {
		t.peerings[0].key += "-next" // the peer has consented to the former tenant
	}},
	{"all of a tenant, to another", true, func(t *topology, red, blue []*port) {
		exchangePorts(red, blue)
		a, b := t.routers[0], t.routers[1]
		a.snat, b.snat = b.snat, a.snat
		a.configured, b.configured = b.configured, a.configured
		a.routeExternal, b.routeExternal = b.routeExternal, a.routeExternal
		a.routeExternal6, b.routeExternal6 = b.routeExternal6, a.routeExternal6
		for i, n := range t.networksOf(a.name) {
			other := t.networksOf(b.name)[i]
			n.segment, other.segment = other.segment, n.segment
		}
		half := len(t.forwards) / 2
		for i := range half {
			t.forwards[i].address, t.forwards[half+i].address = t.forwards[half+i].address, t.forwards[i].address
		}
	}},
}

func exchangePorts(red, blue []*port) {
	for i, a := range red {
		b := blue[i]
		a.mac, b.mac = b.mac, a.mac
		a.floating, b.floating = b.floating, a.floating
	}
}

func TestNextHoldersInheritNoFlow(t *testing.T) {
	testenv.Alone(t)
	testenv.Repeat(t, testenv.RaceDetector, testenv.Short)
	seed := testseed.Get(t)
	d := dice{rand.New(rand.NewPCG(seed, 0))}
	drawn := drawForHandovers(d)
	w := build(t, drawn, drawn.hosts(model.IPv4, false))
	for i, h := range handovers {
		w.checkHandover(d, drawn, h, i)
		if t.Failed() {
			t.Fatalf("RAPID_SEED=%d, after the handover of %s:\n%s", seed, h.name, drawn)
		}
	}
}

const portsPerNetwork = 3

// drawForHandovers draws red and blue, which have equal addresses, and a peer of red. No other value has two holders,
// so the age of an object decides nothing.
func drawForHandovers(d dice) *topology {
	t := &topology{gateways: pick(d, gatewaySets), linksChange: true}
	t.drawGroups(d)
	for _, g := range t.groups {
		g.rules6 = where(g.rules, func(r rule) bool { return !r.prefix.IsValid() })
	}
	gateway := pick(d, t.gateways) // next holders get the former ones' conntrack zones there
	addNetwork := func(r *router, n *network) {
		n.id, n.router, n.mode = fmt.Sprint(r.name, len(t.networks)), r, modeDHCPv6
		t.networks = append(t.networks, n)
		for i := range portsPerNetwork {
			p := t.addPort(n, "", firstVMHost+i)
			t.drawPlace(d, p)
			p.groups = t.groups[:1]
			if i == 0 {
				p.floating = outside.address(50 + len(t.ports))
			}
			if i == 1 && n.isTunnel() {
				n.member, n.preserves = p, d.oneIn(2)
			}
		}
	}
	tunnel := func(n *network) *network {
		n.kind, n.segment, n.dedicated = pick(d, []string{"VXLAN", "GRE", "GENEVE"}), 201+len(t.networks), d.oneIn(2)
		return n
	}
	for i, name := range []string{"red", "blue"} {
		r := t.addRouter(name, gateway, mac{0xfa, 0, 0, 0, 0, byte(1 + i)})
		r.routeExternal, r.routeExternal6 = i == 0, i == 0
		addNetwork(r, tunnel(&network{cidr: tenantCIDR(0)}))
		addNetwork(r, tunnel(&network{cidr: tenantCIDR(1)}))
		addNetwork(r, &network{cidr: tenantCIDR(2), kind: "VLAN", physical: lans[0], segment: 101 + i})
		served := t.networksOf(name)
		t.forwards = append(t.forwards, forward{served[0], r.snat, udpPorts[0]}, forward{served[1], outside.address(30 + i), udpPorts[1]})
	}
	addNetwork(t.addRouter(hub, pick(d, t.gateways), mac{0xfa, 0, 0, 0, 0, 3}), tunnel(&network{cidr: hubCIDR}))
	for _, x := range []peering{{router: "red", peer: hub}, {router: hub, peer: "red"}} {
		x.key = "shared-key"
		for _, n := range where(t.networksOf(x.peer), (*network).isTunnel) {
			x.cidrs, x.cidrs6 = append(x.cidrs, n.cidr), append(x.cidrs6, prefix6(n.cidr))
		}
		t.peerings = append(t.peerings, x)
	}
	return t
}

func (t *topology) drawPlace(d dice, p *port) {
	p.worker, p.bridge = pick(d, workers), "br-int"
	if p.network.dedicated && d.oneIn(2) {
		p.bridge = tenantBridge(p.network)
	}
}

// checkHandover opens flows in both families, and continues them during and after a handover. Unless the tenants go, it
// replaces one port of each of their networks, and another one in each round.
func (w *world) checkHandover(d dice, t *topology, h handover, round int) {
	var red, blue []*port
	for i, p := range t.portsBehind("red") {
		if h.tenants || i%portsPerNetwork == (i/portsPerNetwork+round)%portsPerNetwork {
			red, blue = append(red, p), append(blue, t.portsBehind("blue")[i])
		}
	}
	ports := slices.Concat(red, blue)
	isReplaced := func(p *port) bool { return p != nil && slices.Contains(ports, t.portNamed(p.name)) }
	flows, flows6 := w.openFlows(d, t), w.openFlows(d, t.inIPv6())
	// Servers go on sending, which keeps the conntrack entries alive.
	stream := func(isSent func(flow) bool) {
		for _, family := range [][]flow{flows, flows6} {
			for _, x := range where(family, isSent) {
				w.send(x.response)
			}
			w.drain()
		}
	}

	w.giveUp(ports, h.tenants)
	stream(func(x flow) bool { return !isReplaced(x.response.vm) })
	w.failIfRouterMoved()
	h.change(t, red, blue)
	sendOnly := where(t.groups, func(g *group) bool { return g.id == "send-only" })
	for _, p := range ports {
		former := w.Node(p.worker).NS
		t.drawPlace(d, p)
		w.forEachLink(former, []string{p.name}, "link set NAME netns "+w.Node(p.worker).NS.Name)
		w.forEachLink(w.Node(p.worker).NS, []string{p.name}, "link set NAME addrgenmode none\nlink set NAME up")
		p.groups = pick(d, [][]*group{t.groups[:1], t.groups[:1], sendOnly})
	}
	w.take(ports, h.tenants, func() {
		stream(func(x flow) bool { return !isReplaced(x.response.vm) && !isReplaced(x.request.vm) })
	})

	w.checkFlows(d, t, flows, isReplaced)
	w.checkFlows(d, t.inIPv6(), flows6, isReplaced)
	fresh := func(d dice, t *topology) *draft {
		shapes, forgeries := t.variations()
		return drawFrameOf(d, t, append(t.flowShapes(), named(shapes, "multicast", privateSource)...), named(forgeries, honest, "whole identity"))
	}
	w.check(d, t, fresh, framesPerBatch, tally{})
	w.check(d, t.inIPv6(), fresh, framesPerBatch, tally{})
}

// checkFlows sends one more frame of each flow. If both ends are still there, it must arrive. Otherwise it may reach only
// the VMs that would get it without the flow.
func (w *world) checkFlows(d dice, t *topology, flows []flow, isReplaced func(*port) bool) {
	sent, ids := make([]frame, len(flows)), make([]int, len(flows))
	for i, x := range flows {
		sent[i] = x.response
		if isReplaced(x.response.vm) && (!isReplaced(x.request.vm) || d.oneIn(2)) {
			sent[i] = x.request
		}
		if sent[i].vm != nil {
			sent[i].vm = t.portNamed(sent[i].vm.name)
		}
		ids[i] = w.send(sent[i])
	}
	w.drain()
	ended := 0
	for i, x := range flows {
		if !isReplaced(x.request.vm) && !isReplaced(x.response.vm) {
			w.expectResponse("after the handover of other VMs", x, ids[i])
			continue
		}
		allowed, seen := t.expect(sent[i]), w.wire.places(ids[i])
		if direct := sent[i]; x.shape == "to a VIP" && direct.udpPort == x.response.udpPort {
			// A member that sees the gateway address could as well send to its client's own.
			direct.dstIP = x.request.srcIP
			allowed = append(allowed, t.expect(direct)...)
		}
		if len(without(vmsAmong(seen), vmsAmong(allowed))) > 0 {
			w.t.Errorf("a former holder's flow (%s): %s\nbegan with %s\nallowed %v\nseen    %v", x.shape, sent[i], x.request, allowed, seen)
		}
		if len(allowed) == 0 {
			ended++
		}
	}
	w.t.Logf("IPv6 %t: %d flows, %d ended", t.isIPv6, len(flows), ended)
	if ended == 0 {
		w.t.Errorf("none of %d flows has had to end", len(flows))
	}
}

// giveUp unplugs and deletes ports with their floating IPs, and perhaps their tenants.
func (w *world) giveUp(ports []*port, tenants bool) {
	remove := func(kind, key string) { w.Must(w.ctx, http.MethodDelete, server.ObjectPath(kind, key), nil) }
	for _, p := range ports {
		w.must(w.Node(p.worker).Vsctl(w.ctx, "del-port", p.name))
		if p.floating.IsValid() {
			remove("floating-ip", p.name)
		}
		remove("port", p.mac.String())
	}
	if tenants {
		for i := range w.topology.forwards {
			remove("floating-ip", forwardName(i))
			remove("loadbalancer", forwardName(i))
		}
		networks := networksOfPorts(ports)
		for _, n := range where(networks, func(n *network) bool { return n.member != nil }) {
			remove("loadbalancer", n.id)
		}
		for _, r := range w.topology.routers[:2] {
			remove("router", r.name)
		}
		for _, n := range networks {
			remove("network", n.id)
		}
	}
}

// take is the inverse of giveUp. It returns when the rules are in force.
// It calls keepAlive between its waits, because a UDP entry expires after 30 s.
func (w *world) take(ports []*port, tenants bool, keepAlive func()) {
	if tenants {
		networks := networksOfPorts(ports)
		for _, n := range networks {
			w.createNetwork(n)
		}
		for _, r := range w.topology.routers[:2] {
			w.createRouter(r)
		}
		for _, n := range where(networks, func(n *network) bool { return n.member != nil }) {
			w.createLoadBalancer(n)
		}
		w.createForwards()
	}
	for _, p := range ports {
		w.createPort(p)
		if p.floating.IsValid() {
			w.createFloatingIP(p)
		}
	}
	unplugged := *w
	unplugged.topology = &topology{gateways: w.topology.gateways, ports: ports}
	for _, node := range workers {
		unplugged.configureSwitch(node)
	}
	w.waitForBindings() // they come last, and so show that the server has seen everything
	keepAlive()
	w.waitForRules()
	keepAlive()
	w.waitUntilInForce()
	keepAlive()
	for _, r := range w.topology.routers[:2] {
		w.resolve(r)
	}
}

// networksOfPorts needs the ports of each network to be adjacent.
func networksOfPorts(ports []*port) (networks []*network) {
	for _, p := range ports {
		networks = append(networks, p.network)
	}
	return slices.Compact(networks)
}
