package guard_test

import (
	"net/netip"
	"strings"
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

// fromA matches untagged frames that the port vmA sends with its own MAC.
const fromA = "metadata=0xfa163e000011,vlan_tci=0x0000/0x1fff,dl_src=" + vmA

func TestAVMSpeaksWithItsOwnMACAndAddress(t *testing.T) {
	l := cloud(t, model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true})
	l.Want("what it may send", "guard/port/"+vmA, strings.NewReplacer("BRIDGE", w1Net1, "FROM", fromA).Replace(`
		BRIDGE table=10,priority=300,ip,FROM,nw_src=10.10.0.11,actions=goto_table:15
		BRIDGE table=10,priority=300,arp,FROM,arp_spa=10.10.0.11,arp_sha=fa:16:3e:00:00:11,actions=goto_table:15
		BRIDGE table=10,priority=300,arp,FROM,arp_spa=0.0.0.0,arp_sha=fa:16:3e:00:00:11,actions=goto_table:15
		BRIDGE table=10,priority=300,udp,FROM,tp_src=68,tp_dst=67,actions=goto_table:15
		BRIDGE table=10,priority=100,FROM,actions=goto_table:15`))
	for _, rest := range []string{"priority=101,ip", "priority=101,arp", "priority=10"} {
		l.Has("the rest", w1Net1+" table=10,"+rest+",actions=load:0x4->NXM_NX_REG1[],goto_table:248")
	}
}

func TestAllowedAddressesPassToo(t *testing.T) {
	l := cloud(t, model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true})
	p := handlertest.Port(0x11, "net1", "10.10.0.11", "c1")
	p.AllowedAddresses = []netip.Prefix{netip.MustParsePrefix("10.10.0.200/32"), netip.MustParsePrefix("fd00::/8")}
	l.Put(p)
	l.Has("IPv4", "ip,"+fromA+",nw_src=10.10.0.200,actions=goto_table:15")
	l.Has("ARP", "arp,"+fromA+",arp_spa=10.10.0.200,arp_sha="+vmA+",actions=goto_table:11")
}

func TestAPortWithoutAddressIsHeldToItsMAC(t *testing.T) {
	l := cloud(t, model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true})
	l.Put(handlertest.Port(0x11, "net1", "", "c1"))
	l.Has("IPv4 from any address", "ip,"+fromA+",actions=goto_table:15")
	l.Has("ARP from any that is not reserved", "arp,"+fromA+",arp_sha="+vmA+",actions=goto_table:11")
	waiting := handlertest.Port(0x11, "net1", "", "c1")
	waiting.IPGiven = true
	l.Put(waiting)
	l.HasNot("from none while it waits for one", "ip,"+fromA+",actions")
}

func TestAnAllowedPrefixDoesNotCoverTheAddressesOfOthers(t *testing.T) {
	l := cloud(t, model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true})
	l.Put(&model.LoadBalancer{Name: "lb", NetworkID: "net1", VIP: netip.MustParseAddr("10.10.0.200")})
	l.HasNot("no port could claim one", " table=11,")
	p := handlertest.Port(0x11, "net1", "10.10.0.11", "c1")
	p.AllowedAddresses = []netip.Prefix{netip.MustParsePrefix("10.10.0.0/24")}
	l.Put(p)
	for whose, ip := range map[string]string{"the router's": "10.10.0.1", "a VIP": "10.10.0.200", "a port's on another worker": "10.10.0.12"} {
		l.Has(whose, w1Net1+" table=11,priority=300,arp,reg4=0x400003e8,arp_spa="+ip+",actions=load:0x4->NXM_NX_REG1[],goto_table:248")
	}
}

func TestAYoungerPortCannotSendFromATakenAddress(t *testing.T) {
	l := cloud(t, model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true})
	l.Put(handlertest.Port(0x01, "net1", "10.10.0.11", "c1"))
	l.HasNot("the younger", "dl_src=fa:16:3e:00:00:01,nw_src=10.10.0.11")
	l.Has("the younger", "waits for another address for port fa:16:3e:00:00:01")
	l.Has("the older", fromA+",nw_src=10.10.0.11")
	l.Delete(model.KindPort, vmA)
	l.Has("the older is gone", "dl_src=fa:16:3e:00:00:01,nw_src=10.10.0.11")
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
	l.Has("at the target", "c2 table=10,priority=100,metadata=0xfa163e000031,")
	l.Has("and where it is", "c1 table=10,priority=100,metadata=0xfa163e000031,")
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
	p := handlertest.Port(0x13, "net1", "10.10.0.13", "c1")
	p.MAC = l.DB.Snapshot().Router("r1").MAC
	l.Put(p)
	l.Want("the router is older", "guard/port/"+p.Key(), "")
}
