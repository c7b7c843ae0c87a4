package switching_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvnet/handlers"
	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/switching"
	"kvnet/model"
)

// cloud has the uplinks lan1 and lan2 on w1, and there these bound ports on br-int, each on tap<n>:
//
//	0x11, 0x13 net1 (VXLAN)   0x21 net2 (VXLAN)   0x31 flat1, 0x32 flat2 (lan1)   0x33 flat3 (lan2)   0x41 vlan1 (101, lan1)
func cloud(t *testing.T) *handlertest.Lab {
	l := handlertest.NewCloud(t, switching.New())
	w1 := handlertest.Node(model.NodeWorker, "w1", 1)
	w1.PhysIntfs = []model.PhysicalIntf{{Network: "lan1"}, {Network: "lan2"}}
	l.Put(w1, &model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true})
	l.KnowInterfaces("w1")
	for id, lan := range map[string]string{"flat1": "lan1", "flat2": "lan1", "flat3": "lan2", "vlan1": "lan1"} {
		n := handlertest.Network(model.NetworkFLAT, id, "", "10.10.0.0/24")
		if n.PhysicalNetwork = lan; id == "vlan1" {
			n.Type, n.SegmentID = model.NetworkVLAN, "101"
		}
		l.Put(n)
	}
	for n, network := range map[byte]string{0x11: "net1", 0x13: "net1", 0x21: "net2", 0x31: "flat1", 0x32: "flat2", 0x33: "flat3", 0x41: "vlan1"} {
		p := handlertest.Port(n, network, fmt.Sprintf("10.10.0.%x", n), "c1")
		l.Put(p)
		l.Bind(p.Key(), fmt.Sprintf("tap%x", n), model.BridgeIntegration)
	}
	return l
}

const vmA, vmV = "fa:16:3e:00:00:11", "fa:16:3e:00:00:41"

// flooded returns the last bytes of the MACs on the flood list of a segment on w1's br-int.
func flooded(l *handlertest.Lab, s handlers.Segment) (ports []string) {
	for _, line := range l.Lines("") {
		if strings.HasPrefix(line, fmt.Sprintf("c1 table=63,priority=200,reg4=%#x,", uint32(s))) {
			for _, rest := range strings.Split(line, "set_field:0xfa163e0000")[1:] {
				ports = append(ports, rest[:2])
			}
		}
	}
	return ports
}

func TestAFloodReachesThePortsOfItsSegmentOnly(t *testing.T) {
	l := cloud(t)
	for s, want := range map[handlers.Segment][]string{
		handlers.TunnelSegment(1000):   {"11", "13"},
		handlers.TunnelSegment(2000):   {"21"},
		handlers.UplinkSegment(0, 0):   {"31", "32"}, // FLAT networks share the wire
		handlers.UplinkSegment(1, 0):   {"33"},
		handlers.UplinkSegment(0, 101): {"41"},
		handlers.UplinkSegment(1, 101): nil,
	} {
		if got := flooded(l, s); !slices.Equal(got, want) {
			t.Errorf("segment %#x floods to %q, want %q", uint32(s), got, want)
		}
	}
}

func TestOnlyFramesOfVMsLeaveAndOnlyByTheirOwnUplink(t *testing.T) {
	got := slices.DeleteFunc(cloud(t).Lines(""), func(line string) bool { return !strings.Contains(line, `output:"int-to-lan`) })
	want := []string{
		`c1 table=84,priority=200,reg0=0x1,reg4=0x1000,actions=output:"int-to-lan1"`,
		`c1 table=84,priority=200,reg0=0x1,reg4=0x1065,actions=clone(push_vlan:0x8100,set_field:4197->vlan_vid,output:"int-to-lan1")`,
		`c1 table=84,priority=200,reg0=0x1,reg4=0x2000,actions=output:"int-to-lan2"`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n\t%s\nwant\n\t%s", strings.Join(got, "\n\t"), strings.Join(want, "\n\t"))
	}
}

func TestABoundPortIsRecognisedByItsInterfaceAndAnUnboundOneByMACAndTag(t *testing.T) {
	l := cloud(t)
	l.KnowInterfaces("w1", model.UnboundInterface{Name: "veth1", Bridge: model.BridgeIntegration, Tag: 101},
		model.UnboundInterface{Name: "clone", Bridge: model.BridgeIntegration, Tag: 101, HasMAC: true})
	l.Has("bound", `c1 table=0,priority=200,in_port="tap41",actions=set_field:0xfa163e000041->metadata,`)
	l.HasNot("bound", "dl_src="+vmV)
	l.HasNot("an interface that names a VM and isn't bound", `"clone"`)

	l.Delete(model.KindPortStatus, vmV)
	l.Has("unbound", "c1 table=2,priority=200,reg4=0x65/0x40000fff,dl_src="+vmV+",")
	l.Has("unbound", `c1 table=0,priority=100,in_port="veth1",`)
	l.HasNot("unbound", "tap41")
}

func TestABoundPortsMACIsRefusedElsewhereAlsoWhereVMsNeedNoPort(t *testing.T) {
	l := cloud(t)
	l.Put(&model.Policy{SecurityGroups: model.SecurityGroupsOff, Guard: true})
	l.KnowInterfaces("w1", model.UnboundInterface{Name: "veth1", Bridge: model.BridgeIntegration})
	l.Has("without security groups", "c1 table=2,priority=100,dl_src="+vmV+",actions=drop")
}

func TestAProviderPortFromRESTWithoutAWorkerIsLookedForWhereItMayBe(t *testing.T) {
	l := cloud(t)
	p := handlertest.Port(0x42, "vlan1", "10.10.0.42", "")
	l.Put(p)
	const on = " table=60,priority=200,"
	l.Has("a worker with unknown interfaces", "c2"+on+"dl_dst="+p.Key())
	l.HasNot("one whose interfaces are all bound", "c1 table=81,priority=200,metadata=0xfa163e000042")
	l.KnowInterfaces("w1", model.UnboundInterface{Name: "veth1", Bridge: model.BridgeIntegration, Tag: 101})
	l.Has("one with an unbound interface", "c1 table=81,priority=200,metadata=0xfa163e000042")

	stopped := *p
	stopped.Origin.Kind = "VirtualMachine"
	l.Put(&stopped)
	l.Want("a stopped VM from Kubernetes", "switching/port/"+p.Key(), "")
}

func TestAMigrationTargetGetsNothingUntilTheSwitchHasSeenTheVM(t *testing.T) {
	l := cloud(t)
	l.EditStatus(vmA, func(st *model.PortStatus) {
		st.Targets = []model.Plug{{DeviceID: st.DeviceID, Interface: st.Interface, Bridge: st.Bridge}}
		st.DeviceID = "of:00000000000000c2"
	})
	l.Has("only a learned rule delivers", "c1 table=81,priority=200,metadata=0xfa163e000011,actions=goto_table:87")
	if got := flooded(l, handlers.TunnelSegment(1000)); !slices.Equal(got, []string{"11", "13"}) {
		t.Errorf("floods must take the same path, but go to %q", got)
	}
}

func TestAnARPRequestForAPortOfATunnelNetworkIsNotFlooded(t *testing.T) {
	l := cloud(t)
	const request = "dl_dst=ff:ff:ff:ff:ff:ff,arp_tpa=10.10.0.11,arp_op=1,"
	l.Has("on another worker", "2b0e3cf7 table=15,priority=100,arp,reg4=0x400003e8,"+request+"actions=set_field:"+vmA+"->eth_dst,")
	l.Has("but its own is", "c1 table=15,priority=200,arp,reg4=0x400003e8,metadata=0xfa163e000011,"+request+"actions=goto_table:20")
	l.HasNot("and so is one in a provider network", "arp_tpa=10.10.0.41")
}

func TestAPortWithTheMACOfAnOlderRouterHasNoRules(t *testing.T) {
	l := cloud(t)
	p := handlertest.Port(0, "net1", "10.10.0.99", "c1")
	p.MAC = handlertest.RouterMAC
	l.Put(p)
	l.Want("it waits", "switching/port/"+p.Key(), "waits for another MAC for port "+p.Key()+", which is in use by router r1")
}

func TestVMOfATeamIsNotRecognisedByItsMAC(t *testing.T) {
	l := cloud(t)
	l.KnowInterfaces("w1", model.UnboundInterface{Name: "other", Bridge: model.BridgeIntegration, Tag: 102, HasID: true})
	n, p := handlertest.Network(model.NetworkVLAN, "team", "102", "10.10.0.0/24"), handlertest.Port(0x51, "team", "10.10.0.51", "c1")
	n.PhysicalNetwork, n.Origin.Kind, p.Origin.Kind = "lan1", "ProviderNetwork.kvnet.io", "VirtualMachine"
	l.Put(n, p)
	hasRules := func() bool {
		return slices.ContainsFunc(l.Lines(""), func(line string) bool { return strings.Contains(line, p.Key()) })
	}
	if hasRules() {
		t.Error("the unbound port has rules")
	}
	if l.Bind(p.Key(), "tap51", model.BridgeIntegration); !hasRules() {
		t.Error("the bound port has no rules")
	}
}

func TestAPortWithANodesMACIsNotAttachedToASharedUplink(t *testing.T) {
	l := cloud(t)
	db := l.DB.Snapshot()
	l.Put(&model.NodeStatus{Hostname: "w2", Life: db.Node("w2").Created, HostMACs: []model.MAC{db.PortByKey(vmA).MAC, db.PortByKey(vmV).MAC}})
	l.Has("on a spare NIC", `in_port="tap41"`)
	l.Put(&model.NodeStatus{Hostname: "w1", Life: db.Node("w1").Created, InterfacesKnown: true, SharedUplink: true})
	l.Want("in a VLAN network", "switching/port/"+vmV, "waits for another MAC for port "+vmV+", which is in use by node w2")
	l.Has("in a tunnel network", `in_port="tap11"`)
}
