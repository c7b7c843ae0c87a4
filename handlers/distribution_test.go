package handlers_test

import (
	"net/netip"
	"slices"
	"testing"

	"kvnet/handlers"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
)

func TestAFloatingIPIsAnsweredByItsVMsNodeUnlessAReasonApplies(t *testing.T) {
	const mac = "fa:16:3e:00:00:11"
	fixed, vip := netip.MustParseAddr("10.10.0.11"), netip.MustParseAddr("10.10.0.200")
	add := func(address, network, ip, bridge string) func(*handlertest.Lab) {
		return func(l *handlertest.Lab) { l.AddFloatingIP("f", address, handlertest.Port(0x11, network, ip, bridge)) }
	}
	onBridge := func(bridge string) func(*handlertest.Lab) { return add("172.16.0.151", "net1", "10.10.0.11", bridge) }
	migrating := func(from, to string) func(*handlertest.Lab) {
		return func(l *handlertest.Lab) {
			onBridge(from)(l)
			target := model.Plug{DeviceID: handlertest.Port(0, "", "", to).DeviceID}
			l.EditStatus(mac, func(st *model.PortStatus) { st.Targets = []model.Plug{target} })
		}
	}
	for _, c := range []struct {
		name      string
		change    func(*handlertest.Lab)
		answering string
		reason    model.FallbackReason
		nodes     []string
	}{
		{"a fit node", onBridge("c1"), "w1", "", []string{"w1"}},
		{"no gateway", func(l *handlertest.Lab) { l.Complete("r1", "", 1) }, "w1", "", []string{"w1"}},
		{"the node is the gateway", func(l *handlertest.Lab) { l.Complete("r1", "w1", 1) }, "w1", "", []string{"w1"}},
		{"a migration", migrating("c2", "c1"), "w2", "", []string{"w1", "w2"}},
		{"a migration to a plain worker", migrating("c1", "c3"), "w1", "", []string{"w1"}},
		{"a migration from a plain worker", migrating("c3", "c1"), "gw1", model.FallbackNodeNotGateway, []string{"w1"}},
		{"no port", func(l *handlertest.Lab) { l.Delete(model.KindPort, mac) }, "gw1", model.FallbackNoVM, nil},
		{"an unbound port", onBridge(""), "gw1", model.FallbackNoVM, nil},
		{"a VIP", func(l *handlertest.Lab) {
			l.Put(&model.LoadBalancer{Name: "lb", NetworkID: "net1", VIP: fixed})
		}, "gw1", model.FallbackNoVM, nil},
		{"a FLAT network", add("172.16.0.151", "flat1", "192.168.10.11", "c1"), "gw1", model.FallbackNotTunnelNetwork, nil},
		{"a routed address", add("198.18.0.1", "net1", "10.10.0.11", "c1"), "gw1", model.FallbackOutsideSubnet, nil},
		{"a limit", func(l *handlertest.Lab) {
			l.Edit("r1", func(r *model.Router) { r.Bandwidth.EgressKbps = new(int32(1000)) })
		}, "gw1", model.FallbackRouterBandwidth, nil},
		{"a new member", func(l *handlertest.Lab) {
			l.Put(&model.LoadBalancer{Name: "lb", NetworkID: "net1", VIP: vip, Members: []netip.Addr{fixed}})
		}, "gw1", model.FallbackLoadBalancerMember, nil},
		{"a former member", func(l *handlertest.Lab) {
			lb := &model.LoadBalancer{Name: "lb", NetworkID: "net1", VIP: vip}
			l.Put(lb)
			l.Put(&model.LoadBalancerStatus{Name: "lb", Life: lb.Created, Members: []netip.Addr{fixed}})
		}, "gw1", model.FallbackLoadBalancerMember, nil},
		{"a member of another network", func(l *handlertest.Lab) {
			l.Put(&model.LoadBalancer{Name: "lb", NetworkID: "net2", VIP: vip, Members: []netip.Addr{fixed}})
		}, "w1", "", []string{"w1"}},
		{"a plain worker", onBridge("c3"), "gw1", model.FallbackNodeNotGateway, nil},
		{"no uplink", func(l *handlertest.Lab) {
			n := *l.DB.Snapshot().Node("w1")
			n.GatewayBridgeName = nil
			l.Put(&n)
		}, "gw1", model.FallbackNodeNotGateway, nil},
		{"an unfit node", func(l *handlertest.Lab) {
			st := *l.DB.Snapshot().NodeStatus("w1")
			st.FloatingNetworks = nil
			l.Put(&st)
		}, "gw1", model.FallbackNodeUnfit, nil},
		{"no conntrack zone", func(l *handlertest.Lab) { l.Complete("r1", "gw1", 0) }, "gw1", model.FallbackNodeUnfit, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := handlertest.NewCloud(t)
			l.AddCombined("w1", 1)
			l.AddCombined("w2", 2)
			l.Put(handlertest.Node(model.NodeWorker, "w3", 3))
			onBridge("c1")(l)
			if d := handlers.DistributionOf(l.DB.Snapshot().View, "f"); d.Enabled || d.Home != "" || len(d.Nodes) > 0 {
				t.Errorf("without the field: %+v", d)
			}
			l.Distribute()
			c.change(l)
			db := l.DB.Snapshot().View
			d, answering := handlers.DistributionOf(db, "f"), handlers.AnsweringNode(db, db.FloatingIP("f"))
			if !d.Enabled || answering != c.answering || d.Reason != c.reason || !slices.Equal(d.Nodes, c.nodes) {
				t.Errorf("%s answers, with %+v; want %s, the reason %q and the nodes %v", answering, d, c.answering, c.reason, c.nodes)
			}
		})
	}
}
