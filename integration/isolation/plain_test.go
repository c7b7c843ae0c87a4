package isolation

import (
	"fmt"
	"slices"
	"strings"
)

// addPlainNetworks adds two plain networks, whose ports copy the addresses and groups of a tenant, and which its router lists.
// The oracle does not know them, so any other frame that reaches them is a difference.
func (t *topology) addPlainNetworks() {
	for i, kind := range []string{"VXLAN", "GENEVE"} {
		n := &network{id: fmt.Sprint("plain", i), kind: kind, cidr: tenantCIDR(0), segment: 300 + i, router: t.routers[0], plain: true}
		t.networks = append(t.networks, n)
		for j, worker := range append([]string{workers[0]}, workers...) {
			t.addPort(n, worker, firstVMHost+j).groups = t.groups[j : j+1]
		}
	}
}

// checkPlain lets the ports of plain networks send the honest and forged frames of the other tenants. None may leave its network.
func (w *world) checkPlain(d dice, drawn *topology) {
	senders := where(w.topology.ports, func(p *port) bool { return p.network.plain })
	sent := map[int]frame{}
	for range framesPerBatch {
		f := drawFrame(d, drawn).frame
		f.pod = nil
		f.vm = pick(d, senders)
		sent[w.send(f)] = f
	}
	w.drain()
	for id, f := range sent {
		var neighbours, seen []string
		for _, p := range where(w.topology.portsOf(f.vm.network), func(p *port) bool { return p != f.vm }) {
			neighbours = append(neighbours, p.name)
		}
		for _, a := range slices.Concat(w.wire.arrivals[id], w.wire.errors[id]) {
			name, _, _ := strings.Cut(a.place, ".")
			seen = append(seen, name)
		}
		if len(without(seen, neighbours)) > 0 || f.dst.isGroup() && len(seen) != len(neighbours) {
			w.t.Errorf("in a plain network with %v: %s\nseen %v", neighbours, f, seen)
		}
	}
}
