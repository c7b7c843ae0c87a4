package network_test

import (
	"fmt"
	"net/netip"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/network"
	"kvnet/model"
)

// The tenant bridges of net1 on w1 and w2.
const w1Net1, w2Net1 = "2b0e3cf6", "2b0e3cf7"

// atGateway lets net1's frames for the router pass from the tunnel to the br-int of gateway n.
func atGateway(n int) string {
	return fmt.Sprintf(`
		b%[1]d table=0,priority=200,tun_id=0x3e8,in_port="vxlan",actions=load:0x400003e8->NXM_NX_REG4[],goto_table:3
		b%[1]d table=81,priority=200,reg4=0x400003e8,vlan_tci=0x0000/0x1fff,dl_dst=fa:00:00:00:00:0a,actions=output:"tun-to-int"
		b%[1]d table=81,priority=202,ip,reg4=0x400003e8,vlan_tci=0x0000/0x1fff,dl_dst=fa:00:00:00:00:0a,nw_src=10.10.0.0/24,actions=output:"tun-to-int"
		a%[1]d table=0,priority=202,in_port="int-to-tun",dl_dst=fa:00:00:00:00:0a,actions=set_field:0x2fa000000000a->metadata,goto_table:5
		a%[1]d table=31,priority=43000,icmp,dl_dst=fa:00:00:00:00:0a,nw_dst=10.10.0.1,icmp_type=8,icmp_code=0,actions=move:NXM_OF_ETH_SRC[]->NXM_OF_ETH_DST[],move:NXM_OF_IP_SRC[]->NXM_OF_IP_DST[],load:0xff->NXM_NX_IP_TTL[],load:0->NXM_OF_ICMP_TYPE[],set_field:10.10.0.1->ip_src,set_field:fa:00:00:00:00:0a->eth_src,IN_PORT`, n)
}

// onWorker are the rules of net1 on a worker: its tenant bridge answers for the
// gateway address, which its VMs are told, and its br-tun leads all else to the gateway with
// that data address.
func onWorker(n int, data string) string {
	bridge, tunnel := map[int]string{1: w1Net1, 2: w2Net1}[n], fmt.Sprintf("d%d", n)
	return fmt.Sprintf(`
		%[1]s announces 10.10.0.1 of net1 on br-int-0003e8 of w%[5]d by [load:0x400003e8->NXM_NX_REG4[] resubmit(,60)]: fffffffffffffa000000000a08060001080006040002fa000000000a0a0a0001fa000000000a0a0a0001
		%[1]s table=15,priority=300,arp,reg4=0x400003e8,arp_tpa=10.10.0.1,arp_op=1,%[2]s
		%[1]s table=15,priority=300,icmp,reg4=0x400003e8,nw_dst=10.10.0.1,icmp_type=8,icmp_code=0,actions=move:NXM_OF_ETH_SRC[]->NXM_OF_ETH_DST[],move:NXM_OF_IP_SRC[]->NXM_OF_IP_DST[],load:0xff->NXM_NX_IP_TTL[],load:0->NXM_OF_ICMP_TYPE[],set_field:10.10.0.1->ip_src,set_field:fa:00:00:00:00:0a->eth_src,IN_PORT
		%[3]s table=60,priority=200,reg4=0x400003e8,dl_dst=fa:00:00:00:00:0a,actions=set_field:0x3e8->tun_id,set_field:%[4]s->tun_dst,output:"vxlan"`, bridge, fmt.Sprintf(respond, "10.10.0.1"), tunnel, data, n)
}

func TestWorkersAnswerForTheGatewayOfATunnelNetwork(t *testing.T) {
	l := handlertest.NewCloud(t, network.New())
	l.Want("w1 and w2 have its VMs", "network/r1/net1", atGateway(1)+onWorker(1, "10.0.0.1")+onWorker(2, "10.0.0.1"))
	l.Put(handlertest.Node(model.NodeWorker, "w3", 3))
	l.Delete(model.KindPort, "fa:16:3e:00:00:12")
	l.Want("now only w1 has any", "network/r1/net1", atGateway(1)+onWorker(1, "10.0.0.1"))
	l.Decide("r1", func(s *model.RouterStatus) { s.Gateway = "gw2" })
	l.Want("N-8: another gateway, whatever became of the old one", "network/r1/net1", atGateway(2)+onWorker(1, "10.0.0.2"))
	l.Edit("r1", func(r *model.Router) { r.Internal = nil })
	l.Want("the network is detached", "network/r1/net1", "")
}

func TestN10N13AChangedOrDeletedTunnelNetworkLeavesNothing(t *testing.T) {
	l := handlertest.NewCloud(t, network.New())
	n := handlertest.Network(model.NetworkGRE, "net1", "7", "10.10.0.0/24")
	n.GatewayIP = netip.MustParseAddr("10.10.0.254")
	l.Put(n)
	for _, old := range []string{"10.10.0.1,", "3e8", "vxlan"} {
		l.HasNot("changed", old)
	}
	l.Has("changed", `b1 table=0,priority=200,tun_id=0x7,in_port="gre",`)
	l.Delete(model.KindNetwork, "net1")
	l.Want("deleted", "network/r1/net1", "waits for network net1")
}

func TestAGatewayOfATunnelNetworkNeedsADataAddress(t *testing.T) {
	l := handlertest.NewCloud(t, network.New())
	gw := handlertest.Node(model.NodeGateway, "gw1", 1)
	gw.DataIP = netip.Addr{}
	l.Put(gw)
	l.Has("no path there", "waits for an IPv4 dataIp on node gw1")
	l.HasNot("no path there", "tun_id")
	l.Has("workers still answer", w1Net1+" table=15,priority=300,arp,reg4=0x400003e8,arp_tpa=10.10.0.1,")
}
