package loadbalancer_test

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"net/netip"
	"strconv"
	"strings"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/southbound/packet"
)

const (
	routerMAC = "fa:00:00:00:00:0a"
	vmA       = "fa:16:3e:00:00:11"
	vmB       = "fa:16:3e:00:00:12"
	groupID   = 0x6b000001
)

// newLab holds the cloud of handlertest with the balancer lb1 in net1, all decided.
func newLab(t *testing.T) *handlertest.Lab {
	l := handlertest.NewCloud(t, loadbalancer.New(), loadbalancer.NewChecks())
	put(l, balancer("lb1", "net1", "10.10.0.200", []string{"10.10.0.11", "10.10.0.12"}, tcp(80, 80)), groupID)
	return l
}

// put writes a balancer and decides its group.
func put(l *handlertest.Lab, lb *model.LoadBalancer, group uint32) {
	l.T.Helper()
	l.Put(lb)
	l.Put(&model.LoadBalancerStatus{Name: lb.Name, Life: l.DB.Snapshot().LoadBalancer(lb.Name).Created, GroupID: group, Members: lb.Members})
}

func balancer(name, network, vip string, members []string, rules ...model.LoadBalancerRule) *model.LoadBalancer {
	lb := &model.LoadBalancer{Name: name, NetworkID: network, VIP: netip.MustParseAddr(vip), Rules: rules}
	for _, m := range members {
		lb.Members = append(lb.Members, netip.MustParseAddr(m))
	}
	return lb
}

func tcp(min, max int32) model.LoadBalancerRule {
	return model.LoadBalancerRule{Protocol: "TCP", PortRangeMin: &min, PortRangeMax: &max}
}

func udp(min, max int32) model.LoadBalancerRule {
	return model.LoadBalancerRule{Protocol: "UDP", PortRangeMin: &min, PortRangeMax: &max}
}

func other(protocol string) model.LoadBalancerRule { return model.LoadBalancerRule{Protocol: protocol} }

func floatingIP(id, router, ip, fixed string) *model.FloatingIP {
	f := &model.FloatingIP{ID: id, RouterName: router, NetworkName: "ext-net", FloatingIP: netip.MustParseAddr(ip)}
	if fixed != "" {
		f.FixedIP = netip.MustParseAddr(fixed)
	}
	return f
}

// The rules of lb1 on gateway a<n>, b<n>, behind a router with the zone 1.

// groups are Lb-G with Lb-B, and Lb-Q.
func groups(n int, group uint32, members ...string) string {
	choose, ask := fmt.Sprintf("\na%d group_id=%d,type=select", n, group), fmt.Sprintf("\na%d group_id=%d,type=all", n, model.AskingGroup(group))
	for _, ip := range members {
		choose += "," + bucket(ip)
		ask += ",bucket=actions=set_field:" + ip + "->ip_dst,resubmit(,32)"
	}
	return choose + ask
}

// bucket is Lb-B for a member.
func bucket(ip string) string {
	return fmt.Sprintf("bucket=weight:1,actions=load:%#x->NXM_NX_REG2[],resubmit(,52)", number(ip))
}

// lbN is the way to a member for new connections, and the check that lets it keep them.
func lbN(n int, ip string, group uint32) string {
	return flowMember(n, ip, group) + fmt.Sprintf("\na%d table=52,priority=41500,ip,reg1=%#x,reg2=%#x,actions=ct(commit,table=32,zone=16385,nat(dst=%s))", n, group, number(ip), ip)
}

// lbD is what leads from an address to the groups.
func lbD(n int, address string, group uint32, matches ...string) string {
	rules := fmt.Sprintf("\na%d table=32,priority=41501,ct_state=+rel+trk,ip,reg1=0,dl_src=%s,nw_dst=%s,actions=load:0x2->NXM_NX_REG1[],ct(commit,table=32,zone=16385,nat)", n, routerMAC, address)
	for _, match := range matches {
		protocol, port, ok := strings.Cut(match, " ")
		rule := fmt.Sprintf("\na%d table=32,priority=41500,ct_state=+new+trk,%s,dl_src=%s,nw_dst=%s", n, protocol, routerMAC, address)
		if ok {
			rule += ",tp_dst=" + port
		}
		switch protocol {
		case "tcp":
			rules += rule + fmt.Sprintf(",tcp_flags=+syn-ack,actions=load:%#x->NXM_NX_REG1[],group:%[1]d", group) + rule + fmt.Sprintf(",tcp_flags=-syn-rst,actions=load:%#x->NXM_NX_REG1[],goto_table:250", group)
			rules += strings.Replace(rule, "+new", "-new+inv", 1) + fmt.Sprintf(",tcp_flags=+fin-syn-rst,actions=load:%#x->NXM_NX_REG1[],goto_table:250", group)
			rules += connectionService(n, address, group, port)
		case "icmp":
			rules += rule + fmt.Sprintf(",icmp_type=8,actions=load:%#x->NXM_NX_REG1[],group:%[1]d", group) + flowService(n, address, group, "")
		default:
			rules += rule + fmt.Sprintf(",actions=load:%#x->NXM_NX_REG1[],group:%[1]d", group) + flowService(n, address, group, port)
		}
	}
	return rules
}

// The states and senders of the packets whose flows are checked.
const (
	request, ofRouter  = "ct_state=-rel-rpl-inv+trk+dnat", "dl_src=" + routerMAC + ",nw_frag=no"
	response, toRouter = "ct_state=-rel+rpl-inv+trk+snat", "dl_dst=" + routerMAC + ",nw_frag=no"
)

// staleFlows are the rules that punt the flows which fail a check.
func staleFlows(n int) string {
	const (
		punt  = "set_field:" + routerMAC + "->eth_src,set_field:06:08:40:01:00:00->eth_dst,load:0x10->NXM_NX_REG4[],goto_table:250"
		force = "load:0x1->NXM_NX_REG2[],ct(commit,force,zone=16385,exec(move:NXM_NX_REG2[]->NXM_NX_CT_MARK[])),"
	)
	rules := fmt.Sprintf("\na%d table=25,priority=0,ip,actions=goto_table:31\na%[1]d table=26,priority=0,ip,actions=goto_table:32", n)
	rules += fmt.Sprintf("\na%d table=28,priority=102,ct_state=-rpl+trk+dnat,tcp,dl_src=%s,tcp_flags=+syn-ack,actions=", n, routerMAC) +
		"move:NXM_OF_IP_SRC[]->NXM_NX_REG2[],move:NXM_OF_IP_DST[]->NXM_OF_IP_SRC[],move:NXM_NX_REG2[]->NXM_OF_IP_DST[]," +
		"move:NXM_OF_TCP_SRC[]->NXM_NX_REG2[0..15],move:NXM_OF_TCP_DST[]->NXM_OF_TCP_SRC[],move:NXM_NX_REG2[0..15]->NXM_OF_TCP_DST[]," +
		"ct_clear,ct(commit,force,zone=16385)"
	for _, protocol := range []string{"icmp", "udp"} {
		rules += fmt.Sprintf("\na%d table=25,priority=100,%s,%s,%s,actions=%s", n, response, protocol, toRouter, force+punt)
		rules += fmt.Sprintf("\na%d table=26,priority=300,ct_state=-rel-inv+trk,ct_mark=0x1,%s,dl_src=%s,actions=%s", n, protocol, routerMAC, force+punt)
		for _, table := range []int{26, 27, 28} {
			rules += fmt.Sprintf("\na%d table=%d,priority=100,%s,%s,%s,actions=%s", n, table, request, protocol, ofRouter, punt)
		}
	}
	return rules
}

// flowService are the checks of a UDP port, or without one of pings.
func flowService(n int, address string, group uint32, port string) string {
	priority, id, service, protocol, target := 200, "0", "ct_nw_proto=1", "icmp", ""
	if number, err := strconv.Atoi(port); err == nil {
		priority, id, service, protocol, target = 216, fmt.Sprintf("%#xffff", number), "ct_nw_proto=17,ct_tp_dst="+port, "udp", ",tp_dst="+port
	}
	service = "ct_nw_dst=" + address + "," + service + ",ip"
	return fmt.Sprintf("\na%d table=25,priority=200,%s,%s,%s,actions=goto_table:31", n, response, service, toRouter) +
		fmt.Sprintf("\na%d table=26,priority=%d,%s,%s,%s,", n, priority, request, service, ofRouter) +
		fmt.Sprintf("actions=load:%#x->NXM_NX_REG1[],load:%s->NXM_NX_REG3[],goto_table:27", group, id) +
		fmt.Sprintf("\na%d table=27,priority=200,%s,reg1=%#x,reg3=%s%s,actions=load:0->NXM_NX_REG3[],goto_table:28", n, protocol, group, id, target)
}

// connectionService passes the known connections to a TCP port, or to a mask of ports, on to the check of their member.
func connectionService(n int, address string, group uint32, port string) string {
	mask := uint64(0xffff)
	if _, text, ok := strings.Cut(port, "/"); ok {
		mask, _ = strconv.ParseUint(text, 0, 16)
	}
	return fmt.Sprintf("\na%d table=26,priority=%d,%s,ct_nw_dst=%s,ct_nw_proto=6,ct_tp_dst=%s,ip,%s,actions=load:%#x->NXM_NX_REG1[],goto_table:28",
		n, 200+bits.OnesCount64(mask), request, address, port, ofRouter, group)
}

// flowMember lets a member keep its flows.
func flowMember(n int, ip string, group uint32) string {
	return fmt.Sprintf("\na%d table=28,priority=200,ip,reg1=%#x,nw_dst=%s,actions=load:0->NXM_NX_REG1[],goto_table:32", n, group, ip)
}

const fromRouter = "actions=set_field:" + routerMAC + "->eth_src,load:0xffff->NXM_OF_IN_PORT[],"

// wayIn is L-1, a rule of kvnet's own (row L-1 of docs/develop/onos-differences.md).
func wayIn(n int, vip string) string {
	return fmt.Sprintf("\na%d table=31,priority=41500,ip,vlan_tci=0x0000/0x1fff,dl_dst=%s,nw_dst=%s,%sct(table=26,zone=16385,nat)", n, routerMAC, vip, fromRouter)
}

// ways are what the members of a balancer in net1 share.
func ways(n int, vip string, group uint32) string {
	rules := wayIn(n, vip) + staleFlows(n) + strings.ReplaceAll(strings.ReplaceAll(`
A table=30,priority=41501,icmp,in_port=CONTROLLER,dl_dst=R,icmp_type=3,actions=ct(table=25,zone=16385,nat)
A table=30,priority=41600,ip,dl_dst=R,nw_dst=VIP,actions=goto_table:31
A table=31,priority=41700,ct_state=+trk,ip,vlan_tci=0x0000/0x1fff,dl_dst=R,nw_src=VIP,`+fromRouter+`load:0x1->NXM_NX_REG0[],goto_table:32
A table=32,priority=40650,ip,reg0=0,dl_src=R,nw_src=10.10.0.0/24,nw_dst=10.10.0.0/24,actions=clone(load:0x1->NXM_NX_REG0[],ct(commit,table=25,zone=32769,nat(src=10.10.0.1)))
A table=25,priority=300,ip,reg0=0x1,dl_src=R,actions=goto_table:32
A table=25,priority=302,ip,reg0=0x1,dl_src=R,nw_src=10.10.0.1,nw_dst=10.10.0.0/24,actions=goto_table:32
A table=25,priority=301,ct_state=-rel-rpl-inv+trk+snat,icmp,reg0=0x1,dl_src=R,nw_frag=no,actions=set_field:fa:00:00:00:00:0a->eth_src,set_field:06:08:80:01:00:00->eth_dst,load:0x10->NXM_NX_REG4[],goto_table:250
A table=25,priority=301,ct_state=-rel-rpl-inv+trk+snat,udp,reg0=0x1,dl_src=R,nw_frag=no,actions=set_field:fa:00:00:00:00:0a->eth_src,set_field:06:08:80:01:00:00->eth_dst,load:0x10->NXM_NX_REG4[],goto_table:250
A table=10,priority=41500,ip,dl_dst=R,nw_src=10.10.0.0/24,nw_dst=10.10.0.1,actions=ct(table=30,zone=32769,nat)
A table=33,priority=41500,tcp,reg1=GROUP,tcp_flags=+syn-ack,actions=ct(commit,zone=16385),resubmit(,31)
A table=33,priority=41700,tcp,reg1=GROUP,nw_dst=10.10.0.1,tcp_flags=-syn-rst,actions=move:NXM_OF_IP_SRC[]->NXM_NX_REG11[],set_field:`+routerMAC+`->eth_src,set_field:VIP->ip_src,goto_table:250
A table=250,priority=41700,ip,dl_src=R,nw_dst=10.10.0.1,actions=meter:1795162113,CONTROLLER:128
A table=250,priority=41500,ip,reg1=0x1,dl_src=R,actions=meter:1795162113,CONTROLLER:128
A table=250,priority=41500,ip,reg1=GROUP,dl_src=R,actions=meter:1795162113,clone(set_field:fe:6e:00:00:00:02->eth_src,set_field:fa:00:00:00:00:0a->eth_dst,CONTROLLER:128),group:ASK
A table=250,priority=41500,ip,dl_src=fe:6e:00:00:00:01,dl_dst=R,actions=meter:1795162113,CONTROLLER:128
A table=26,priority=200,ct_state=-rel+rpl-inv+trk+dnat,ct_mark=GROUP,tcp,dl_src=R,actions=load:GROUP->NXM_NX_REG1[],goto_table:28
A table=28,priority=100,tcp,reg1=GROUP,dl_src=R,tcp_flags=-rst,actions=load:0x1->NXM_NX_REG1[],goto_table:250
A table=33,priority=41500,tcp,reg1=GROUP,nw_dst=10.10.0.0/24,tcp_flags=-syn-rst,actions=ct(commit,table=31,zone=16385,nat(src=VIP),exec(move:NXM_NX_REG1[]->NXM_NX_CT_MARK[]))
A table=33,priority=41502,tcp,reg1=GROUP,nw_dst=192.168.10.0/24,tcp_flags=-syn-rst,actions=set_field:fe:6e:00:00:00:01->eth_src,goto_table:250`,
		"GROUP", fmt.Sprintf("%#x", group)), "VIP", vip)
	rules = strings.ReplaceAll(rules, "ASK", fmt.Sprint(model.AskingGroup(group)))
	return strings.ReplaceAll(strings.ReplaceAll(rules, "\nA ", fmt.Sprintf("\na%d ", n)), "=R,", "="+routerMAC+",")
}

const answer = "actions=move:NXM_OF_ETH_SRC[]->NXM_OF_ETH_DST[],move:NXM_NX_ARP_SHA[]->NXM_NX_ARP_THA[],move:NXM_OF_ARP_SPA[]->NXM_OF_ARP_TPA[],set_field:2->arp_op,set_field:%[1]s->eth_src,set_field:%[1]s->arp_sha,set_field:%[2]s->arp_spa,IN_PORT"

func vipA(n int, from, vip string) string {
	return fmt.Sprintf("\na%d table=31,priority=41000,arp,%s,arp_op=1,", n, fmt.Sprintf(from, vip)) + fmt.Sprintf(answer, routerMAC, vip)
}

// vipT is the answer for a VIP on the tenant bridges of workers.
func vipT(segment uint32, vip string, workers ...string) (rules string) {
	for _, w := range workers {
		rules += fmt.Sprintf("\n%x table=15,priority=300,arp,reg4=%#x,arp_tpa=%s,arp_op=1,", uint64(model.TenantDPID(w, segment)), 1<<30|segment, vip) + fmt.Sprintf(answer, routerMAC, vip)
		rules += fmt.Sprintf("\n%x announces %s of net1 on %s of %s by [load:%#x->NXM_NX_REG4[] resubmit(,60)]: %x",
			uint64(model.TenantDPID(w, segment)), vip, model.TenantBridge(segment), w, 1<<30|segment,
			packet.AnnouncementFrame(model.MAC{0xfa, 0, 0, 0, 0, 0x0a}, netip.MustParseAddr(vip)))
	}
	return rules
}

// askClient ends a rule for the segments of a member that several frontends lead to.
const askClient = "tcp_flags=-syn-rst,actions=set_field:fe:6e:00:00:00:01->eth_src,goto_table:250"

// lbU is the way back from a member.
func lbU(n int, mac, ip string, group uint32, ports ...string) string {
	rules := fmt.Sprintf("\na%d table=30,priority=41500,ip,dl_src=%s,dl_dst=%s,nw_src=%s,actions=ct(table=25,zone=16385,nat)", n, mac, routerMAC, ip)
	for _, port := range ports {
		rules += fmt.Sprintf("\na%d table=31,priority=41400,ct_state=+new+trk,tcp,reg1=0,dl_src=%s,dl_dst=%s,nw_src=%s,tp_src=%s,actions=", n, mac, routerMAC, ip, port)
		if group == 0 {
			rules += "drop"
			rules += fmt.Sprintf("\na%d table=31,priority=41401,ct_state=+new+trk,tcp,reg1=0,dl_src=%s,dl_dst=%s,nw_src=%s,tp_src=%s,%s", n, mac, routerMAC, ip, port, askClient)
		} else {
			rules += fmt.Sprintf("load:%#x->NXM_NX_REG1[],goto_table:33", group)
		}
	}
	return rules
}

// lbT is the way to a member of a tunnel network.
func lbT(n int, mac, ip, segment, data, port string, served ...string) (rules string) {
	out := fmt.Sprintf(`set_field:%s->eth_dst,load:0xffff->NXM_OF_IN_PORT[],output:"int-to-tun"`, mac)
	for _, p := range served {
		rules += fmt.Sprintf("\na%d table=32,priority=40509,ct_state=-dnat,tcp,reg0=0,reg1=0,dl_src=%s,nw_dst=%s,tp_dst=%s,tcp_flags=-syn-rst,actions=ct(commit,zone=16385),%s", n, routerMAC, ip, p, out)
	}
	return rules + fmt.Sprintf("\na%d table=32,priority=40500,ip,dl_src=%s,nw_dst=%s,actions=%s", n, routerMAC, ip, out) +
		fmt.Sprintf("\na%d table=32,priority=40640,ct_state=-dnat,tcp,reg0=0,dl_src=%s,nw_dst=%s,tcp_flags=+syn-ack,actions=ct(commit,zone=16385),%s", n, routerMAC, ip, out) +
		fmt.Sprintf("\nb%d table=0,priority=30000,ip,in_port=\"tun-to-int\",dl_dst=%s,nw_dst=%s,actions=set_field:%s->tun_id,set_field:%s->tun_dst,output:%q", n, mac, ip, segment, data, port)
}

// lbF are the rules of a floating IP of lb1 with the announcement.
func lbF(n int, ip, hexIP string, group uint32, matches ...string) string {
	rules := `
A table=31,priority=41500,ip,in_port="int-to-external",vlan_tci=0x0000/0x1fff,nw_dst=FIP,` + fromRouter + `ct(table=26,zone=16385,nat)
A table=31,priority=41600,ip,vlan_tci=0x0000/0x1fff,dl_dst=R,nw_dst=FIP,` + fromRouter + `resubmit(,24),ct(commit,zone=1,nat(src=172.16.0.100),exec(move:NXM_NX_REG7[]->NXM_NX_CT_LABEL[0..31])),ct(table=26,zone=16385,nat)
A table=31,priority=41601,tcp,vlan_tci=0x0000/0x1fff,dl_dst=R,nw_dst=FIP,tcp_flags=+rst,` + fromRouter + `ct(table=33,zone=1,nat)
A table=31,priority=41700,ct_state=+trk,ip,vlan_tci=0x0000/0x1fff,dl_dst=R,nw_src=FIP,actions=set_field:52:54:00:aa:bb:01->eth_dst,set_field:fe:00:00:00:00:02->eth_src,set_field:0xfa000000000a->metadata,resubmit(,88)
A table=31,priority=41701,ct_state=+trk,ip,vlan_tci=0x0000/0x1fff,dl_dst=R,nw_src=FIP,nw_dst=172.16.0.100,` + fromRouter + `set_field:fe:00:00:00:00:02->eth_dst,load:0->NXM_NX_REG1[],ct(table=22,zone=1,nat)
A table=33,priority=41400,tcp,reg1=GROUP,tcp_flags=-syn-rst,actions=ct(commit,table=31,zone=16385,nat(src=FIP),exec(move:NXM_NX_REG1[]->NXM_NX_CT_MARK[]))
A table=33,priority=41600,ip,dl_src=R,nw_dst=FIP,actions=drop
A table=33,priority=41601,ct_state=+trk+snat,ip,dl_src=R,nw_dst=FIP,actions=ct(table=26,zone=16385,nat)`
	rules = strings.NewReplacer("FIP", ip, "\nA ", fmt.Sprintf("\na%d ", n), "=R,", "="+routerMAC+",", "GROUP", fmt.Sprintf("%#x", group)).Replace(rules)
	return rules + lbD(n, ip, group, matches...) +
		fmt.Sprintf("\na%d table=31,priority=41000,arp,in_port=\"int-to-external\",arp_tpa=%s,arp_op=1,", n, ip) + fmt.Sprintf(answer, "fe:00:00:00:00:02", ip) +
		fmt.Sprintf("\na%d announces %s of ext-net on \"int-to-external\": fffffffffffffe00000000020806"+"0001080006040002"+"fe0000000002%[3]s"+"fe0000000002%[3]s", n, ip, hexIP)
}

// lb1Rules are all rules of lb1 on gateway a<n>, b<n>.
func lb1Rules(n int) string {
	return groups(n, groupID, "10.10.0.11", "10.10.0.12") + lbD(n, vip, groupID, "tcp 80") + ways(n, vip, groupID) + vipT(1000, vip, "w1", "w2") + memberA(n) + memberB(n)
}

func fip1Rules(n int) string { return lbF(n, fip, fipHex, groupID, "tcp 80") }

func memberA(n int) string {
	return lbU(n, vmA, "10.10.0.11", groupID, "80") + lbT(n, vmA, "10.10.0.11", "0x3e8", "10.0.0.1", "vxlan", "80") + lbN(n, "10.10.0.11", groupID)
}

func memberB(n int) string {
	return lbU(n, vmB, "10.10.0.12", groupID, "80") + lbT(n, vmB, "10.10.0.12", "0x3e8", "10.0.0.2", "vxlan", "80") + lbN(n, "10.10.0.12", groupID)
}

// number is an address as a register holds it.
func number(ip string) uint32 {
	b := netip.MustParseAddr(ip).As4()
	return binary.BigEndian.Uint32(b[:])
}
