package isolation

import (
	"slices"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/ovs"
)

// marker is a frame that is known to arrive. Once it has, the queues on its path hold nothing older.
type marker struct {
	frame
	places []string
}

// withMarkers returns the topology with plain networks and one more tenant on each gateway, and those tenants' markers. Together
// they pass every uplink, and the tunnels between all nodes in both directions.
func (t *topology) withMarkers() (all *topology, markers []marker) {
	all = new(*t)
	all.networks = slices.Clone(t.networks)
	all.ports = slices.Clone(t.ports)
	all.routers = slices.Clone(t.routers)
	all.addPlainNetworks()
	for i := range t.gateways {
		markers = append(markers, all.addMarkerTenant(i)...)
	}
	return all, markers
}

// addMarkerTenant adds the tenant of one gateway. The first also has the markers that pass no gateway.
func (t *topology) addMarkerTenant(index int) []marker {
	gateway := t.gateways[index]
	r := t.addRouter("marker-"+gateway, gateway, mac{0xfa, 0, 0, 0, 0xff, byte(index)})
	addPorts := func(n *network) (ports []*port, names []string) {
		for i, w := range workers {
			p := t.addPort(n, w, firstVMHost+i)
			p.groups = t.groups[:1]
			ports, names = append(ports, p), append(names, p.name)
		}
		return ports, names
	}
	snat := markerRequest(outside, 0)
	snat.dstIP = r.snat
	markers := []marker{{snat, []string{uplinkName(gateway, external)}}}
	segment := 4000 + 10*index
	for i, lan := range lans {
		n := &network{id: r.name + "-" + lan, kind: "VLAN", cidr: tenantCIDR(20 + i), physical: lan, segment: segment + 1 + i, router: r}
		t.networks = append(t.networks, n)
		f := markerRequest(n, gatewayHost)
		markers = append(markers, marker{f, []string{place(uplinkName(gateway, lan), f.tags)}})
		if index == 0 {
			_, names := addPorts(n)
			markers = append(markers, marker{markerRequest(n, virtualHost), names})
		}
	}
	tunnel := &network{id: r.name + "-tunnel", kind: "VXLAN", cidr: tenantCIDR(19), segment: segment, dedicated: true, router: r}
	t.networks = append(t.networks, tunnel)
	ports, _ := addPorts(tunnel)
	for i, p := range ports {
		p.bridge, p.floating = tenantBridge(tunnel), outside.address(240+index*len(ports)+i)
		if t.distributed { // the markers must pass the gateway
			p.floating = floatingPool.address(240 + index*len(ports) + i)
		}
		out := frame{vm: p, src: p.mac, dst: r.configured, etherType: typeIPv4, srcIP: p.ip, dstIP: internet, udpPort: udpPorts[0]}
		in := frame{lan: external, src: lanHostMAC, dst: p.mac, etherType: typeIPv4, srcIP: internet, dstIP: p.floating, udpPort: udpPorts[0]}
		markers = append(markers, marker{out, []string{uplinkName(gateway, external)}}, marker{in, []string{p.name}})
		for _, to := range where(ports, func(o *port) bool { return o != p && index == 0 }) {
			out.dst, out.dstIP = to.mac, to.ip
			markers = append(markers, marker{out, []string{to.name}})
		}
	}
	if index == 0 { // without a group, it waits for enforcePolicies
		t.addPort(tunnel, workers[0], firstVMHost+len(ports)).bridge = tenantBridge(tunnel)
	}
	return markers
}

// markerRequest is an ARP request from a host on a physical network. Broadcast, unlike unicast, also arrives
// where uplinks are joined and MAC learning is confused, so the test can go on to report that.
func markerRequest(n *network, host int) frame {
	f := frame{lan: n.physical, src: lanHostMAC, dst: broadcast, etherType: typeARP, operation: arpRequest,
		senderMAC: lanHostMAC, srcIP: n.address(lanHost), dstIP: n.address(host)}
	if n.segment != 0 {
		f.tags = []int{n.segment}
	}
	return f
}

// sendMarkers returns when all markers have arrived. It repeats them, because a userspace tunnel
// drops packets until it has resolved the other node's address.
func (w *world) sendMarkers() {
	w.t.Helper()
	for start := time.Now(); ; {
		ovs.WaitForUpcalls()
		var missing []string
		ids := make([]int, len(w.markers))
		for i, m := range w.markers {
			ids[i] = w.send(m.frame)
		}
		next := 0 // the first marker that has not arrived everywhere
		w.must(w.wire.receiveUntil(ovs.Patience(time.Second), func() bool {
			for ; next < len(ids); next++ {
				if missing = without(w.markers[next].places, w.wire.places(ids[next])); len(missing) > 0 {
					return false
				}
			}
			return true
		}))
		if next == len(ids) {
			return
		}
		w.failIfRouterMoved()
		if time.Since(start) > ovs.Patience(harness.Timeout) {
			w.t.Fatalf("marker %s did not reach %v", w.markers[next].frame, missing)
		}
	}
}

// drain returns when no frame is on its way any more. A frame passes at most four nodes, and each
// round of markers pushes it through one. One more round covers the queues of the VMs' interfaces.
func (w *world) drain() {
	w.t.Helper()
	for range 5 {
		w.sendMarkers()
	}
}

// without removes one element from a for each equal one in b.
func without(a, b []string) []string {
	rest := slices.Clone(a)
	for _, x := range b {
		if i := slices.Index(rest, x); i >= 0 {
			rest = slices.Delete(rest, i, i+1)
		}
	}
	return rest
}
