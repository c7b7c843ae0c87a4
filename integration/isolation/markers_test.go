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

// withMarkers returns the topology with one more tenant, and that tenant's markers. Together they
// pass every uplink, and the tunnels between all nodes in both directions.
func (t *topology) withMarkers() (*topology, []marker) {
	all := &topology{slices.Clone(t.networks), t.groups, slices.Clone(t.ports), slices.Clone(t.routers)}
	r := all.addRouter("marker", mac{0xfa, 0, 0, 0, 0, 0xff})
	add := func(n *network) (ports []*port, names []string) {
		all.networks = append(all.networks, n)
		for i, w := range workers {
			p := all.addPort(n, w, firstVMHost+i)
			p.groups = t.groups[:1]
			ports, names = append(ports, p), append(names, p.name)
		}
		return ports, names
	}
	// Broadcast ARP, unlike unicast, also arrives where uplinks are joined and MAC learning is
	// confused, so the test can go on to report that.
	ask := func(n *network, host int) frame {
		f := frame{lan: n.physical, src: lanHostMAC, dst: broadcast, etherType: typeARP, operation: arpRequest,
			senderMAC: lanHostMAC, srcIP: n.address(lanHost), dstIP: n.address(host)}
		if n.segment != 0 {
			f.tags = []int{n.segment}
		}
		return f
	}
	snat := ask(outside, 0)
	snat.dstIP = r.snat
	markers := []marker{{snat, []string{uplinkName(gateway, external)}}}
	for i, lan := range lans {
		n := &network{id: "marker-" + lan, kind: "VLAN", cidr: tenantCIDR(20 + i), physical: lan, segment: 4001 + i, router: r}
		_, names := add(n)
		f := ask(n, gatewayHost)
		markers = append(markers, marker{ask(n, virtualHost), names}, marker{f, []string{place(uplinkName(gateway, lan), f.tags)}})
	}
	tunnel := &network{id: "marker-tunnel", kind: "VXLAN", cidr: tenantCIDR(19), segment: 4000, dedicated: true, router: r}
	ports, _ := add(tunnel)
	for i, p := range ports {
		p.bridge, p.floating = tenantBridge(tunnel), outside.address(240+i)
		out := frame{vm: p, src: p.mac, dst: r.configured, etherType: typeIPv4, srcIP: p.ip, dstIP: internet, udpPort: udpPorts[0]}
		in := frame{lan: external, src: lanHostMAC, dst: p.mac, etherType: typeIPv4, srcIP: internet, dstIP: p.floating, udpPort: udpPorts[0]}
		markers = append(markers, marker{out, []string{uplinkName(gateway, external)}}, marker{in, []string{p.name}})
		for _, to := range where(ports, func(o *port) bool { return o != p }) {
			out.dst, out.dstIP = to.mac, to.ip
			markers = append(markers, marker{out, []string{to.name}})
		}
	}
	return all, markers
}

// sendMarkers returns when all markers have arrived. It repeats them, because a userspace tunnel
// drops packets until it has resolved the other node's address.
func (w *world) sendMarkers() {
	w.t.Helper()
	for start := time.Now(); ; {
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
		if time.Since(start) > ovs.Patience(harness.Timeout) {
			w.t.Fatalf("marker %s did not reach %v", w.markers[next].frame, missing)
		}
	}
}

// drain returns when no frame is on its way any more. A frame passes at most three nodes, and each
// round of markers pushes it through one. One more round covers the queues of the VMs' interfaces.
func (w *world) drain() {
	w.t.Helper()
	for range 4 {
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
