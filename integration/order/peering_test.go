package order

import (
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"

	"kvnet/model"
	"kvnet/southbound/flow"
)

// peeringInterval is the number of sequences after which a world gets a peering that works.
const peeringInterval = 12

var routerNames = []string{"r0", "r1", "r2"}

// drawPeerings lets a router list each other one, mostly with the same key.
func (w *world) drawPeerings(r *model.Router) {
	var listed []netip.Prefix
	for _, peer := range routerNames {
		if peer == r.Name || w.rnd.IntN(3) == 0 {
			continue
		}
		p := model.Peering{Router: peer, Key: "usual key"}
		sometimes(w, &p.Discoverable, true)
		if w.rnd.IntN(6) == 0 {
			p.Key = "wrong key"
		}
		for _, c := range w.peerPrefixes(fmt.Sprint("n", w.rnd.IntN(3))) {
			if !slices.ContainsFunc(listed, c.Overlaps) {
				listed = append(listed, c)
				p.CIDRs = append(p.CIDRs, c)
			}
		}
		if len(p.CIDRs) > 0 {
			r.Peerings = append(r.Peerings, p)
		}
	}
}

// peerPrefixes returns a prefix of each family that is narrower than a network's, equal to it or wider.
func (w *world) peerPrefixes(network string) []netip.Prefix {
	ip := netip.AddrFrom4([4]byte{10, 10, network[len(network)-1] - '0', 10})
	return []netip.Prefix{
		netip.PrefixFrom(ip, pick(w, 32, 31, 24, 16, 8)).Masked(),
		netip.PrefixFrom(addr6(network, 10), pick(w, 128, 96, 64, 16)).Masked(),
	}
}

// peerTwoRouters writes all that a peering needs, which single steps seldom bring together. Later steps take it apart.
func (w *world) peerTwoRouters() {
	routers := w.rnd.Perm(len(routerNames))
	networks := w.rnd.Perm(segments)
	for i := range 2 {
		n := w.addTunnelNetworkWithPort(networks[i])
		r := &model.Router{Name: routerNames[routers[i]], MAC: model.MAC{0xfa, 0, 0, 0, 0, byte(routers[i] + 1)}, Internal: []string{n.ID}}
		r.Peerings = []model.Peering{{Router: routerNames[routers[1-i]], Key: "usual key", CIDRs: w.peerPrefixes(fmt.Sprint("n", networks[1-i]))}}
		w.write(r)
	}
}

// addTunnelNetworkWithPort also connects the br-tun of the port's worker.
func (w *world) addTunnelNetworkWithPort(i int) *model.Network {
	id := fmt.Sprint("n", i)
	n := &model.Network{
		ID: id, Name: "net", Type: pick(w, model.NetworkVXLAN, model.NetworkGRE), SegmentID: fmt.Sprint(firstSegment + i), DedicatedBridge: w.optional(),
		GatewayIP: netip.AddrFrom4([4]byte{10, 10, byte(i), 1}), CIDR: fmt.Sprintf("10.10.%d.0/24", i), CIDR6: netip.PrefixFrom(addr6(id, 0), 64),
	}
	w.write(n)

	worker := pick(w, nodes[2:]...)
	node := worker.node()
	node.DataIP = underlayAddress(w.family, byte(worker.tun))
	w.write(node)
	w.write(&model.Port{VMName: "vm", NetworkID: id, MAC: model.MAC{2, 0, 0, 0, 0, byte(1 + i)}, IP: w.addr4(i), DeviceID: node.IntegrationBridge})
	w.note("connect %s", worker.tun)
	w.connect(w.sw(worker.tun))
	return n
}

// peeredStates counts, for each family, the states in which a connected switch accepts the packets of a peer.
type peeredStates struct{ ipv4, ipv6 atomic.Int32 }

func (p *peeredStates) count(w *world) {
	accepted := map[uint16]bool{}
	for _, s := range w.switches {
		for _, r := range s.Rules() {
			if s.connected && r.Table == flow.TableRoutePeer && r.Priority > 0 {
				accepted[r.Match.EthType] = true
			}
		}
	}
	if accepted[flow.EthTypeIPv4] {
		p.ipv4.Add(1)
	}
	if accepted[flow.EthTypeIPv6] {
		p.ipv6.Add(1)
	}
}

func (p *peeredStates) require(t *testing.T) {
	t.Logf("%d states had a working peering in IPv4, and %d in IPv6", p.ipv4.Load(), p.ipv6.Load())
	if min(p.ipv4.Load(), p.ipv6.Load()) == 0 {
		t.Error("want some in each family")
	}
}
