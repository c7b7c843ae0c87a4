package guard_test

import (
	"net/netip"
	"testing"

	"kvnet/handlers/guard"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
)

const (
	w1Net1 = "2b0e3cf6" // the tenant bridge of net1 (segment 1000) on w1
	vmA    = "fa:16:3e:00:00:11"
	vmF    = "fa:16:3e:00:00:31" // in flat1
)

func cloud(t *testing.T, p model.Policy) *handlertest.Lab {
	l := handlertest.NewCloud(t, guard.New())
	w1 := handlertest.Node(model.NodeWorker, "w1", 1)
	w1.PhysIntfs = []model.PhysicalIntf{{Network: "flt"}}
	l.Put(&p, w1)
	return l
}

func TestAVMSpeaksWithItsOwnMACAndAddress(t *testing.T) {
	l := cloud(t, model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true})
	l.Want("in a tunnel network", "guard/port/"+vmA, `
		2b0e3cf6 table=0,priority=43400,ip,vlan_tci=0x0000/0x1fff,dl_src=fa:16:3e:00:00:11,nw_src=10.10.0.11,actions=goto_table:5
		2b0e3cf6 table=0,priority=43400,arp,vlan_tci=0x0000/0x1fff,dl_src=fa:16:3e:00:00:11,arp_spa=10.10.0.11,arp_sha=fa:16:3e:00:00:11,actions=goto_table:5
		2b0e3cf6 table=0,priority=43400,arp,vlan_tci=0x0000/0x1fff,dl_src=fa:16:3e:00:00:11,arp_spa=0.0.0.0,arp_sha=fa:16:3e:00:00:11,actions=goto_table:5
		2b0e3cf6 table=0,priority=43400,udp,vlan_tci=0x0000/0x1fff,dl_src=fa:16:3e:00:00:11,tp_src=68,tp_dst=67,actions=goto_table:5
		2b0e3cf6 table=0,priority=43300,arp,dl_src=fa:16:3e:00:00:11,actions=drop
		2b0e3cf6 table=0,priority=43300,ip,dl_src=fa:16:3e:00:00:11,actions=drop
		2b0e3cf6 table=0,priority=43200,vlan_tci=0x0000/0x1fff,dl_src=fa:16:3e:00:00:11,actions=goto_table:5
		2b0e3cf6 table=0,priority=43100,dl_src=fa:16:3e:00:00:11,actions=drop`)
	l.Has("in a FLAT network", "c1 table=0,priority=43400,ip,vlan_tci=0x0000/0x1fff,dl_src=fa:16:3e:00:00:31,nw_src=192.168.10.31,actions=goto_table:1")
}

func TestAllowedAddressesPassToo(t *testing.T) {
	l := cloud(t, model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true})
	p := handlertest.Port(0x11, "net1", "10.10.0.11", "c1")
	p.AllowedAddresses = []netip.Prefix{netip.MustParsePrefix("10.10.0.200/32"), netip.MustParsePrefix("fd00::/8")}
	l.Put(p)
	l.Has("IPv4", w1Net1+" table=0,priority=43400,ip,vlan_tci=0x0000/0x1fff,dl_src=fa:16:3e:00:00:11,nw_src=10.10.0.200,actions=goto_table:5")
	l.Has("ARP", w1Net1+" table=0,priority=43400,arp,vlan_tci=0x0000/0x1fff,dl_src=fa:16:3e:00:00:11,arp_spa=10.10.0.200,arp_sha=fa:16:3e:00:00:11,actions=goto_table:5")
}

func TestAPortWithoutAddressIsHeldToItsMAC(t *testing.T) {
	l := cloud(t, model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true})
	l.Put(handlertest.Port(0x11, "net1", "", "c1"))
	l.Want("no address", "guard/port/"+vmA, `
		2b0e3cf6 table=0,priority=43400,arp,vlan_tci=0x0000/0x1fff,dl_src=fa:16:3e:00:00:11,arp_sha=fa:16:3e:00:00:11,actions=goto_table:5
		2b0e3cf6 table=0,priority=43300,arp,dl_src=fa:16:3e:00:00:11,actions=drop
		2b0e3cf6 table=0,priority=43200,vlan_tci=0x0000/0x1fff,dl_src=fa:16:3e:00:00:11,actions=goto_table:5
		2b0e3cf6 table=0,priority=43100,dl_src=fa:16:3e:00:00:11,actions=drop`)
}

func TestUnknownMACsComeFromUplinksOnly(t *testing.T) {
	l := cloud(t, model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true})
	l.Want("the uplink is known", "guard/node", `
		c1 table=0,priority=43500,in_port="int-to-flt",actions=goto_table:1
		c1 table=0,priority=1,actions=drop`)
	l.Want("tenant bridges", "guard/network/net1", `
		2b0e3cf6 table=0,priority=43500,in_port="i-to-t-0003e8",actions=goto_table:5
		2b0e3cf6 table=0,priority=1,actions=drop
		2b0e3cf7 table=0,priority=43500,in_port="i-to-t-0003e8",actions=goto_table:5
		2b0e3cf7 table=0,priority=1,actions=drop`)
	l.Put(&model.Policy{SecurityGroups: model.SecurityGroupsOn, Inherited: true, Guard: true})
	l.Want("VMs without a port object stay open", "guard/node", `
		c1 table=0,priority=43500,in_port="int-to-flt",actions=goto_table:1
		c1 table=0,priority=2,vlan_tci=0x0000/0x1fff,actions=goto_table:1
		c1 table=0,priority=1,actions=drop`)
}

func TestTheGuardCanBeSwitchedOff(t *testing.T) {
	l := cloud(t, model.Policy{SecurityGroups: model.SecurityGroupsOn})
	l.Want("off", "guard", "")
	l.Delete(model.KindPolicy, model.PolicyKey)
	l.Want("not decided", "guard", "")
}

func TestAVMIsGuardedWhereItMovesTo(t *testing.T) {
	l := cloud(t, model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true})
	p := l.DB.Snapshot().PortByKey(vmF)
	l.Put(&model.PortStatus{MAC: p.MAC, Life: p.Created, NetworkID: p.NetworkID, Named: p.DeviceID, DeviceID: p.DeviceID,
		Targets: []model.Plug{{DeviceID: "of:00000000000000c2", Interface: "tap0"}}})
	l.Has("at the target", "c2 table=0,priority=43100,dl_src="+vmF+",actions=drop")
	l.Has("and where it is", "c1 table=0,priority=43100,dl_src="+vmF+",actions=drop")
}

// A gateway's br-int has no tables for the packets of VMs.
func TestAMachineAtAGatewayIsNotGuarded(t *testing.T) {
	l := cloud(t, model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true})
	l.Put(handlertest.Port(0x31, "flat1", "192.168.10.31", "a1"))
	l.Want("at br-int of gw1", "guard/port/"+vmF, "")
}

// Rules for the MAC of a router would hold the router to the VM's address.
func TestAPortWithTheMACOfARouterHasNoRules(t *testing.T) {
	l := cloud(t, model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true})
	p := handlertest.Port(0x11, "net1", "10.10.0.11", "c1")
	p.MAC = l.DB.Snapshot().Router("r1").MAC
	l.Put(p)
	l.Want("it waits", "guard/port/"+p.Key(), "waits for another MAC for port "+p.Key()+", which is that of router r1")
}
