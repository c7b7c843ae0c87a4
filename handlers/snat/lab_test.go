package snat_test

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"kvnet/handlers"
	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/snat"
	"kvnet/model"
)

func newLab(t *testing.T) *handlertest.Lab { return handlertest.NewCloud(t, snat.New()) }

// The rules of the original's examples, with the zone and the drops of kvnet.

const responderActions = `actions=move:NXM_OF_ETH_SRC[]->NXM_OF_ETH_DST[],move:NXM_NX_ARP_SHA[]->NXM_NX_ARP_THA[],move:NXM_OF_ARP_SPA[]->NXM_OF_ARP_TPA[],set_field:2->arp_op,set_field:fe:00:00:00:00:02->eth_src,set_field:fe:00:00:00:00:02->arp_sha,set_field:%[2]s->arp_spa,IN_PORT`

// snatA is Snat-A of r1 on gateway a<n> with its announcement.
func snatA(n int, ip string, hexIP string) string {
	return fmt.Sprintf(`
		a%[1]d table=31,priority=41000,arp,in_port="int-to-external",arp_tpa=%[2]s,arp_op=1,`+responderActions+`
		a%[1]d announces %[2]s of ext-net on "int-to-external": fffffffffffffe00000000020806`+`0001080006040002`+`fe0000000002%[3]s`+`fe0000000002%[3]s`, n, ip, hexIP)
}

func snatU(n int, ip string, zone int) string {
	return fmt.Sprintf(`
		a%d table=31,priority=40500,ip,vlan_tci=0x0000/0x1fff,dl_dst=fa:00:00:00:00:0a,actions=resubmit(,24),ct(commit,zone=%d,nat(src=%[3]s),exec(move:NXM_NX_REG7[]->NXM_NX_CT_LABEL[0..31])),set_field:%[3]s->ip_src,set_field:52:54:00:aa:bb:01->eth_dst,set_field:fe:00:00:00:00:02->eth_src,set_field:0xfa000000000a->metadata,resubmit(,88)`, n, zone, ip)
}

// snatR are the two rules of Snat-R.
func snatR(n int, ip string, zone int) string {
	return fmt.Sprintf(`
		a%[1]d table=31,priority=40600,tcp,vlan_tci=0x0000/0x1fff,dl_dst=fa:00:00:00:00:0a,tcp_flags=+rst,actions=resubmit(,24),ct(table=36,zone=%[2]d,nat)
		a%[1]d table=34,priority=40500,ct_state=+trk+snat,ip,dl_dst=fa:00:00:00:00:0a,actions=set_field:%[3]s->ip_src,set_field:52:54:00:aa:bb:01->eth_dst,set_field:fe:00:00:00:00:02->eth_src,set_field:0xfa000000000a->metadata,resubmit(,88)`, n, zone, ip)
}

// snatQ are Snat-Q and Snat-O.
func snatQ(n int, ip string, zone int) string {
	return fmt.Sprintf(`
		a%[1]d table=32,priority=40450,ct_state=+new+trk,tcp,dl_src=fa:00:00:00:00:0a,nw_dst=%[2]s,tcp_flags=-syn-rst,actions=goto_table:250
		a%[1]d table=250,priority=40450,ip,dl_src=fa:00:00:00:00:0a,nw_dst=%[2]s,actions=meter:%[3]d,CONTROLLER:128
		a%[1]d table=34,priority=40450,ip,in_port=CONTROLLER,dl_src=fa:00:00:00:00:0a,actions=CONTROLLER:128`, n, ip, 0x6b000000+zone)
}

// snatB are Snat-B and Snat-N.
func snatB(n int, ip string, zone int) string {
	return fmt.Sprintf(`
		a%[1]d table=31,priority=40590,tcp,vlan_tci=0x0000/0x1fff,dl_dst=fa:00:00:00:00:0a,tcp_flags=+syn-ack,actions=resubmit(,24),load:0x1->NXM_NX_REG2[],ct(commit,table=36,zone=%[3]d,nat(src=%[2]s),exec(move:NXM_NX_REG2[]->NXM_NX_CT_MARK[],move:NXM_NX_REG7[]->NXM_NX_CT_LABEL[0..31]))
		a%[1]d table=36,priority=300,ct_state=-rel-inv+trk+snat,tcp,dl_dst=fa:00:00:00:00:0a,tcp_flags=+syn-ack,actions=clone(move:NXM_NX_CT_NW_SRC[]->NXM_OF_IP_SRC[],ct(zone=32768),ct(table=37,zone=%[3]d)),resubmit(,34)
		a%[1]d table=36,priority=200,ct_state=-inv+trk,ct_mark=0x2,tcp,dl_dst=fa:00:00:00:00:0a,actions=resubmit(,34)
		a%[1]d table=36,priority=100,ct_state=-rel-inv+trk+snat,tcp,dl_dst=fa:00:00:00:00:0a,actions=clone(resubmit(,34)),goto_table:250
		a%[1]d table=37,priority=200,ct_state=+new-inv+trk,ct_mark=0x1,tcp,dl_dst=fa:00:00:00:00:0a,actions=load:0x2->NXM_NX_REG2[],ct(commit,zone=%[3]d,nat(src=%[2]s),exec(move:NXM_NX_REG2[]->NXM_NX_CT_MARK[],move:NXM_NX_REG7[]->NXM_NX_CT_LABEL[0..31]))
		a%[1]d table=37,priority=100,tcp,dl_dst=fa:00:00:00:00:0a,actions=goto_table:250
		a%[1]d table=37,priority=200,ct_state=+rel-inv+trk,icmp,in_port=CONTROLLER,dl_dst=fa:00:00:00:00:0a,actions=move:NXM_NX_CT_NW_SRC[]->NXM_NX_REG11[],move:NXM_NX_CT_TP_SRC[]->NXM_NX_REG10[0..15],set_field:00:00:00:00:00:00->eth_src,CONTROLLER:128
		a%[1]d table=250,priority=40590,tcp,dl_dst=fa:00:00:00:00:0a,tcp_flags=+syn-ack,actions=meter:%[4]d,set_field:00:00:00:00:00:00->eth_src,CONTROLLER:128
		a%[1]d table=31,priority=40590,tcp,vlan_tci=0x0000/0x1fff,dl_dst=fa:00:00:00:00:0a,tcp_flags=+fin-syn,actions=resubmit(,24),ct(commit,table=36,zone=%[3]d,nat(src=%[2]s),exec(move:NXM_NX_REG7[]->NXM_NX_CT_LABEL[0..31]))
		a%[1]d table=250,priority=40500,ct_state=-rel-inv+trk,tcp,dl_dst=fa:00:00:00:00:0a,actions=meter:%[4]d,move:NXM_NX_CT_NW_SRC[]->NXM_NX_REG11[],move:NXM_NX_CT_TP_SRC[]->NXM_NX_REG10[0..15],set_field:00:00:00:00:00:00->eth_src,CONTROLLER:128`, n, ip, zone, 0x6b000000+zone) + udpChecks(n, ip, zone)
}

// udpChecks find the UDP flows whose port is remapped.
func udpChecks(n int, ip string, zone int) string {
	const (
		leave     = "set_field:%[2]s->ip_src,set_field:52:54:00:aa:bb:01->eth_dst,set_field:fe:00:00:00:00:02->eth_src,set_field:0xfa000000000a->metadata,resubmit(,88)"
		unchecked = "ct_mark=0x1,udp,dl_dst=fa:00:00:00:00:0a"
		restore   = "move:NXM_NX_CT_NW_SRC[]->NXM_OF_IP_SRC[],ct(zone=32768)"
	)
	return fmt.Sprintf(`
		a%[1]d table=31,priority=40502,udp,vlan_tci=0x0000/0x1fff,dl_dst=fa:00:00:00:00:0a,nw_frag=no,actions=resubmit(,24),load:0x1->NXM_NX_REG2[],ct(commit,table=36,zone=%[3]d,nat(src=%[2]s),exec(move:NXM_NX_REG2[0]->NXM_NX_CT_MARK[0],move:NXM_NX_REG7[]->NXM_NX_CT_LABEL[0..31]))
		a%[1]d table=36,priority=100,udp,dl_dst=fa:00:00:00:00:0a,actions=`+leave+`
		a%[1]d table=36,priority=200,ct_state=-rel-rpl-inv+trk+snat,`+unchecked+`,actions=clone(`+restore+`,ct(table=37,zone=%[3]d)),`+leave+`
		a%[1]d table=36,priority=300,udp,dl_dst=fa:00:00:00:00:0a,tp_dst=53,actions=`+leave+`
		a%[1]d table=37,priority=200,ct_state=-rel-rpl-inv+trk,`+unchecked+`,actions=load:0x2->NXM_NX_REG2[],ct(commit,zone=%[3]d,nat(src=%[2]s),exec(move:NXM_NX_REG2[]->NXM_NX_CT_MARK[],move:NXM_NX_REG7[]->NXM_NX_CT_LABEL[0..31]))
		a%[1]d table=37,priority=100,udp,dl_dst=fa:00:00:00:00:0a,actions=goto_table:250
		a%[1]d table=250,priority=40590,udp,dl_dst=fa:00:00:00:00:0a,actions=meter:%[4]d,set_field:00:00:00:00:00:00->eth_src,CONTROLLER:128`, n, ip, zone, 0x6b000000+zone)
}

func snatD(n int, ip string, zone int) string {
	return fmt.Sprintf(`
		a%d table=31,priority=40500,ip,in_port="int-to-external",vlan_tci=0x0000/0x1fff,nw_dst=%s,actions=set_field:fa:00:00:00:00:0a->eth_src,ct(table=22,zone=%d,nat)
		a%[1]d table=22,priority=100,ip,actions=move:NXM_NX_CT_LABEL[0..31]->NXM_NX_REG7[],goto_table:23
		a%[1]d table=23,priority=100,ip,reg7=0,actions=resubmit(,32)
		a%[1]d table=23,priority=0,ip,actions=drop`, n, ip, zone)
}

// drops are the rules for internal prefixes, and for VIPs outside of them.
func drops(n int, prefixes ...string) string {
	var b strings.Builder
	for _, p := range prefixes {
		fmt.Fprintf(&b, "\na%d table=31,priority=40900,ip,dl_dst=fa:00:00:00:00:0a,nw_dst=%s,actions=drop", n, p)
		if strings.Contains(p, "/") {
			fmt.Fprintf(&b, "\na%d table=24,priority=100,ip,dl_dst=fa:00:00:00:00:0a,nw_src=%s,actions=load:0x1->NXM_NX_REG7[]", n, p)
		}
	}
	return b.String()
}

func snatP(n int, ip, mac string) string { return toVM(n, ip, mac, "goto_table:80") }

// snatPT is Snat-P of a tunnel network.
func snatPT(n int, ip, mac string) string {
	return toVM(n, ip, mac, `load:0xffff->NXM_OF_IN_PORT[],output:"int-to-tun"`)
}

func toVM(n int, ip, mac, way string) string {
	return fmt.Sprintf(`
		a%d table=32,priority=40500,ip,dl_src=fa:00:00:00:00:0a,nw_dst=%s,actions=set_field:%s->eth_dst,%s`, n, ip, mac, way) + labels(n, ip, mac)
}

// labels are the rules for the label of a port of the first revision.
func labels(n int, ip, mac string) string {
	address, _ := net.ParseMAC(mac)
	mark := handlers.PortMark(&model.Port{Meta: model.Meta{Created: 1}, MAC: model.MAC(address)})
	return fmt.Sprintf(`
		a%[1]d table=24,priority=200,ip,dl_dst=fa:00:00:00:00:0a,nw_src=%[2]s,actions=load:%#[3]x->NXM_NX_REG7[]
		a%[1]d table=23,priority=200,ip,reg7=%#[3]x,actions=resubmit(,32)`, n, ip, mark^handlers.AddressBits(netip.MustParseAddr(ip)))
}

func snatT(n int, ip, mac, segment, data, port string) string {
	return fmt.Sprintf(`
		b%d table=0,priority=30000,ip,in_port="tun-to-int",dl_dst=%s,nw_dst=%s,actions=set_field:%s->tun_id,set_field:%s->tun_dst,output:"%s"`, n, mac, ip, segment, data, port)
}

const (
	vmA = "fa:16:3e:00:00:11"
	vmB = "fa:16:3e:00:00:12"
	vmF = "fa:16:3e:00:00:31"
)

// r1Rules are the rules of r1 itself on gateway a<n>.
func r1Rules(n int) string {
	return translation(n, "172.16.0.100", "ac100064") + drops(n, "192.168.10.0/24", "10.10.0.0/24")
}

// translation are the rules of r1 that translate to an address.
func translation(n int, ip, hexIP string) string {
	return snatA(n, ip, hexIP) + snatU(n, ip, 1) + snatD(n, ip, 1) + snatR(n, ip, 1) + snatQ(n, ip, 1) + snatB(n, ip, 1)
}

// portRules are the rules of r1's ports on gateway a<n>, b<n>.
func portRules(n int) string {
	return snatPT(n, "10.10.0.11", vmA) + snatT(n, "10.10.0.11", vmA, "0x3e8", "10.0.0.1", "vxlan") +
		snatPT(n, "10.10.0.12", vmB) + snatT(n, "10.10.0.12", vmB, "0x3e8", "10.0.0.2", "vxlan") +
		snatP(n, "192.168.10.31", vmF)
}
