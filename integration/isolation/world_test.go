package isolation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/routing"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/unchecked"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/server"
	"kvnet/model"
)

// world is a topology built in a lab. Its VMs are veth pairs without an IP stack.
type world struct {
	*harness.Bare
	t        *testing.T
	ctx      context.Context
	topology *topology
	markers  []marker
	wire     *wire
	create   func(kind string, body object)
	// lostFragments has the senders of the fragments that have arrived nowhere.
	lostFragments []string
	// hasKernelIP6GRE says that GRE networks use the kernel's tunnels over IPv6.
	hasKernelIP6GRE bool
}

// hosts has one more worker than the topology, which is foreignNode. If mixed is set, managementIps have the other family.
func (t *topology) hosts(tunnels model.Family, mixed bool) lab.BareConfig {
	combined := len(where(t.gateways, func(g string) bool { return g != dedicatedGateway }))
	c := lab.BareConfig{Gateways: len(t.gateways) - combined, Workers: len(workers) + 1, Combined: combined, Management: tunnels, Tunnels: tunnels}
	if mixed {
		c.Management = 1 - tunnels
	}
	return c
}

func (t *topology) physicalNetworks(node string) []string {
	if node == foreignNode {
		return nil
	}
	if slices.Contains(t.gateways, node) {
		return append([]string{external}, lans...)
	}
	return lans
}

// hasFabric reports whether the hosts can reach the leaf, which has only IPv4.
func hasFabric(hosts lab.BareConfig) bool {
	return hosts.Tunnels == model.IPv4 && hosts.Management == model.IPv4
}

// build returns when the topology is in force.
func build(t *testing.T, drawn *topology, hosts lab.BareConfig) *world {
	w := &world{t: t, ctx: harness.Context(t, ovs.Patience(20*time.Minute))}
	w.topology, w.markers = drawn.withMarkers()
	flags := []string{"--guard=true"}
	if hasFabric(hosts) {
		flags = append(flags, routing.LeafPeer(t))
	}
	w.Bare = harness.StartBare(t, w.ctx, hosts, harness.Options{SecurityGroups: "true", Args: flags})
	w.create = func(kind string, body object) { w.Create(w.ctx, kind, body) }
	if drawn.linksChange {
		for _, node := range w.Nodes() {
			harness.UseStaticTunnelRoutes(w.ctx, t, w.Node(node))
		}
	}
	w.addCables()
	w.createNodes()
	w.createNetworksAndGroups()
	for _, node := range without(w.Nodes(), []string{foreignNode}) {
		w.configureSwitch(node)
	}
	w.addForeignPorts()
	w.storePortsAndRouters()
	if drawn.distributed {
		w.waitUntilFit()
	}
	w.waitForBindings()
	w.waitForRules()
	w.waitUntilInForce()
	for _, r := range drawn.routers {
		w.resolve(r)
	}
	if drawn.distributed {
		w.resolveFloatingIPs(drawn)
	}
	return w
}

// storePortsAndRouters bypasses REST, which would refuse those that take an older one's address or port.
func (w *world) storePortsAndRouters() {
	var objects []unchecked.Object
	collector := world{topology: w.topology, create: func(kind string, body object) {
		objects = append(objects, unchecked.Object{Kind: kind, Body: body})
	}}
	collector.createPortsAndRouters()
	w.must(unchecked.Create(w.ctx, w.Server, objects...))
	w.must(testbed.WaitComplete(w.ctx, w.Server, w.Nodes()...)) // they report the networks that copy a segment
}

// waitUntilInForce needs the markers' objects to be the youngest. Then the server has seen all others when markers arrive.
func (w *world) waitUntilInForce() {
	w.sendMarkers()
	w.waitForRules()
	for _, node := range w.Nodes() {
		w.must(w.Node(node).PurgeMegaflows(w.ctx))
	}
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) send(f frame) int {
	w.t.Helper()
	if f.vtep.vni != 0 {
		id := w.wire.newID()
		packet, err := w.encapsulate(f.vtep, f.encode(id))
		w.must(errors.Join(err, w.wire.write(packet, vtepInterface)))
		return id
	}
	id, err := w.wire.send(f)
	w.must(err)
	return id
}

func (w *world) portsOn(node string) []*port {
	return where(w.topology.ports, func(p *port) bool { return p.worker == node })
}

// addCables creates the veth pairs of uplinks and VMs. Both ends have the same name.
func (w *world) addCables() {
	far, err := w.AddNamespace(w.ctx, "wire")
	w.must(err)
	hubs := map[string][]string{}
	for _, node := range without(w.Nodes(), []string{foreignNode}) {
		var names []string
		for _, lan := range w.topology.physicalNetworks(node) {
			names, hubs[lan] = append(names, uplinkName(node, lan)), append(hubs[lan], uplinkName(node, lan))
		}
		for _, p := range w.portsOn(node) {
			names = append(names, p.name)
			if p.hasPod {
				names = append(names, p.podName())
			}
		}
		near := w.Node(node).NS
		w.forEachLink(far, names, "link add NAME type veth peer name NAME netns "+near.Name)
		for _, ns := range []*netns.NS{far, near} {
			w.forEachLink(ns, names, "link set NAME addrgenmode none\nlink set NAME up")
		}
	}
	w.wire, err = openWire(far, hubs)
	w.must(err)
	w.OnClose(w.wire.close)
}

// forEachLink runs commands of ip(8) for each name, in one process.
func (w *world) forEachLink(ns *netns.NS, names []string, commands string) {
	var script strings.Builder
	for _, name := range names {
		script.WriteString(strings.ReplaceAll(commands, "NAME", name) + "\n")
	}
	w.must(ns.Batch(w.ctx, script.String()))
}

// configureSwitch plugs in the VMs of a node. It also turns off MAC learning on the physical
// bridges, which would let a frame with a forged source change the path of later ones.
func (w *world) configureSwitch(node string) {
	var args []string
	for _, lan := range w.topology.physicalNetworks(node) {
		args = append(args, "--", "set", "bridge", "br-"+lan, "flood_vlans=0,101,102,103,104,105,106,200")
	}
	for _, p := range w.portsOn(node) {
		if !slices.Contains(args, p.bridge) {
			w.WaitBridge(w.ctx, node, p.bridge, true)
		}
		args = append(args, "--", "add-port", p.bridge, p.name)
		if p.network.kind == "VLAN" {
			args = append(args, fmt.Sprint("tag=", p.network.segment))
		}
		args = append(args, "--", "set", "interface", p.name, fmt.Sprintf("external_ids:attached-mac=%q", p.mac))
		if p.hasPod {
			args = append(args, "external_ids:kvnet-cluster-ingress="+p.podName(), "--", "add-port", p.bridge, p.podName(),
				"--", "set", "interface", p.podName(), "external_ids:kvnet-cluster-ingress-of="+p.name)
		}
	}
	w.must(w.Node(node).Vsctl(w.ctx, args...))
}

// waitForBindings waits until each port of a working network is bound to its interface.
func (w *world) waitForBindings() {
	for _, p := range where(w.topology.ports, func(p *port) bool { return w.topology.works(p.network) }) {
		w.Eventually("binding of "+p.name, func() error {
			var description json.RawMessage
			if err := w.Read(w.ctx, "/kvnet/v1/describe/port/"+p.mac.String(), &description); err != nil {
				return err
			}
			text := string(description)
			if !strings.Contains(text, fmt.Sprintf("%s on %s of %s", p.name, p.bridge, p.worker)) {
				return errors.New(text)
			}
			return nil
		})
	}
}

// waitForRules waits until no rule is pending or refused, and the rules have stopped changing.
func (w *world) waitForRules() {
	w.WaitSettled(w.ctx, func(flows []server.Flow) error {
		if i := slices.IndexFunc(flows, func(f server.Flow) bool { return f.State == "refused" }); i >= 0 {
			return fmt.Errorf("%+v", flows[i])
		}
		time.Sleep(20 * time.Millisecond) // for changes that are on their way
		return nil
	})
}

// failIfRouterMoved ends the test if a router is not on its gateway. A switch that stalls for
// seconds on a busy machine loses its routers, because the wire passes no probes.
// It checks the routers that are stored, because the topology also has those that a handover has deleted.
func (w *world) failIfRouterMoved() {
	w.t.Helper()
	var stored struct{ Routers []server.Router }
	w.must(w.Read(w.ctx, server.NetworkingPath+"/router", &stored))
	gateways := map[string]string{}
	for _, r := range stored.Routers {
		gateways[r.Name] = r.Gateway
	}
	for _, r := range w.topology.routers {
		if got := gateways[r.name]; got != "" && got != r.gateway {
			w.t.Fatalf("router %s is on %s instead of %s", r.name, got, r.gateway)
		}
	}
}

// resolve learns a router's MAC as its VMs do, by ARP.
func (w *world) resolve(r *router) {
	asked := map[int]*port{}
	for _, p := range w.topology.ports {
		if p.network.router == r && w.topology.owner(p.network, p.ip) == p {
			asked[w.send(frame{vm: p, src: p.mac, dst: broadcast, etherType: typeARP, operation: arpRequest,
				senderMAC: p.mac, srcIP: p.ip, dstIP: p.network.address(gatewayHost)})] = p
		}
	}
	request := markerRequest(outside, 0)
	request.dstIP = r.snat
	fromOutside := w.send(request)
	w.drain()
	for _, a := range w.wire.arrivals[fromOutside] {
		r.externalMAC = a.src
	}
	answers := map[mac]bool{}
	for id, p := range asked {
		for _, a := range w.wire.arrivals[id] {
			if a.place == p.name && a.src != p.mac {
				r.mac, answers[a.src] = a.src, true
			}
		}
	}
	if len(answers) != 1 {
		w.t.Errorf("the VMs of router %s resolve their gateway to %v, want one MAC", r.name, answers)
		r.mac = r.configured
	}
	older := w.topology.routers[:slices.Index(w.topology.routers, r)]
	taken := slices.ContainsFunc(older, func(o *router) bool { return o.configured == r.configured }) ||
		slices.ContainsFunc(w.topology.ports, func(p *port) bool { return p.mac == r.configured })
	if taken == (r.mac == r.configured) {
		w.t.Errorf("router %s answers with %s; its configured MAC is %s, taken by an older object: %t", r.name, r.mac, r.configured, taken)
	}
}
