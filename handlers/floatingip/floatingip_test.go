package floatingip_test

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"kvnet/handlers"
	"kvnet/handlers/floatingip"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/model/decide"
)

const (
	vmF = "fa:16:3e:00:00:31" // of flat1, at 192.168.10.31
	vmA = "fa:16:3e:00:00:11" // of net1, at 10.10.0.11
)

// newLab is a router with a FLAT and a VXLAN network and a VM in each, f and a.
func newLab(t *testing.T) *handlertest.Lab {
	l := handlertest.NewCloud(t, floatingip.New())
	for name, p := range map[string]*model.Port{
		"f": handlertest.Port(0x31, "flat1", "192.168.10.31", "c1"), "a": handlertest.Port(0x11, "net1", "10.10.0.11", "c1"),
	} {
		p.VMName = name
		l.Put(p)
	}
	return l
}

// floating is a floating IP of router r1 for a VM.
func floating(id, ip, vm, fixed string) *model.FloatingIP {
	f := &model.FloatingIP{ID: id, RouterName: "r1", NetworkName: "ext-net", FloatingIP: netip.MustParseAddr(ip), VMName: &vm}
	if fixed != "" {
		f.FixedIP = netip.MustParseAddr(fixed)
	}
	return f
}

// fip are the rules of floating IP 172.16.0.151 on the gateway's br-int: tag is the match of
// the VM's tag, pop what takes it off.
func fip(mac, fixed, tag, pop string) string {
	const outbound = `actions=set_field:MAC->eth_src,move:NXM_OF_ETH_SRC[16..47]->NXM_NX_REG8[],move:NXM_OF_ETH_SRC[0..15]->NXM_NX_REG9[16..31],` +
		`set_field:fa:00:00:00:00:0a->eth_src,set_field:06:06:ac:10:00:97->eth_dst,load:0x8->NXM_NX_REG4[],resubmit(,21),goto_table:250`
	errors := `
a1 table=31,priority=40803,icmp,in_port=CONTROLLER,TAG,dl_dst=fa:00:00:00:00:0a,nw_src=FIXED,icmp_type=3,` + outbound
	for _, kind := range []string{"3", "11", "12"} {
		errors += `
a1 table=31,priority=40701,icmp,in_port="int-to-external",vlan_tci=0x0000/0x1fff,nw_dst=172.16.0.151,icmp_type=` + kind + `,actions=set_field:fa:00:00:00:00:0a->eth_src,set_field:06:05:BYTES->eth_dst,load:0x8->NXM_NX_REG4[],resubmit(,21),goto_table:250
a1 table=31,priority=40801,icmp,TAG,dl_src=MAC,dl_dst=fa:00:00:00:00:0a,nw_src=FIXED,icmp_type=` + kind + `,` + outbound
	}
	const fragments = `
a1 table=31,priority=40702,ip,in_port="int-to-external",vlan_tci=0x0000/0x1fff,nw_dst=172.16.0.151,nw_frag=yes,actions=load:0xac100097->NXM_NX_REG2[],set_field:fa:00:00:00:00:0a->eth_src,ct(commit,table=39,zone=32769,nat(dst=FIXED))
a1 table=31,priority=40802,ip,TAG,dl_src=MAC,dl_dst=fa:00:00:00:00:0a,nw_src=FIXED,nw_frag=yes,actions=POPload:0xac100097->NXM_NX_REG2[],set_field:MAC->eth_src,ct(commit,table=39,zone=32769,nat(src=172.16.0.151))
a1 table=39,priority=200,ip,reg2=0xac100097,dl_src=fa:00:00:00:00:0a,actions=set_field:fa:00:00:00:00:0a->eth_src,set_field:FIXED->ip_dst,resubmit(,32)
a1 table=39,priority=200,ip,reg2=0xac100097,dl_src=MAC,actions=set_field:52:54:00:aa:bb:01->eth_dst,set_field:MAC->eth_src,set_field:172.16.0.151->ip_src,set_field:0xfa000000000a->metadata,resubmit(,88)
a1 table=39,priority=201,ct_state=-inv+trk+dnat,ip,reg2=0xac100097,dl_src=fa:00:00:00:00:0a,actions=ct(commit,force,zone=32769),set_field:fa:00:00:00:00:0a->eth_src,set_field:06:08:80:01:00:00->eth_dst,load:0x10->NXM_NX_REG4[],goto_table:250
a1 table=39,priority=201,ct_state=-inv+trk+snat,ip,reg2=0xac100097,dl_src=MAC,actions=ct(commit,force,zone=32769),set_field:fa:00:00:00:00:0a->eth_src,set_field:06:08:80:01:00:00->eth_dst,load:0x10->NXM_NX_REG4[],goto_table:250
a1 table=39,priority=300,ip,reg2=0xac100097,dl_src=fa:00:00:00:00:0a,nw_dst=FIXED,actions=set_field:fa:00:00:00:00:0a->eth_src,set_field:FIXED->ip_dst,resubmit(,32)
a1 table=39,priority=300,ip,reg2=0xac100097,dl_src=MAC,nw_src=172.16.0.151,actions=set_field:52:54:00:aa:bb:01->eth_dst,set_field:MAC->eth_src,set_field:172.16.0.151->ip_src,set_field:0xfa000000000a->metadata,resubmit(,88)`
	bytes := net.HardwareAddr(netip.MustParseAddr(fixed).AsSlice()).String()
	return strings.NewReplacer("BYTES", bytes, "MAC", mac, "HEX", strings.ReplaceAll(mac, ":", ""), "FIXED", fixed, "TAG", tag, "POP", pop).Replace(errors + fragments + `
a1 announces 172.16.0.151 of ext-net on "int-to-external": ffffffffffffHEX08060001080006040002HEXac100097HEXac100097
a1 table=31,priority=40700,ip,in_port="int-to-external",vlan_tci=0x0000/0x1fff,nw_dst=172.16.0.151,actions=set_field:fa:00:00:00:00:0a->eth_src,set_field:FIXED->ip_dst,goto_table:32
a1 table=31,priority=40800,ip,TAG,dl_src=MAC,dl_dst=fa:00:00:00:00:0a,nw_src=FIXED,actions=POPset_field:52:54:00:aa:bb:01->eth_dst,set_field:MAC->eth_src,set_field:172.16.0.151->ip_src,set_field:0xfa000000000a->metadata,resubmit(,88)
a1 table=31,priority=41000,arp,in_port="int-to-external",arp_tpa=172.16.0.151,arp_op=1,actions=move:NXM_OF_ETH_SRC[]->NXM_OF_ETH_DST[],move:NXM_NX_ARP_SHA[]->NXM_NX_ARP_THA[],move:NXM_OF_ARP_SPA[]->NXM_OF_ARP_TPA[],set_field:2->arp_op,set_field:MAC->eth_src,set_field:MAC->arp_sha,set_field:172.16.0.151->arp_spa,IN_PORT`)
}

const untagged = "vlan_tci=0x0000/0x1fff"

func TestAFloatingIPStandsForAVMInBothDirections(t *testing.T) {
	l := newLab(t)
	l.Put(floating("f1", "172.16.0.151", "f", "192.168.10.31"))
	l.Want("a VM of a FLAT network", "fip/f1", fip(vmF, "192.168.10.31", untagged, "")+`
a1 table=32,priority=40500,ip,dl_src=fa:00:00:00:00:0a,nw_dst=192.168.10.31,actions=set_field:fa:16:3e:00:00:31->eth_dst,goto_table:80`)

	// F-1: the original notices nothing of this.
	l.Put(floating("f1", "172.16.0.151", "a", "10.10.0.11"))
	l.Want("it moves to a VM of a VXLAN network", "fip/f1", fip(vmA, "10.10.0.11", untagged, "")+`
a1 table=32,priority=40500,ip,dl_src=fa:00:00:00:00:0a,nw_dst=10.10.0.11,actions=set_field:fa:16:3e:00:00:11->eth_dst,load:0xffff->NXM_OF_IN_PORT[],output:"int-to-tun"
b1 table=0,priority=30000,ip,in_port="tun-to-int",dl_dst=fa:16:3e:00:00:11,nw_dst=10.10.0.11,actions=set_field:0x3e8->tun_id,set_field:10.0.0.1->tun_dst,output:"vxlan"`)

	l.Put(handlertest.Network(model.NetworkVLAN, "flat1", "101", "192.168.10.0/24"), floating("f1", "172.16.0.151", "f", "192.168.10.31"))
	l.Has("a VM of a VLAN network", "dl_vlan=101,dl_src=fa:16:3e:00:00:31,dl_dst=fa:00:00:00:00:0a,nw_src=192.168.10.31,actions=pop_vlan,")
	l.Delete(model.KindFloatingIP, "f1")
	l.Want("it is deleted", "", "")
}

func TestAFloatingIPDoesNotUseANodesMACOnASharedUplink(t *testing.T) {
	const leaves = "->eth_src,set_field:172.16.0.151->ip_src"
	l := newLab(t)
	l.Put(floating("f1", "172.16.0.151", "a", "10.10.0.11"))
	l.Has("the VM's MAC", vmA+leaves)
	db := l.DB.Snapshot()
	l.Put(&model.NodeStatus{Hostname: "gw1", Life: db.Node("gw1").Created, ExternalMAC: model.FirstExternalMAC, SharedUplink: true},
		&model.NodeStatus{Hostname: "w2", Life: db.Node("w2").Created, HostMACs: []model.MAC{db.PortByKey(vmA).MAC}})
	l.HasNot("the node's MAC", vmA+leaves)
	l.Has("the gateway's MAC", model.FirstExternalMAC.String()+leaves)
}

func TestTagsOfTheExternalNetwork(t *testing.T) {
	l := newLab(t)
	l.Put(handlertest.Network(model.NetworkVLAN, "ext-net", "100", "172.16.0.0/24"), floating("f1", "172.16.0.151", "f", "192.168.10.31"))
	l.Has("in", `in_port="int-to-external",dl_vlan=100,nw_dst=172.16.0.151,actions=pop_vlan,`)
	l.Has("out: the tag is pushed later", `set_field:172.16.0.151->ip_src,set_field:0xfa000000000a->metadata,resubmit(,88)`)
}

func TestAFloatingIPHasAllRulesOrNone(t *testing.T) {
	l := newLab(t)
	const of = "fip/f1"
	l.Put(floating("f1", "172.16.0.151", "f", "192.168.10.99"))
	l.Want("another address", of, "waits for a port of VM f with address 192.168.10.99 behind router r1")
	l.Put(floating("f1", "172.16.0.151", "f", "fd00::31"))
	l.Want("an IPv6 address", of, "waits for an IPv4 fixedIp on floating IP f1")
	l.Put(floating("f1", "172.16.0.151", "f", "192.168.10.31"))
	l.Decide("r1", func(s *model.RouterStatus) { s.PeerMAC = model.MAC{} })
	l.Want("no upstream router", of, "waits for an ARP reply from upstream router 172.16.0.1")
	l.Complete("r1", "gw2", 1)
	l.Has("another gateway", "a2 table=31,priority=40800")
	l.HasNot("another gateway", "a1 table")
	l.Edit("r1", func(r *model.Router) { r.Internal = []string{"net1"} })
	l.Want("the network leaves the router", of, "waits for a port of VM f with address 192.168.10.31 behind router r1")
	l.Delete(model.KindRouter, "r1")
	l.Want("the router goes", of, "waits for router r1")
}

// F-6: answers would leave with the address of one or the other.
func TestF6AnAddressStandsForABalancerOrAVM(t *testing.T) {
	l := newLab(t)
	l.Put(floating("f1", "172.16.0.151", "f", "192.168.10.31"), &model.LoadBalancer{Name: "web", NetworkID: "flat1", VIP: netip.MustParseAddr("192.168.10.31")})
	l.Want("a balancer has the address", "fip/f1", "waits for load balancer web to release VIP 192.168.10.31")
	l.Delete(model.KindLoadBalancer, "web")
	l.Put(floating("f2", "172.16.0.152", "f", "192.168.10.31"))
	l.Has("the first of two", "172.16.0.151")
	l.Want("the second of two", "fip/f2", "waits for VM f to release floating IP f1 (172.16.0.151), because a fixed IP can have only one")
	l.Delete(model.KindFloatingIP, "f1")
	l.Has("it is the only one now", "172.16.0.152")
}

func TestTheOlderFloatingIPKeepsAVM(t *testing.T) {
	l := newLab(t)
	l.Put(decide.Policy(l.DB.Snapshot(), "", true))
	l.Put(floating("old", "172.16.0.151", "f", "192.168.10.31"))
	l.Put(floating("new", "172.16.0.152", "f", "192.168.10.31"))
	l.Put(decide.Policy(l.DB.Snapshot(), "", true))
	l.Has("the older", "172.16.0.151")
	l.Want("the newer", "fip/new", "waits for VM f to release floating IP old (172.16.0.151), because a fixed IP can have only one")
}

func TestFloatingIPsOfAnEarlierReleaseKeepTheirWinner(t *testing.T) {
	l := newLab(t)
	decidePolicy := func() { l.Put(decide.Policy(l.DB.Snapshot(), "", true)) }
	l.Put(floating("old", "172.16.0.151", "f", "192.168.10.31"))
	l.Put(floating("new", "172.16.0.152", "f", "192.168.10.31"))
	decidePolicy()
	l.Want("after the upgrade", "fip/old", "waits for VM f to release floating IP new (172.16.0.152), because a fixed IP can have only one")

	l.Delete(model.KindFloatingIP, "old")
	decidePolicy()
	l.Put(floating("a", "172.16.0.153", "f", "192.168.10.31"))
	l.Want("once the pair is gone", "fip/a", "waits for VM f to release floating IP new (172.16.0.152), because a fixed IP can have only one")
}

func TestFloatingIPsOfOthersHaveNoRulesHere(t *testing.T) {
	l := newLab(t)
	f := floating("f1", "172.16.0.151", "", "192.168.10.31")
	l.Put(f)
	l.Want("no VM is named", "", "")
}

// Whoever writes an address that is taken must not cut others off.
func TestATakenAddressStandsForNobodyElse(t *testing.T) {
	l := newLab(t)
	for ip, want := range map[string]string{
		"172.16.0.100": "waits for address 172.16.0.100, which is in use by router r1",
		"172.16.0.1":   "waits for address 172.16.0.1, which is in use by the upstream router of router r1",
	} {
		l.Put(floating("f1", ip, "f", "192.168.10.31"))
		l.Want(ip, "fip/f1", want)
	}
	l.Put(floating("f1", "172.16.0.151", "f", "192.168.10.31"), floating("f2", "172.16.0.151", "a", "10.10.0.11"))
	l.Want("that of another floating IP", "fip/f2", "waits for address 172.16.0.151, which is in use by floating IP f1")
	l.Put(floating("f1", "172.16.0.151", "nobody", "192.168.10.31"))
	l.Has("the other one stands for nobody", "nw_src=10.10.0.11,actions=")
	l.Put(floating("f3", "172.16.0.152", "f", "192.168.10.31"))
	l.Has("a floating IP for nobody is in nobody's way", "nw_src=192.168.10.31,actions=")
}

func TestAnotherTenantsVIPDoesNotDisableAFloatingIP(t *testing.T) {
	l := newLab(t)
	l.Put(floating("f0", "172.16.0.150", "deleted", "10.10.0.11"), floating("f1", "172.16.0.151", "a", "10.10.0.11"))
	l.Has("without the balancer", "nw_dst=172.16.0.151")
	before := strings.Join(l.Lines("fip/f1"), "\n")
	l.Put(&model.LoadBalancer{Name: "blue", NetworkID: "net2", VIP: netip.MustParseAddr("10.10.0.11")})
	l.Want("with a balancer behind another router", "fip/f1", before)
}

func TestAFloatingIPWithTheGatewaysMACNeverShowsTheVMs(t *testing.T) {
	l := newLab(t)
	f := floating("f1", "172.16.0.151", "a", "10.10.0.11")
	f.UseGatewayMAC = true
	l.Put(f)
	gateway := handlers.SiteOf(l.DB.Snapshot().View, "r1").ExternalMAC.String()
	l.Has("packets", "set_field:"+gateway+"->eth_src,set_field:172.16.0.151->ip_src")
	l.Has("ARP", "set_field:"+gateway+"->arp_sha")
	l.HasNot("packets", "set_field:"+vmA+"->eth_src,set_field:172.16.0.151")
	l.HasNot("gratuitous ARP", strings.ReplaceAll(vmA, ":", ""))
}

func TestARouterWithoutAZoneCommitsNoFragmentToTheSharedOne(t *testing.T) {
	l := newLab(t)
	l.Put(floating("f1", "172.16.0.151", "a", "10.10.0.11"))
	l.Complete("r1", "gw1", 0)
	l.Has("it translates", "set_field:172.16.0.151->ip_src")
	l.HasNot("it commits nothing", "ct(commit")
}
