package network_test

import (
	"fmt"
	"net/netip"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/network"
	"kvnet/model"
)

const (
	respond = `actions=move:NXM_OF_ETH_SRC[]->NXM_OF_ETH_DST[],move:NXM_NX_ARP_SHA[]->NXM_NX_ARP_THA[],move:NXM_OF_ARP_SPA[]->NXM_OF_ARP_TPA[],set_field:2->arp_op,set_field:fa:00:00:00:00:0a->arp_sha,set_field:%[1]s->arp_spa,set_field:fa:00:00:00:00:0a->eth_src,IN_PORT`
	echo    = `table=31,priority=43000,icmp,dl_dst=fa:00:00:00:00:0a,nw_dst=%[1]s,icmp_type=8,icmp_code=0,actions=move:NXM_OF_ETH_SRC[]->NXM_OF_ETH_DST[],move:NXM_OF_IP_SRC[]->NXM_OF_IP_DST[],load:0xff->NXM_NX_IP_TTL[],load:0->NXM_OF_ICMP_TYPE[],set_field:%[1]s->ip_src,set_field:fa:00:00:00:00:0a->eth_src,IN_PORT`
)

// responders are the rules of a gateway address on a switch: for each match of the network's frames two that
// admit them to the router and one that answers ARP, and one that answers pings.
func responders(sw, ip string, from ...string) string {
	rules := fmt.Sprintf(sw+" "+echo, ip)
	prefix := netip.MustParsePrefix(ip + "/24").Masked()
	for _, m := range from {
		rules += fmt.Sprintf("\n%s table=0,priority=202,ip,%s,dl_dst=fa:00:00:00:00:0a,nw_src=%s,actions=set_field:0x2fa000000000a->metadata,goto_table:5", sw, m, prefix)
		rules += fmt.Sprintf("\n%s table=0,priority=200,%s,dl_dst=fa:00:00:00:00:0a,actions=set_field:0x2fa000000000a->metadata,goto_table:5", sw, m) +
			fmt.Sprintf("\n"+sw+" table=31,priority=41000,arp,"+m+",arp_tpa=%[1]s,arp_op=1,"+respond, ip)
	}
	return rules
}

// onBothUplinks match a VLAN of a network that names no physical network of gw1.
func onBothUplinks(id string) []string {
	return []string{`in_port="int-to-flat1",dl_vlan=` + id, `in_port="int-to-a-long-p",dl_vlan=` + id}
}

// announced is the announcement of a network's gateway address on some ports.
func announced(sw, network, ip, tag string, ports ...string) (lines string) {
	for _, p := range ports {
		a := netip.MustParseAddr(ip).As4()
		lines += fmt.Sprintf("\n%[1]s announces %[2]s of %[3]s on %[4]q: fffffffffffffa000000000a%[5]s08060001080006040002fa000000000a%[6]xfa000000000a%[6]x", sw, ip, network, p, tag, a)
	}
	return lines
}

func newLab(t *testing.T) *handlertest.Lab {
	l := handlertest.New(t, network.New())
	gw := handlertest.Node(model.NodeGateway, "gw1", 1)
	gw.PhysIntfs = []model.PhysicalIntf{{Network: "external"}, {Network: "flat1"}, {Network: "a-long-phys-net"}}
	l.Put(gw, handlertest.Node(model.NodeGateway, "gw2", 2),
		handlertest.Network(model.NetworkFLAT, "flat1", "", "192.168.10.0/24"),
		handlertest.Network(model.NetworkVLAN, "vlan1", "101", "192.168.11.0/24"),
		handlertest.Network(model.NetworkVXLAN, "net1", "1000", "10.10.0.0/24"))
	return l
}

func TestTheElectedGatewayAnswersForProviderNetworks(t *testing.T) {
	l := newLab(t)
	l.Put(handlertest.Router("r1", "flat1", "net1", "vlan1"))
	l.Complete("r1", "gw1", 1)
	l.Want("Net-PA and Net-PI of a FLAT network", "network/r1/flat1", responders("a1", "192.168.10.1", `in_port="int-to-flat1",vlan_tci=0x0000/0x1fff`)+
		announced("a1", "flat1", "192.168.10.1", "", "int-to-flat1"))
	l.Want("of a VLAN network", "network/r1/vlan1", responders("a1", "192.168.11.1", onBothUplinks("101")...)+
		announced("a1", "vlan1", "192.168.11.1", "81000065", "int-to-flat1", "int-to-a-long-p"))
	l.Decide("r1", func(s *model.RouterStatus) { s.Gateway = "gw2" })
	l.Want("the gateway changes", "network/r1/flat1", responders("a2", "192.168.10.1", "vlan_tci=0x0000/0x1fff"))
	l.Edit("r1", func(r *model.Router) { r.Internal = []string{"vlan1"} })
	l.Want("a network is detached", "network/r1/flat1", "")
	l.Delete(model.KindRouter, "r1")
	l.Want("the router is gone", "", "")
}

func TestR7EqualGatewayAddressesAreKeptApart(t *testing.T) {
	l := newLab(t)
	l.Put(handlertest.Network(model.NetworkVLAN, "vlan2", "102", "192.168.10.0/24"))
	r2 := handlertest.Router("r2", "vlan2")
	r2.MAC = model.MAC{0xfa, 0, 0, 0, 0, 0x0b}
	l.Put(handlertest.Router("r1", "flat1"), r2)
	l.Complete("r1", "gw1", 1)
	l.Complete("r2", "gw1", 2)
	l.Has("by port and missing tag", `arp,in_port="int-to-flat1",vlan_tci=0x0000/0x1fff,arp_tpa=192.168.10.1,arp_op=1`)
	l.Has("by tag", `arp,in_port="int-to-flat1",dl_vlan=102,arp_tpa=192.168.10.1,arp_op=1`)
	l.Has("pings by the router's MAC", "icmp,dl_dst=fa:00:00:00:00:0a,nw_dst=192.168.10.1")
	l.Has("pings by the router's MAC", "icmp,dl_dst=fa:00:00:00:00:0b,nw_dst=192.168.10.1")
}

func TestN3ThePortOfALongPhysicalNetworkIsCut(t *testing.T) {
	l := newLab(t)
	n := handlertest.Network(model.NetworkFLAT, "id-1", "", "192.168.12.0/24")
	n.Name = "a-long-phys-net"
	l.Put(n, handlertest.Router("r1", "id-1"))
	l.Complete("r1", "gw1", 1)
	l.Has("found by the network's name, cut to 15 characters", `in_port="int-to-a-long-p"`)
}

func TestN13AChangedNetworkChangesItsResponders(t *testing.T) {
	l := newLab(t)
	l.Put(handlertest.Router("r1", "vlan1"))
	l.Complete("r1", "gw1", 1)
	n := handlertest.Network(model.NetworkVLAN, "vlan1", "105", "192.168.11.0/24")
	n.GatewayIP = netip.MustParseAddr("192.168.11.254")
	l.Put(n)
	l.Want("new address and tag, nothing of the old", "network/r1/", responders("a1", "192.168.11.254", onBothUplinks("105")...)+
		announced("a1", "vlan1", "192.168.11.254", "81000069", "int-to-flat1", "int-to-a-long-p"))
}

func TestWhatIsMissingIsWaitedFor(t *testing.T) {
	l := newLab(t)
	l.Put(handlertest.Router("r1", "later", "vlan1"))
	l.Want("nothing decided", "", `
		waits for network later
		waits for a gateway node to run router r1`)
	l.Complete("r1", "gw3", 1)
	l.Want("the gateway's node is not written yet", "network/r1/vlan1", "waits for node gw3")
	l.Put(handlertest.Node(model.NodeGateway, "gw3", 3))
	l.Want("it comes", "network/r1/vlan1", responders("a3", "192.168.11.1", "dl_vlan=101"))
	l.Put(handlertest.Network(model.NetworkFLAT, "later", "", "192.168.9.0/24"))
	l.Want("the network comes", "network/r1/later", responders("a3", "192.168.9.1", "vlan_tci=0x0000/0x1fff"))
	l.Edit("r1", func(r *model.Router) { r.MAC = model.MAC{} })
	l.Want("no router MAC", "network/r1/later", "waits for a mac on router r1")
	for _, segment := range []string{"", "0", "4095", "70000"} {
		l.Edit("r1", func(r *model.Router) { r.MAC = handlertest.RouterMAC })
		l.Put(handlertest.Network(model.NetworkVLAN, "vlan1", segment, "192.168.11.0/24"))
		l.Want("VLAN id "+segment, "network/r1/vlan1", "waits for a VLAN id in segmentId of network vlan1")
	}
}

func TestS18GatewayAddressesAreAnnouncedWhereTheirNetworkIs(t *testing.T) {
	l := newLab(t)
	l.Put(handlertest.Router("r1", "flat1", "vlan1"))
	l.Complete("r1", "gw2", 1)
	l.HasNot("no way there is known", "announces")
	l.DB.SwitchConnected(model.Switch{DPID: 0xa2}, []model.SwitchPort{
		{DPID: 0xa2, Name: "int-to-external", Number: 1}, {DPID: 0xa2, Name: "int-to-tun", Number: 2},
		{DPID: 0xa2, Name: "int-to-flt", Number: 3}, {DPID: 0xa2, Name: "tap1", Number: 4},
	})
	l.Put(handlertest.Network(model.NetworkFLAT, "other", "", "192.168.30.0/24"))
	l.Want("ports that may lead to a FLAT network", "network/r1/flat1", responders("a2", "192.168.10.1", "vlan_tci=0x0000/0x1fff")+
		announced("a2", "flat1", "192.168.10.1", "", "int-to-flt"))
	l.Want("with the tag of a VLAN network", "network/r1/vlan1", responders("a2", "192.168.11.1", "dl_vlan=101")+
		announced("a2", "vlan1", "192.168.11.1", "81000065", "int-to-flt"))
	l.DB.SwitchPortChanged(model.SwitchPort{DPID: 0xa2, Name: "int-to-lan2", Number: 5})
	l.Put(handlertest.Network(model.NetworkFLAT, "other", "", "192.168.30.0/24"))
	l.Has("another one comes", `of flat1 on "int-to-lan2"`)
	gw := handlertest.Node(model.NodeGateway, "gw2", 2)
	gw.PhysIntfs = []model.PhysicalIntf{{Network: "external"}, {Network: "a-long-phys-net"}, {Network: "a-long-phys-net2"}}
	l.Put(gw)
	l.Want("those of physical interfaces, where there are any", "network/r1/flat1", responders("a2", "192.168.10.1", `in_port="int-to-a-long-p",vlan_tci=0x0000/0x1fff`)+
		announced("a2", "flat1", "192.168.10.1", "", "int-to-a-long-p"))
}

func TestIPv6GatewaysAreIgnored(t *testing.T) {
	l := newLab(t)
	n := handlertest.Network(model.NetworkFLAT, "flat6", "", "192.168.12.0/24")
	n.GatewayIP = netip.MustParseAddr("fd00::1")
	l.Put(n, handlertest.Router("r1", "flat6"))
	l.Complete("r1", "gw1", 1)
	l.HasNot("no responders", "table=31")
}

func TestARouterAcceptsFramesOnlyFromItsOwnNetworks(t *testing.T) {
	l := newLab(t)
	l.Put(handlertest.Router("r1"))
	l.Complete("r1", "gw1", 1)
	l.Want("it has none", "", "a1 table=0,priority=100,dl_dst=fa:00:00:00:00:0a,actions=drop")

	n := handlertest.Network(model.NetworkFLAT, "new", "", "192.168.12.0/24")
	n.Strict = true
	l.Put(n, handlertest.Router("r1", "new"))
	l.Has("a new network uses one uplink", `a1 table=0,priority=200,in_port="int-to-flat1",`)
	l.HasNot("a new network uses one uplink", "int-to-a-long-p")
	l.Complete("r1", "gw2", 1)
	l.Has("where no uplink is named, any but the external one",
		`a2 table=0,priority=300,in_port="int-to-external",vlan_tci=0x0000/0x1fff,dl_dst=fa:00:00:00:00:0a,actions=drop`)
}

func TestANetworkDoesNotUseThePatchPortOfAnotherPhysicalNetwork(t *testing.T) {
	l := newLab(t)
	gw := handlertest.Node(model.NodeGateway, "gw1", 1)
	gw.PhysIntfs = []model.PhysicalIntf{{Network: "provider-1"}, {Network: "provider-2"}} // both cut to int-to-provider
	n := handlertest.Network(model.NetworkFLAT, "flat1", "", "192.168.10.0/24")
	n.PhysicalNetwork = "provider-2"
	l.Put(gw, n, handlertest.Router("r1", "flat1"))
	l.Complete("r1", "gw1", 1)
	l.Want("the second name", "network/r1/flat1", "waits for a patch port of its own for physical network provider-2 on node gw1")
}

func TestOneNetworkOfARouterCannotUseTheAddressesOfAnother(t *testing.T) {
	l := newLab(t)
	l.Put(handlertest.Router("r1", "flat1", "net1"))
	l.Complete("r1", "gw1", 1)
	l.Has("from a LAN", "a1 table=0,priority=201,ip,dl_dst=fa:00:00:00:00:0a,nw_src=10.10.0.0/24,actions=drop")
	l.Has("from a tunnel", "b1 table=81,priority=201,ip,dl_dst=fa:00:00:00:00:0a,nw_src=192.168.10.0/24,actions=drop")
}
