package vswitch

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/southbound/openflow/ovstest"
)

func interfaceOf(h Host, name string) Interface {
	if i := slices.IndexFunc(h.Interfaces, func(i Interface) bool { return i.Name == name }); i >= 0 {
		return h.Interfaces[i]
	}
	return Interface{}
}

func TestTagOfAnInterfaceIsFollowed(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	ovs.AddBridge("br0", 1, "vm")
	k := keep(t, ovs, 7)
	for _, c := range []struct {
		setting string
		tag     uint16
	}{{"tag=100", 100}, {"vlan_mode=trunk", 0}, {"vlan_mode=access", 100}, {"tag=[]", 0}} {
		ovs.Vsctl("set", "port", "vm", c.setting)
		k.await(c.setting, func(h Host) bool { i := interfaceOf(h, "vm"); return i.Name != "" && i.Tag == c.tag })
	}
}

func TestWorkerDoesNotForwardBetweenUplinks(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	n := withPhysical(ovs)
	ovs.AddDevice("eth8")
	n.PhysIntfs = append(n.PhysIntfs, model.PhysicalIntf{Network: "wan", Intf: "eth8", PhysBridge: "of:00000000000000d2"})
	k := keep(t, ovs, 7)

	// The ports exist already, without protection, as an earlier version made them.
	earlier := want(t, n)
	for i := range earlier[0].Ports {
		earlier[0].Ports[i].Protected = false
	}
	h := k.settle(earlier)
	ovs.Ofctl("add-flow", "br-int", "actions=NORMAL")

	// reaches sends a broadcast into a port of br-int, and reports whether it arrives in
	// br-wan. The marker that follows is sent from there, and is counted after it.
	probes := 0
	reaches := func(from string) bool {
		probes++
		frame := func(kind byte) []byte {
			return append([]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 2, 0, 0, 0, kind, byte(probes), 0x88, 0xb5}, make([]byte, 46)...)
		}
		counted := func(kind byte) bool {
			return strings.Contains(ovs.Ofctl("dump-flows", "br-wan", fmt.Sprintf("dl_src=02:00:00:00:%02x:%02x", kind, probes)), "n_packets=1,")
		}
		for kind := range 2 {
			ovs.Ofctl("add-flow", "br-wan", fmt.Sprintf("dl_src=02:00:00:00:%02x:%02x,actions=drop", kind, probes))
		}
		ovs.Inject("br-int", interfaceOf(h, from).Number, frame(0))
		ovs.Inject("br-wan", interfaceOf(h, "eth8").Number, frame(1))
		if !counted(1) { // a packet-out is counted before the switch replies
			t.Fatal("the marker was not counted")
		}
		return counted(0)
	}
	if !reaches("int-to-lan") {
		t.Fatal("without protection the frame does not arrive")
	}
	k.settle(want(t, n))
	if reaches("int-to-lan") {
		t.Error("NORMAL forwards from one uplink to another")
	}
	if !reaches("int-to-tun") {
		t.Error("an unprotected port does not reach an uplink")
	}
	ovs.Ofctl("add-flow", "br-int", fmt.Sprint("actions=IN_PORT,output:", interfaceOf(h, "int-to-wan").Number))
	if reaches("int-to-lan") || reaches("int-to-wan") {
		t.Error("explicit output forwards from an uplink to an uplink")
	}

	protected := func() []string {
		names := strings.Fields(ovs.Vsctl("--bare", "--columns=name", "find", "port", "protected=true"))
		slices.Sort(names)
		return names
	}
	ovs.DelPort("br-int", "int-to-lan")
	k.await("new protected port", func(Host) bool { return slices.Equal(protected(), []string{"int-to-lan", "int-to-wan"}) })
	n.Type = model.NodeGateway
	k.settle(want(t, n))
	if got := protected(); len(got) > 0 {
		t.Errorf("a gateway has the protected ports %v", got)
	}
}
