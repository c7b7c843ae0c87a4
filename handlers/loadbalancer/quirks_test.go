package loadbalancer_test

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/loadbalancer"
	"kvnet/handlers/meet"
	"kvnet/handlers/snat"
	"kvnet/model"
	"kvnet/southbound/openflow"
)

// Each test shows what kvnet does about a row of docs/develop/onos-differences.md.

const (
	vip    = "10.10.0.200"
	fip    = "172.16.0.150"
	fipHex = "ac100096"
)

func fip1(l *handlertest.Lab) { l.Put(floatingIP("f1", "r1", fip, vip)) }

func TestL1OtherNetworksReachTheVIPThroughTheRouter(t *testing.T) {
	l := newLab(t)
	l.Has("no floating IP is needed", strings.TrimSpace(wayIn(1, vip)))
}

func TestL2TheVIPIsAnsweredInItsNetwork(t *testing.T) {
	l := newLab(t)
	put(l, balancer("flat", "flat1", "192.168.10.200", nil, tcp(80, 80)), groupID+1)
	l.Has("without a tag", strings.TrimSpace(vipA(1, "vlan_tci=0x0000/0x1fff,arp_tpa=%s", "192.168.10.200")))
	gw := handlertest.Node(model.NodeGateway, "gw1", 1)
	gw.PhysIntfs = []model.PhysicalIntf{{Network: "other"}, {Network: "flat1"}}
	l.Put(gw)
	l.Has("from the network's port", strings.TrimSpace(vipA(1, `in_port="int-to-flat1",vlan_tci=0x0000/0x1fff,arp_tpa=%s`, "192.168.10.200")))
	l.Put(handlertest.Network(model.NetworkVLAN, "flat1", "77", "192.168.10.0/24"))
	l.Has("with the network's tag", strings.TrimSpace(vipA(1, `in_port="int-to-flat1",dl_vlan=77,arp_tpa=%s`, "192.168.10.200")))
}

func TestL3OtherProtocolsGiveNoRulesAndAReason(t *testing.T) {
	l := newLab(t)
	put(l, balancer("lb1", "net1", vip, []string{"10.10.0.11"}, other("SCTP"), other("icmp"), other("")), groupID)
	l.Want("only ICMP is served", "lb/lb1", groups(1, groupID, "10.10.0.11")+lbD(1, vip, groupID, "icmp")+
		ways(1, vip, groupID)+vipT(1000, vip, "w1", "w2")+
		lbU(1, vmA, "10.10.0.11", groupID)+lbT(1, vmA, "10.10.0.11", "0x3e8", "10.0.0.1", "vxlan")+lbN(1, "10.10.0.11", groupID)+`
		waits for protocol TCP, UDP or ICMP in a rule of load balancer lb1 instead of "SCTP"
		waits for protocol TCP, UDP or ICMP in a rule of load balancer lb1 instead of ""`)
}

func TestL4AMemberWithoutAWorkerLeavesTheOthersWhole(t *testing.T) {
	for _, c := range []struct {
		name   string
		take   func(*handlertest.Lab)
		reason string
	}{
		{"the port has no place", func(l *handlertest.Lab) { l.Put(handlertest.Port(0x11, "net1", "10.10.0.11", "")) }, "port " + vmA + " to be bound to a worker"},
		{"the worker is gone", func(l *handlertest.Lab) { l.Delete(model.KindNode, "w1") }, "a worker whose integrationBridge is of:00000000000000c1"},
		{"the worker has no data address", func(l *handlertest.Lab) {
			w := handlertest.Node(model.NodeWorker, "w1", 1)
			w.DataIP = netip.Addr{}
			l.Put(w)
		}, "an IPv4 dataIp on node w1"},
	} {
		l := newLab(t)
		c.take(l)
		l.Want(c.name, "lb/lb1/member/10.10.0.11", lbU(1, vmA, "10.10.0.11", groupID, "80")+"\nwaits for "+c.reason)
		l.Want(c.name, "lb/lb1/member/10.10.0.12", memberB(1))
		l.Has(c.name, "type=select,"+bucket("10.10.0.12"))
		l.Put(handlertest.Node(model.NodeWorker, "w1", 1), handlertest.Port(0x11, "net1", "10.10.0.11", "c1"))
		l.Want(c.name+" no more", "lb/lb1", lb1Rules(1))
	}
}

func TestL5AnUpdateLeavesNothingOfTheOldOne(t *testing.T) {
	l := newLab(t)
	fip1(l)
	put(l, balancer("lb1", "net1", vip, []string{"10.10.0.12"}, tcp(80, 80)), groupID)
	l.Want("a member removed", "lb/lb1", groups(1, groupID, "10.10.0.12")+lbD(1, vip, groupID, "tcp 80")+
		ways(1, vip, groupID)+vipT(1000, vip, "w1", "w2")+memberB(1)+fip1Rules(1))

	r2 := handlertest.Router("r2", "net2")
	l.Put(r2)
	l.Complete("r2", "gw2", 2)
	put(l, balancer("lb1", "net2", vip, []string{"10.20.0.21"}, tcp(80, 80)), groupID)
	l.HasNot("another network, behind another router and gateway", "a1 ")
	l.Has("another network, behind another router and gateway", "a2 group_id=1795162113,type=select,"+bucket("10.20.0.21"))

	put(l, balancer("lb1", "net1", "10.10.0.201", []string{"10.10.0.11", "10.10.0.12"}, tcp(80, 80)), groupID)
	l.HasNot("another VIP", vip)
}

func TestL6TheGroupKeepsItsID(t *testing.T) {
	l := newLab(t)
	l.Put(balancer("lb1", "net1", "10.10.0.201", []string{"10.10.0.12"}, udp(53, 53)))
	l.Has("after any change", "a1 group_id=1795162113,type=select,"+bucket("10.10.0.12"))
	l.Delete(model.KindLoadBalancer, "lb1")
	l.Put(balancer("lb1", "net1", vip, []string{"10.10.0.11"}, tcp(80, 80)))
	l.Want("an earlier life's id is not used", "lb/lb1", "waits for the leader to assign an OpenFlow group to load balancer lb1\nwaits for load balancer lb1 to be ready")
}

// A member that is removed keeps its rules as long as its VM is there, so its connections go on.
func TestL20AFormerMemberIsStillHeard(t *testing.T) {
	l := newLab(t)
	l.Put(balancer("lb1", "net1", vip, []string{"10.10.0.12"}, tcp(80, 80)))
	l.Want("removed", "lb/lb1/former/10.10.0.11", strings.Replace(memberA(1), lbN(1, "10.10.0.11", groupID), flowMember(1, "10.10.0.11", groupID), 1))
	l.Has("it gets no new connections", "type=select,"+bucket("10.10.0.12"))
	l.Has("it is asked for old ones", "type=all,bucket=actions=set_field:10.10.0.11->ip_dst,resubmit(,32),bucket=actions=set_field:10.10.0.12->ip_dst,resubmit(,32)")
	l.Delete(model.KindPort, vmA)
	l.HasNot("its VM is gone", "10.10.0.11")
	l.HasNot("its VM is gone", "waits for")
}

func TestL7AnEqualUpdateChangesNothing(t *testing.T) {
	l := newLab(t)
	before := l.Lines("")
	lb := balancer("lb1", "net1", vip, []string{"10.10.0.11", "10.10.0.12"}, tcp(80, 80))
	lb.Description = new(string)
	l.Put(lb)
	if after := l.Lines(""); strings.Join(before, "\n") != strings.Join(after, "\n") {
		t.Errorf("got\n%s", strings.Join(after, "\n"))
	}
}

func TestL9MembersFollowTheirPorts(t *testing.T) {
	l := newLab(t)
	l.Delete(model.KindPort, vmA)
	l.Want("deleted", "lb/lb1", groups(1, groupID, "10.10.0.12")+lbD(1, vip, groupID, "tcp 80")+
		ways(1, vip, groupID)+vipT(1000, vip, "w2")+memberB(1)+
		"\nwaits for a port with address 10.10.0.11 in network net1")
	l.Put(handlertest.Port(0x11, "net1", "10.10.0.11", "c1"))
	l.Want("created", "lb/lb1", lb1Rules(1))
	l.Put(handlertest.Port(0x11, "net1", "10.10.0.11", "c2"))
	l.Want("migrated", "lb/lb1/member/10.10.0.11", lbU(1, vmA, "10.10.0.11", groupID, "80")+lbT(1, vmA, "10.10.0.11", "0x3e8", "10.0.0.2", "vxlan", "80")+lbN(1, "10.10.0.11", groupID))
	l.Put(handlertest.Port(0x11, "net1", "10.10.0.99", "c1"))
	l.HasNot("another address", vmA)
	l.Put(handlertest.Port(0x13, "net1", "10.10.0.11", "c1"))
	l.Has("another port with the address", "nw_dst=10.10.0.11,actions=set_field:fa:16:3e:00:00:13->eth_dst")
	l.Put(handlertest.Port(0x11, "net1", "10.10.0.11", "c1"))
	l.Want("of two the first by MAC", "lb/lb1", lb1Rules(1))
	l.Put(handlertest.Port(0x11, "net2", "10.10.0.11", "c1"))
	l.HasNot("in another network", vmA)
}

func TestL10PortsWithoutAddressAreNoFault(t *testing.T) {
	l := newLab(t)
	l.Put(handlertest.Port(0x01, "net1", "", "c1"), handlertest.Port(0x02, "net1", "fd00::2", "c1"))
	l.Want("nothing changes", "lb/lb1", lb1Rules(1))
}

// Only what conntrack knows as an answer for the balancer gets its address.
func TestL11WhatAMemberSendsOtherwiseIsItsOwn(t *testing.T) {
	l := newLab(t)
	l.Has("a connection that the member opens from a served port", "table=33,priority=41500,tcp,reg1=0x6b000001,tcp_flags=+syn-ack,actions=ct(commit,zone=16385),resubmit(,31)")
	l.Has("one that is opened to the member itself", "table=32,priority=40640,ct_state=-dnat,tcp,reg0=0,dl_src=fa:00:00:00:00:0a,nw_dst=10.10.0.11,tcp_flags=+syn-ack,actions=ct(commit,zone=16385),")
}

func TestL12ARangeIsBalancedWhole(t *testing.T) {
	l := newLab(t)
	put(l, balancer("lb1", "net1", vip, []string{"10.10.0.11"}, tcp(8080, 8090), tcp(8090, 8090)), groupID)
	ports := []string{"0x1f90/0xfff8", "0x1f98/0xfffe", "8090"}
	want := groups(1, groupID, "10.10.0.11") + ways(1, vip, groupID) + vipT(1000, vip, "w1", "w2") +
		lbU(1, vmA, "10.10.0.11", groupID, ports...) + lbT(1, vmA, "10.10.0.11", "0x3e8", "10.0.0.1", "vxlan", ports...) + lbN(1, "10.10.0.11", groupID) +
		lbD(1, vip, groupID, "tcp "+ports[0], "tcp "+ports[1], "tcp "+ports[2])
	l.Want("by masks, each once", "lb/lb1", want)
	none := model.LoadBalancerRule{Protocol: "TCP"}
	put(l, balancer("lb1", "net1", vip, nil, none, tcp(5, 4), tcp(-1, 70000)), groupID)
	l.Want("no ports, no rules", "lb/lb1", groups(1, groupID)+lbD(1, vip, groupID)+ways(1, vip, groupID)+vipT(1000, vip, "w1", "w2"))
}

func TestL13FloatingRulesNeedBothObjects(t *testing.T) {
	l := newLab(t)
	fip1(l)
	l.Delete(model.KindLoadBalancer, "lb1")
	l.Want("balancer removed", "", "")
	put(l, balancer("lb1", "net1", vip, []string{"10.10.0.11", "10.10.0.12"}, tcp(80, 80)), groupID)
	l.Want("a new balancer of a bound floating IP", "lb/lb1", lb1Rules(1)+fip1Rules(1))
}

func TestL14FloatingRulesFollowEveryWrite(t *testing.T) {
	l := newLab(t)
	put(l, balancer("lb2", "net1", "10.10.0.201", nil), groupID+1)
	bound := lb1Rules(1) + fip1Rules(1)
	fip1(l)
	l.Want("created bound", "lb/lb1", bound)
	l.Put(floatingIP("f1", "r1", fip, "10.10.0.201"))
	l.Want("moved away", "lb/lb1", lb1Rules(1))
	l.Want("moved to another balancer", "lb/lb2/fip", lbF(1, fip, fipHex, groupID+1))
	l.Put(floatingIP("f1", "r1", "172.16.0.151", vip))
	l.Want("another address", "lb/lb1", lb1Rules(1)+lbF(1, "172.16.0.151", "ac100097", groupID, "tcp 80"))
	l.Put(floatingIP("f1", "r1", fip, ""))
	l.Want("no longer bound", "lb/lb1", lb1Rules(1))
	fip1(l)
	l.Put(balancer("lb1", "net1", "10.10.0.202", []string{"10.10.0.11", "10.10.0.12"}, tcp(80, 80)))
	l.HasNot("the VIP changed", fip)
	l.Put(balancer("lb1", "net1", vip, []string{"10.10.0.11", "10.10.0.12"}, tcp(80, 80)))
	l.Want("and changed back", "lb/lb1", bound)
	l.Delete(model.KindFloatingIP, "f1")
	l.Want("deleted while bound", "lb/lb1", lb1Rules(1))
}

// Equal VIPs behind two routers on one gateway are told apart by the routers' MACs and zones.
func TestL15EqualVIPsOfTwoRoutersOnOneGatewayAreKeptApart(t *testing.T) {
	l := newLab(t)
	fip1(l)
	r2 := handlertest.Router("r2", "net2")
	r2.MAC[5], r2.External.IPText = 0x0b, "172.16.0.101"
	l.Put(r2)
	l.Complete("r2", "gw1", 2)
	put(l, balancer("lb0", "net2", vip, []string{"10.20.0.21"}, tcp(80, 80)), groupID+1)
	l.Put(floatingIP("f2", "r2", "172.16.0.151", vip))
	l.Want("the first keeps its rules", "lb/lb1", lb1Rules(1)+fip1Rules(1))
	if len(l.Lines("lb/lb0/fip")) != len(l.Lines("lb/lb1/fip")) {
		t.Errorf("the second's floating IP has %q", l.Lines("lb/lb0/fip"))
	}
	keys := map[string]string{}
	for _, line := range append(l.Lines("lb/lb0"), l.Lines("lb/lb1")...) {
		if match, _, ok := strings.Cut(line, "actions="); ok && keys[match] != "" && !strings.Contains(match, "priority=0,") {
			t.Errorf("both at one place:\n%s\n%s", keys[match], line)
		} else if ok {
			keys[match] = line
		}
	}
}

func TestBalancersOfOneRouterMayShareAVIP(t *testing.T) {
	l := newLab(t)
	fip1(l)
	put(l, balancer("lb2", "net1", vip, []string{"10.10.0.11"}, udp(53, 53)), groupID+1)
	l.Want("each has its group", "lb/lb2", groups(1, groupID+1, "10.10.0.11")+lbD(1, vip, groupID+1, "udp 53")+
		ways(1, vip, groupID+1)+vipT(1000, vip, "w1", "w2")+lbU(1, vmA, "10.10.0.11", groupID+1)+lbT(1, vmA, "10.10.0.11", "0x3e8", "10.0.0.1", "vxlan")+lbN(1, "10.10.0.11", groupID+1)+
		lbF(1, fip, fipHex, groupID+1, "udp 53"))
}

// A client of a balancer without members needn't wait: kvnet resets its connection.
func TestABalancerWithoutMembersRefuses(t *testing.T) {
	l := newLab(t)
	put(l, balancer("lb1", "net1", vip, nil, tcp(80, 80)), groupID)
	l.Has("the first packet", "tp_dst=80,tcp_flags=+syn-ack,actions=load:0x1->NXM_NX_REG1[],goto_table:250")
	l.Has("it goes to the controller", "table=250,priority=41500,ip,reg1=0x1,dl_src="+routerMAC+",actions=meter:1795162113,CONTROLLER:128")
	l.Put(handlertest.Port(0x31, "net2", "10.20.0.31", "c1"))
	l.Put(handlertest.Network(model.NetworkVLAN, "net1", "7", "10.10.0.0/24"))
	l.Has("the answer comes with the tag of the members", "tp_dst=80,tcp_flags=+syn-ack,actions=push_vlan:0x8100,set_field:4103->vlan_vid,load:0x1->NXM_NX_REG1[],goto_table:250")
}

// Members listen on another port than the balancer.
func TestTargetPortIsTranslatedBothWays(t *testing.T) {
	l := newLab(t)
	fip1(l)
	shop := tcp(80, 80)
	shop.TargetPort = new(int32(8080))
	put(l, balancer("lb1", "net1", vip, []string{"10.10.0.11"}, shop, tcp(443, 443)), groupID)
	l.Has("a new connection", "table=52,priority=41600,tcp,reg1=0x6b000001,reg2=0xa0a000b,tp_dst=80,actions=ct(commit,table=32,zone=16385,nat(dst=10.10.0.11:8080))")
	l.Has("to another port", "table=52,priority=41500,ip,reg1=0x6b000001,reg2=0xa0a000b,actions=ct(commit,table=32,zone=16385,nat(dst=10.10.0.11))")
	l.Has("the client of an unknown one speaks", "tp_dst=80,tcp_flags=-syn-rst,actions=load:0x6b000001->NXM_NX_REG1[],load:0x50->NXM_NX_REG10[],set_field:8080->tcp_dst,goto_table:250")
	l.Has("its member speaks", "nw_src=10.10.0.11,tp_src=8080,actions=load:0x6b000001->NXM_NX_REG1[],goto_table:33")
	l.HasNot("it has no other port", "nw_src=10.10.0.11,tp_src=80,")
	for where, rule := range map[string]string{
		"inside":                "priority=41501,tcp,reg1=0x6b000001,nw_dst=10.10.0.0/24,tp_src=8080,tcp_flags=-syn-rst,actions=ct(commit,table=31,zone=16385,nat(src=10.10.0.200:80),exec(move:NXM_NX_REG1[]->NXM_NX_CT_MARK[]))",
		"in its own network":    "priority=41701,tcp,reg1=0x6b000001,nw_dst=10.10.0.1,tp_src=8080,tcp_flags=-syn-rst,actions=move:NXM_OF_IP_SRC[]->NXM_NX_REG11[],set_field:" + routerMAC + "->eth_src,set_field:10.10.0.200->ip_src,set_field:80->tcp_src,goto_table:250",
		"outside":               "priority=41401,tcp,reg1=0x6b000001,tp_src=8080,tcp_flags=-syn-rst,actions=ct(commit,table=31,zone=16385,nat(src=172.16.0.150:80),exec(move:NXM_NX_REG1[]->NXM_NX_CT_MARK[]))",
		"outside, another port": "priority=41400,tcp,reg1=0x6b000001,tcp_flags=-syn-rst,actions=ct(commit,table=31,zone=16385,nat(src=172.16.0.150),exec(move:NXM_NX_REG1[]->NXM_NX_CT_MARK[]))",
	} {
		l.Has("to a client "+where, "table=33,"+rule)
	}
	put(l, balancer("lb1", "net1", vip, []string{"10.10.0.11"}, shop, tcp(8080, 8080)), groupID)
	l.Has("two ports lead to one", "nw_src=10.10.0.11,tp_src=8080,actions=drop")
}

// The gateways choose the same member for a UDP packet, and for a client with session affinity.
func TestSlotsChooseWhereNobodyCanBeAsked(t *testing.T) {
	l := newLab(t)
	members := []string{"10.10.0.11", "10.10.0.12"}
	put(l, balancer("lb1", "net1", vip, members, udp(53, 53), tcp(80, 80)), groupID)
	l.Has("UDP", "udp,dl_src="+routerMAC+",nw_dst=10.10.0.200,tp_dst=53,actions=load:0x6b000001->NXM_NX_REG1[],move:NXM_OF_IP_SRC[0..2]->NXM_NX_REG3[0..2],move:NXM_OF_UDP_SRC[1..3]->NXM_NX_REG3[3..5],goto_table:51")
	l.Has("TCP", "tp_dst=80,tcp_flags=+syn-ack,actions=load:0x6b000001->NXM_NX_REG1[],group:1795162113")
	for slot := 1; slot < 64; slot++ {
		l.Has("each has a member", fmt.Sprintf("table=51,priority=41500,ip,reg1=0x6b000001,reg3=%#x,actions=load:0xa0a000", slot))
	}
	lb := balancer("lb1", "net1", vip, members, tcp(80, 80))
	lb.SessionAffinity = 60
	put(l, lb, groupID)
	l.Has("TCP with affinity", "tp_dst=80,tcp_flags=+syn-ack,actions=load:0x6b000001->NXM_NX_REG1[],move:NXM_OF_IP_SRC[0..5]->NXM_NX_REG3[0..5],resubmit(,50),goto_table:51")
	l.Has("the switch learns it", "actions=learn(table=50,idle_timeout=60,priority=41500,delete_learned,cookie=0x20a0a000b,eth_type=0x800,NXM_OF_IP_SRC[],reg1=0x6b000001,load:0xa0a000b->NXM_NX_REG2[]),ct(commit,table=32,zone=16385,nat(dst=10.10.0.11))")
	l.Has("a client that isn't known", "table=51,priority=41500,ip,reg1=0x6b000001,reg2=0,reg3=0x1,actions=load:0xa0a000")
	l.Has("one that is", "table=51,priority=41400,ip,reg1=0x6b000001,actions=goto_table:52")
	put(l, balancer("lb1", "net1", vip, members[:1], udp(53, 53)), groupID)
	l.HasNot("nothing is to choose", "table=51")
}

// Both floating IPs of a VIP serve, because conntrack knows which of them a client has asked. Only a
// connection that nobody knows any more needs its client to say which it has used.
func TestL23TwoFloatingIPsOfAVIPWork(t *testing.T) {
	l := newLab(t)
	first, second := fip1Rules(1), lbF(1, "172.16.0.151", "ac100097", groupID, "tcp 80")
	guess := func(ip string) string {
		return "\na1 table=33,priority=41400,tcp,reg1=0x6b000001,tcp_flags=-syn-rst,actions=ct(commit,table=31,zone=16385,nat(src=" + ip + "),exec(move:NXM_NX_REG1[]->NXM_NX_CT_MARK[]))"
	}
	const ask = "\na1 table=33,priority=41400,tcp,reg1=0x6b000001," + askClient
	l.Put(floatingIP("f2", "r1", "172.16.0.151", vip))
	l.Want("alone", "lb/lb1/fip", second)
	fip1(l)
	l.Want("both", "lb/lb1/fip", strings.NewReplacer(guess(fip), ask, guess("172.16.0.151"), ask).Replace(first+second))
	l.Delete(model.KindFloatingIP, "f1")
	l.Want("alone again", "lb/lb1/fip", second)
}

// Rules of one table and priority don't meet, but for those of SNAT.
func TestL22RulesDoNotMeet(t *testing.T) {
	l := newLab(t)
	l.Put(handlertest.Port(0x32, "flat1", "192.168.10.32", "c1"))
	fip1(l)
	put(l, balancer("lb2", "flat1", "192.168.10.200", []string{"192.168.10.31", "192.168.10.32"}, other("ICMP"), udp(53, 53)), groupID+1)
	r2 := handlertest.Router("r2", "flat2")
	r2.MAC[5], r2.External = 0x0b, &model.External{IPText: "172.16.0.101", NetworkID: "ext-net"}
	l.Put(handlertest.Network(model.NetworkFLAT, "flat2", "", "192.168.20.0/24"), r2)
	l.Complete("r2", "gw1", 2)
	put(l, balancer("lb0", "flat2", vip, nil, tcp(80, 80)), groupID+2)
	l.Put(floatingIP("f2", "r2", "172.16.0.151", vip))
	gw := handlertest.Node(model.NodeGateway, "gw1", 1)
	gw.PhysIntfs = []model.PhysicalIntf{{Network: "flat2"}}
	l.Put(gw)
	put(l, balancer("lb3", "flat2", "192.168.10.200", nil, tcp(80, 80)), groupID+3)
	put(l, balancer("lb4", "flat1", "192.168.10.201", []string{"192.168.10.31"}, tcp(80, 90)), groupID+4)
	put(l, balancer("lb5", "flat1", "192.168.10.202", []string{"192.168.10.31"}, tcp(84, 85), tcp(443, 443)), groupID+5)

	l.Put(balancer("lb4", "flat1", "192.168.10.201", nil, tcp(80, 84))) // its member was one and keeps its rules

	unknown, accepted := meet.Find(l.DB.Snapshot().View, loadbalancer.New(), snat.New())
	for _, p := range unknown {
		t.Error(p)
	}
	got := map[[2]string]bool{}
	for _, p := range accepted {
		got[p.Kinds] = true
	}
	if want := map[[2]string]bool{{"Snat-U", "Snat-D"}: true}; !maps.Equal(got, want) {
		t.Errorf("%v meet, want %v", got, want)
	}
}

// Two FLAT networks without a physical interface of their own look the same on the
// gateway: of equal VIPs behind two routers the first one's is answered. The loser's
// rule shows as conflict and goes in when the first goes, as everywhere.
func TestEqualVIPsOfFLATNetworksWithoutInterfaceWantOneResponder(t *testing.T) {
	l := newLab(t)
	r2 := handlertest.Router("r2", "flat2")
	r2.MAC[5] = 0x0b
	l.Put(handlertest.Network(model.NetworkFLAT, "flat2", "", "192.168.20.0/24"), r2)
	l.Complete("r2", "gw1", 2)
	put(l, balancer("lb8", "flat1", "192.168.10.200", nil, tcp(80, 80)), groupID+8)
	put(l, balancer("lb9", "flat2", "192.168.10.200", nil, tcp(80, 80)), groupID+9)
	responder := strings.TrimSpace(vipA(1, "vlan_tci=0x0000/0x1fff,arp_tpa=%s", "192.168.10.200"))
	l.Has("the first", responder)
	l.Has("the second in the same place", strings.ReplaceAll(responder, routerMAC, "fa:00:00:00:00:0b"))
	gw := handlertest.Node(model.NodeGateway, "gw1", 1)
	gw.PhysIntfs = []model.PhysicalIntf{{Network: "flat2"}}
	l.Put(gw)
	l.Has("with an interface of its own", strings.ReplaceAll(strings.TrimSpace(vipA(1, `in_port="int-to-flat2",vlan_tci=0x0000/0x1fff,arp_tpa=%s`, "192.168.10.200")), routerMAC, "fa:00:00:00:00:0b"))
}

// Balancers with overlapping ports at one VIP: each port is served by the first by name, whatever
// the blocks of ports look like.
func TestL25OverlappingPortsAreLeftToTheFirst(t *testing.T) {
	for _, c := range []struct {
		name          string
		first, second model.LoadBalancerRule
		want          []string // at the VIP
		waits         string
	}{
		{"a part", tcp(82, 82), tcp(80, 83), []string{"tcp 0x50/0xfffe", "tcp 83"}, "TCP ports 80 to 83"},
		{"the whole", tcp(80, 83), tcp(81, 81), nil, "TCP port 81"},
		{"apart", udp(80, 83), tcp(80, 83), []string{"tcp 0x50/0xfffc"}, ""},
	} {
		l := newLab(t)
		l.Delete(model.KindLoadBalancer, "lb1")
		put(l, balancer("lb2", "net1", vip, []string{"10.10.0.11"}, c.first), groupID+1)
		put(l, balancer("lb3", "net1", vip, []string{"10.10.0.12"}, c.second), groupID+2)
		for _, match := range c.want {
			for line := range strings.Lines(lbD(1, vip, groupID+2, match)) {
				l.Has(c.name, strings.TrimSpace(line))
			}
		}
		if c.waits != "" {
			l.Has(c.name, "waits for load balancer lb2 to release its share of "+c.waits)
		} else {
			l.HasNot(c.name, "waits for")
		}
		l.Delete(model.KindLoadBalancer, "lb2")
		l.HasNot("the first is gone", "waits for")
		l.Has("the first is gone", "group:1795162115")
	}
}

// Two balancers with other VIPs may serve one port of a member. If nobody knows a connection there,
// nobody can say whose it is.
func TestL25BalancersShareTheServedPortsOfAMember(t *testing.T) {
	l := newLab(t)
	put(l, balancer("lb2", "net1", "10.10.0.201", []string{"10.10.0.11"}, tcp(80, 83), tcp(80, 81)), groupID+1)
	shared := lbU(1, vmA, "10.10.0.11", 0, "80")
	way := func(ports ...string) string { return lbT(1, vmA, "10.10.0.11", "0x3e8", "10.0.0.1", "vxlan", ports...) }
	l.Want("the first", "lb/lb1/member/10.10.0.11", shared+way("80")+lbN(1, "10.10.0.11", groupID))
	l.Want("the second", "lb/lb2/member/10.10.0.11", shared+way("0x50/0xfffc", "0x50/0xfffe")+lbN(1, "10.10.0.11", groupID+1)+strings.Replace(lbU(1, vmA, "10.10.0.11", groupID+1, "81", "0x52/0xfffe"), lbU(1, vmA, "10.10.0.11", 0), "", 1))
}

func TestL16AnyOrderOfNetworkRouterAndBalancer(t *testing.T) {
	l := newLab(t)
	fip1(l)
	all := lb1Rules(1) + fip1Rules(1)
	for _, c := range []struct {
		name       string
		take, give func()
		reason     string
	}{
		{"network", func() { l.Delete(model.KindNetwork, "net1") }, func() { l.Put(handlertest.Network(model.NetworkVXLAN, "net1", "1000", "10.10.0.0/24")) }, "network net1"},
		{"network detached", func() { l.Edit("r1", func(r *model.Router) { r.Internal = []string{"flat1"} }) }, func() { l.Edit("r1", func(r *model.Router) { r.Internal = []string{"flat1", "net1"} }) }, "a router attached to network net1"},
		{"gateway", func() { l.Decide("r1", func(s *model.RouterStatus) { s.Gateway = "" }) }, func() { l.Complete("r1", "gw1", 1) }, "a gateway node to run router r1"},
	} {
		c.take()
		for _, line := range l.Lines("") {
			if !strings.HasPrefix(line, "waits for ") {
				t.Errorf("%s is missing, but there is %s", c.name, line)
			}
		}
		l.Has(c.name, "waits for "+c.reason)
		c.give()
		l.Want(c.name+" back", "", all)
	}
	l.Delete(model.KindRouter, "r1")
	l.Has("router", "waits for a router attached to network net1")
	l.HasNot("router", "table=")
	l.Put(handlertest.Router("r1", "flat1", "net1"))
	l.Complete("r1", "gw1", 1)
	l.Want("router back", "", all)
}

func TestL17MissingNodesAndPeersAreNoFault(t *testing.T) {
	l := newLab(t)
	fip1(l)
	l.Edit("r1", func(r *model.Router) { r.Peer = nil })
	l.Want("no peer", "lb/lb1", lb1Rules(1)+"\nwaits for an IPv4 peerRouter.ip on router r1")
	l.Edit("r1", func(r *model.Router) { r.Peer = &model.PeerRouter{IP: handlertest.PeerIP} })
	l.Delete(model.KindNode, "gw1")
	l.HasNot("no node", "table=")
	l.Has("no node", "waits for node gw1")
}

func TestL18FloatingRulesWaitForThePeersMAC(t *testing.T) {
	l := newLab(t)
	fip1(l)
	l.Decide("r1", func(s *model.RouterStatus) { s.PeerMAC = model.MAC{} })
	l.Want("none without it", "lb/lb1", lb1Rules(1)+"\nwaits for an ARP reply from upstream router 172.16.0.1")
	l.Complete("r1", "gw1", 1)
	l.Want("all with it", "lb/lb1", lb1Rules(1)+fip1Rules(1))
	gw := handlertest.Node(model.NodeGateway, "gw1", 1)
	gw.GatewayBridgeName = nil
	l.Put(gw)
	l.Want("nor without the way out", "lb/lb1", lb1Rules(1)+"\nwaits for a gatewayBridgeName on node gw1")
}

func TestL19AllMovesToTheNewGatewayAndIsAnnouncedThere(t *testing.T) {
	l := newLab(t)
	fip1(l)
	l.Decide("r1", func(s *model.RouterStatus) { s.Gateway = "gw2" })
	l.Want("moved as one", "lb/lb1", lb1Rules(2)+fip1Rules(2))
}

func TestF5FloatingIPsHaveTheGatewaysMAC(t *testing.T) {
	l := newLab(t)
	fip1(l)
	l.Put(&model.NodeStatus{Hostname: "gw1", Life: l.DB.Snapshot().Node("gw1").Created, ExternalMAC: model.MAC{0xfe, 0, 0, 0, 0, 3}})
	l.Has("Lb-FA", "set_field:fe:00:00:00:00:03->arp_sha,set_field:172.16.0.150->arp_spa")
	l.Has("Lb-FU", "nw_src=172.16.0.150,actions=set_field:52:54:00:aa:bb:01->eth_dst,set_field:fe:00:00:00:00:03->eth_src")
	l.HasNot("the announcement too", "fe0000000002")
}

func TestL21MembersAreReachedAsAllVMs(t *testing.T) {
	l := newLab(t)
	for _, kind := range []model.NetworkType{model.NetworkGRE, model.NetworkGENEVE, model.NetworkSTT, model.NetworkFLAT, model.NetworkVLAN} {
		l.Put(handlertest.Network(kind, "net1", "7", "10.10.0.0/24"))
		l.Has(string(kind), strings.TrimSpace(strings.Split(groups(1, groupID, "10.10.0.11", "10.10.0.12"), "\n")[1]))
		if n := kind; n.IsTunnel() {
			l.Want(string(kind), "lb/lb1/member/10.10.0.11", lbU(1, vmA, "10.10.0.11", groupID, "80")+lbT(1, vmA, "10.10.0.11", "0x7", "10.0.0.1", strings.ToLower(string(kind)), "80")+lbN(1, "10.10.0.11", groupID))
		} else {
			l.HasNot(string(kind), "int-to-tun")
		}
	}
}

func TestS3TagsOfVLANNetworks(t *testing.T) {
	l := newLab(t)
	fip1(l)
	l.Put(handlertest.Network(model.NetworkVLAN, "net1", "7", "10.10.0.0/24"), handlertest.Network(model.NetworkVLAN, "ext-net", "100", "172.16.0.0/24"))
	for step, want := range map[string]string{
		"members get their tag":               "table=32,priority=40500,ip,dl_src=fa:00:00:00:00:0a,nw_dst=10.10.0.11,actions=set_field:fa:16:3e:00:00:11->eth_dst,push_vlan:0x8100,set_field:4103->vlan_vid,",
		"and answer with it":                  "table=31,priority=41700,ct_state=+trk,ip,dl_vlan=7,dl_dst=fa:00:00:00:00:0a,nw_src=10.10.0.200,actions=pop_vlan,",
		"what comes from outside loses its":   "table=31,priority=41500,ip,in_port=\"int-to-external\",dl_vlan=100,nw_dst=172.16.0.150,actions=pop_vlan,",
		"also from a tagged internal network": "table=31,priority=41500,ip,dl_vlan=7,dl_dst=fa:00:00:00:00:0a,nw_dst=10.10.0.200,actions=pop_vlan,",
		"and without a tag from the others":   "table=31,priority=41500,ip,vlan_tci=0x0000/0x1fff,dl_dst=fa:00:00:00:00:0a,nw_dst=10.10.0.200,actions=set_field",
		"what leaves gets its tag later":      "set_field:fe:00:00:00:00:02->eth_src,set_field:0xfa000000000a->metadata,resubmit(,88)",
		"the announcement too":                "announces 172.16.0.150 of ext-net on \"int-to-external\": fffffffffffffe000000000281000064080600010800",
	} {
		l.Has(step, want)
	}
	l.Put(handlertest.Network(model.NetworkVLAN, "net1", "x", "10.10.0.0/24"))
	l.HasNot("without a VLAN id", "table=")
	l.Has("without a VLAN id", "waits for a VLAN id in segmentId of network net1")
}

func TestAnotherPeersMACIsFollowed(t *testing.T) {
	l := newLab(t)
	fip1(l)
	l.Decide("r1", func(s *model.RouterStatus) { s.PeerMAC[5] = 9 })
	l.Has("learned", "nw_src=172.16.0.150,actions=set_field:52:54:00:aa:bb:09->eth_dst")
	l.Edit("r1", func(r *model.Router) {
		r.Peer = &model.PeerRouter{IP: handlertest.PeerIP, MAC: model.MAC{0x52, 0x54, 0, 0xaa, 0xbb, 8}, Write: 1}
	})
	l.Has("written", "nw_src=172.16.0.150,actions=set_field:52:54:00:aa:bb:08->eth_dst")
}

func TestAFloatingIPOfARouterThatDoesNotServeTheBalancerWaits(t *testing.T) {
	l := newLab(t)
	l.Put(handlertest.Router("r2", "net1"), floatingIP("f1", "r2", fip, vip))
	l.Complete("r2", "gw2", 2)
	l.Want("another router of the network", "lb/lb1", lb1Rules(1)+"\nwaits for router r2 to serve load balancer lb1 instead of router r1")
	l.Put(floatingIP("f1", "r3", fip, vip))
	l.Want("no router at all", "lb/lb1", lb1Rules(1)+"\nwaits for router r3")
}

func TestIPv6IsIgnored(t *testing.T) {
	l := newLab(t)
	put(l, balancer("lb1", "net1", vip, []string{"10.10.0.11", "10.10.0.12", "fd00::1"}, tcp(80, 80)), groupID)
	l.Put(handlertest.Port(0x14, "net1", "fd00::1", "c1"))
	l.Want("a member", "lb/lb1", lb1Rules(1))
	st := *l.DB.Snapshot().LoadBalancerStatus("lb1")
	st.Health = []model.MemberHealth{{IP: netip.MustParseAddr("fd00::1"), State: model.MemberDown}}
	l.Put(&st)
	l.Want("one that is down", "lb/lb1", lb1Rules(1))
	put(l, balancer("lb1", "net1", "fd00::200", nil, tcp(80, 80)), groupID)
	l.Want("a VIP", "lb/lb1", "waits for an IPv4 vip on load balancer lb1")
}

// TestTheLargestGroupFitsIntoAMessage: REST refuses balancers with more members.
func TestTheLargestGroupFitsIntoAMessage(t *testing.T) {
	l := newLab(t)
	lb := balancer("lb1", "net1", vip, nil, tcp(80, 80))
	for i := range model.MaxMembers {
		ip := netip.AddrFrom4([4]byte{10, 10, byte(1 + i>>8), byte(i)})
		lb.Members = append(lb.Members, ip)
		l.Put(&model.Port{MAC: model.MAC{2, 0, 0, 0, byte(i >> 8), byte(i)}, NetworkID: "net1", IP: ip, DeviceID: "of:00000000000000c1"})
	}
	put(l, lb, groupID)
	set := l.Set("lb/lb1", loadbalancer.New())
	if len(set.Groups) != 2 {
		t.Fatalf("%d groups", len(set.Groups))
	}
	for _, g := range set.Groups {
		if len(g.Buckets) < model.MaxMembers { // a select group splits one bucket
			t.Errorf("group %d has %d buckets", g.ID, len(g.Buckets))
		}
		if _, err := openflow.AddGroup(g); err != nil {
			t.Errorf("%d buckets: %v", len(g.Buckets), err)
		}
	}
}

func TestFormerMembersAboveTheLimitHaveNoRulesForEachPort(t *testing.T) {
	l := newLab(t)
	lb := balancer("lb1", "net1", vip, []string{"10.10.0.12"})
	for port := range int32(model.MaxLoadBalancerRules) {
		lb.Rules = append(lb.Rules, tcp(1+2*port, 1+2*port))
	}
	l.Put(lb)
	const former = "lb/lb1/former/10.10.0.11"
	few := len(l.Lines(former))

	status := *l.DB.Snapshot().LoadBalancerStatus("lb1")
	status.Members = slices.Clone(status.Members)
	for i := range model.MaxMemberPortMasks / model.MaxLoadBalancerRules {
		status.Members = append(status.Members, netip.AddrFrom4([4]byte{10, 10, 0, byte(100 + i)}))
	}
	l.Put(&status)
	if many := len(l.Lines(former)); many == 0 || few-many < model.MaxLoadBalancerRules {
		t.Errorf("a former member has %d rules beside few others, and %d beside many", few, many)
	}
}
