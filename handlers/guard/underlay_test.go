package guard_test

import (
	"net/netip"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
)

func TestOnASharedUplinkOnlyAVLANPortKeepsANodesIPv6Address(t *testing.T) {
	l := cloud(t, model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true})
	db, address := l.DB.Snapshot(), netip.MustParseAddr("2001:db8::5")
	node := handlertest.Node(model.NodeWorker, "w9", 9)
	node.ManagementIP = address
	network := handlertest.Network(model.NetworkVLAN, "dual", "77", "10.77.0.0/24")
	network.CIDR6 = netip.MustParsePrefix("2001:db8::/64")
	port := handlertest.Port(0x77, "dual", "10.77.0.5", "c1")
	port.IP6 = address
	l.Put(node, network, port)
	const source, target = "ipv6_src=2001:db8::5,actions=", "nd_target=2001:db8::5,actions="
	l.HasNot("on a spare NIC", source+"drop")
	l.Put(&model.NodeStatus{Hostname: "w1", Life: db.Node("w1").Created, SharedUplink: true})
	for _, match := range []string{source, target} {
		l.Has("other VMs", match+"drop")
		l.Has("the port", match+"load:0x1->")
	}
}
