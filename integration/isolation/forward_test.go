package isolation

import (
	"fmt"
	"net/netip"
	"slices"
)

// forward is a floating IP with shareAddress, and its load balancer for one UDP port. The member is that of its network.
type forward struct {
	network *network
	address netip.Addr
	udpPort uint16
}

func (f forward) String() string {
	return fmt.Sprintf("UDP %d of %s to network %s", f.udpPort, f.address, f.network.id)
}

// drawForwards lets each network with a member want ports of its router's SNAT address, of another address of that router,
// and of another router's addresses. Many of them clash.
func (t *topology) drawForwards(d dice) {
	addressesOf := func(r *router) []netip.Addr {
		return []netip.Addr{r.snat, outside.address(30 + slices.Index(t.routers, r))}
	}
	served := where(t.networks, func(n *network) bool { return n.member != nil })
	for _, n := range served {
		for _, address := range addressesOf(n.router) {
			t.forwards = append(t.forwards, forward{n, address, pick(d, udpPorts)})
		}
	}
	for _, n := range served {
		t.forwards = append(t.forwards, forward{n, pick(d, addressesOf(pick(d, t.routers))), pick(d, udpPorts)})
	}
}

func forwardName(i int) string { return fmt.Sprint("forward", i) }

func (w *world) createForwards() {
	for i, f := range w.topology.forwards {
		name, vip := forwardName(i), f.network.address(vipHost+1+i)
		w.create("loadbalancer", object{"name": name, "networkId": f.network.id, "vip": vip, "members": []any{f.network.member.ip},
			"rules": []object{{"protocol": "UDP", "portRangeMin": f.udpPort, "portRangeMax": f.udpPort}}})
		w.create("floating-ip", object{"id": name, "routerName": f.network.router.name, "networkName": outside.id,
			"floatingIp": f.address, "fixedIp": vip, "shareAddress": true})
	}
}

// routerWith returns the router that has a SNAT address or a shared address, or nil. Routers are older than forwards.
func (t *topology) routerWith(ip netip.Addr) *router {
	for _, r := range t.routers {
		if r.snat == ip {
			return r
		}
	}
	for _, f := range t.forwards {
		if f.address == ip {
			return f.network.router
		}
	}
	return nil
}

// forwarded follows a frame for an address of routerWith. The oldest forward of that router gets the port.
func (t *topology) forwarded(f frame) []string {
	for _, x := range t.forwards {
		if n := x.network; x.address == f.dstIP && x.udpPort == f.udpPort && n.router == t.routerWith(f.dstIP) && !t.refusesSource(n.router, f.srcIP) {
			if n.cidr.Contains(f.srcIP) {
				f.srcIP = n.address(gatewayHost)
			}
			return t.fromRouter(f, n.member)
		}
	}
	return nil
}
