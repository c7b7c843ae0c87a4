package handlers_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/handlers/all"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/southbound/flow"
)

// egressSite has workers that are all gateways on the node egress, as the chart installs them.
// Their addresses are public and not adjacent, so each has rules of its own.
type egressSite struct{ *handlertest.Lab }

// The spare node has no router. Its name does not make it one of the workers that probe tunnels.
const spareNode = 50

func newEgressSite(t *testing.T, nodes byte, policy model.Policy) egressSite {
	s := egressSite{handlertest.NewSharing(t, all.Handlers()...)}
	egress := handlertest.Network(model.NetworkFLAT, "ext-net", "", "172.16.0.0/24")
	egress.PhysicalNetwork = model.NodeEgress
	s.Put(&policy, egress)
	for i := range nodes {
		s.addNode(i)
		s.addRouter(i)
	}
	return s
}

func (s egressSite) addNode(i byte) {
	n := &model.Node{
		Hostname: fmt.Sprint("n", i), Type: model.NodeWorker, DataIP: netip.AddrFrom4([4]byte{192, 0, 2, 1 + 3*i}),
		IntegrationBridge: model.BridgeDeviceID(fmt.Sprint("br-int", i)), TunnelBridge: model.BridgeDeviceID(fmt.Sprint("br-tun", i)),
		EnableGateway: true, GatewayBridgeName: new(model.NodeEgress), PhysIntfs: []model.PhysicalIntf{{Network: model.NodeEgress, Intf: model.NodeEgress}},
	}
	s.Put(n)
	s.Put(&model.NodeStatus{Hostname: n.Hostname, Life: n.Created, State: model.NodeComplete, SharedUplink: true, ExternalMAC: model.MAC{0xfe, 5: i}})
}

// addRouter adds a router with a network, a VM and a load balancer, all on the i-th node. Their private addresses are always the same.
func (s egressSite) addRouter(i byte) {
	name, node := fmt.Sprint("r", i), s.DB.Snapshot().Node(fmt.Sprint("n", i))
	r := handlertest.Router(name, name)
	r.MAC[4] = i
	r.External.IPText = fmt.Sprint("172.16.0.", 100+i)
	port := handlertest.Port(i, name, "10.10.0.10", "")
	port.DeviceID = node.IntegrationBridge
	s.Put(r, port, handlertest.Network(model.NetworkVXLAN, name, fmt.Sprint(100+i), "10.10.0.0/24"))
	s.Complete(name, node.Hostname, uint16(1+i))
	lb := &model.LoadBalancer{
		Name: name, NetworkID: name, VIP: netip.MustParseAddr("10.10.0.200"), Members: []netip.Addr{port.IP},
		Rules: []model.LoadBalancerRule{pageRule("TCP", 80, 80)}, PreserveClientAddress: true,
	}
	s.Put(lb, &model.FloatingIP{ID: name, RouterName: name, FixedIP: lb.VIP, FloatingIP: netip.AddrFrom4([4]byte{172, 16, 0, 200 + i})})
	s.Put(&model.LoadBalancerStatus{Name: name, Life: lb.Created, GroupID: flow.GroupIDMin + uint32(i), Members: lb.Members})
}

// computes leaves out the rules of the three workers that probe the tunnels of all gateways.
func (s egressSite) computes(change func()) []flow.Owner {
	owners := s.Computes(change)
	for _, w := range decide.TunnelPeersOf(s.DB.Snapshot().View).Workers {
		owners = slices.DeleteFunc(owners, func(o flow.Owner) bool { return string(o) == "reach/"+w.Hostname })
	}
	return owners
}

func TestChangesOfGatewaysComputeNoMoreAmongManyNodes(t *testing.T) {
	for _, policy := range []model.Policy{{SecurityGroups: model.SecurityGroupsOn, Guard: true}, {SecurityGroups: model.SecurityGroupsOff}} {
		small, large := newEgressSite(t, 10, policy), newEgressSite(t, 40, policy)
		for _, step := range []struct {
			name   string
			change func(egressSite)
			owner  flow.Owner // is among those that are computed
		}{
			{"a new node", func(s egressSite) { s.addNode(spareNode) }, "external/network/ext-net"},
			{"a gateway's first router", func(s egressSite) { s.addRouter(spareNode) }, "external/router/r50"},
			{"a failover of a gateway's last router", func(s egressSite) { s.Complete("r50", "n1", 1+spareNode) }, "external/router/r50"},
			{"a deleted node", func(s egressSite) { s.Delete(model.KindNode, "n50") }, "external/network/ext-net"},
		} {
			few := small.computes(func() { step.change(small) })
			many := large.computes(func() { step.change(large) })
			if len(many) > len(few) || !slices.Contains(many, step.owner) {
				t.Errorf("guard %t: %s computes %d owners among 10 nodes, and %d among 40: %q", policy.Guard, step.name, len(few), len(many), many)
			}
		}
		// The blocked destinations are one owner's, so only their number shows a copy for each gateway.
		if n := strings.Count(large.Sets()["external/network/ext-net"], "nw_dst=192.0.2.1,"); n != 1 {
			t.Errorf("%d rules are computed to block a node, want 1", n)
		}
	}
}
