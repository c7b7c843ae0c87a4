package routing_test

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/routing"
	"kvnet/handlers/snat"
	"kvnet/model"
)

const (
	vmA = "fa:16:3e:00:00:11" // net1, VXLAN 1000
	vmC = "fa:16:3e:00:00:21" // net2, VXLAN 2000
	vmF = "fa:16:3e:00:00:31" // flat1
	vmV = "fa:16:3e:00:00:41" // vlan1, VLAN 101
	vmW = "fa:16:3e:00:00:42" // vlan2, VLAN 102
)

// newLab is a router with a network of each kind on gw1, whose provider networks are all
// behind int-to-flt.
func newLab(t *testing.T) *handlertest.Lab {
	l := handlertest.NewCloud(t, routing.New(), snat.New())
	gw := handlertest.Node(model.NodeGateway, "gw1", 1)
	gw.PhysIntfs = []model.PhysicalIntf{{Network: "external"}, {Network: "flt"}}
	l.Put(gw, handlertest.Port(0x41, "vlan1", "192.168.11.41", "c1"), handlertest.Port(0x42, "vlan2", "192.168.12.42", "c2"))
	for _, n := range []*model.Network{
		handlertest.Network(model.NetworkFLAT, "flat1", "", "192.168.10.0/24"),
		handlertest.Network(model.NetworkVLAN, "vlan1", "101", "192.168.11.0/24"),
		handlertest.Network(model.NetworkVLAN, "vlan2", "102", "192.168.12.0/24"),
	} {
		n.Name = "flt"
		l.Put(n)
	}
	return l
}

// netR1 leads from one network to another. from is the match of the source's tag, pop what
// takes it off.
func netR1(from, source, to, pop, back string) string {
	return fmt.Sprintf("\na1 table=31,priority=41000,ip,%s,dl_dst=fa:00:00:00:00:0a,nw_src=%s,nw_dst=%s,actions=%sset_field:fa:00:00:00:00:0a->eth_src,%sgoto_table:32",
		from, source, to, pop, back)
}

const (
	untagged = "vlan_tci=0x0000/0x1fff"
	vlan101  = "dl_vlan=101"
	vlan102  = "dl_vlan=102"
	back     = "load:0xffff->NXM_OF_IN_PORT[],"
	toFlt    = back + `output:"int-to-flt"`
	toTun    = back + `output:"int-to-tun"`
)

// netR2 gives a packet for a VM its MAC, and sends it where out says.
func netR2(mac, ip, out string) string {
	return fmt.Sprintf("\na1 table=32,priority=40499,ip,dl_src=fa:00:00:00:00:0a,nw_dst=%s,actions=set_field:%s->eth_dst,%s", ip, mac, out)
}

func netR3(mac, ip, segment, data, port string) string {
	return fmt.Sprintf("\nb1 table=0,priority=29999,ip,in_port=\"tun-to-int\",dl_dst=%s,nw_dst=%s,actions=set_field:%s->tun_id,set_field:%s->tun_dst,output:%q", mac, ip, segment, data, port)
}

// the original has no way from tunnel networks to provider networks, to
// tunnel networks one only with SNAT, and between those of two types a wrong one.
func TestARouterLeadsBetweenAnyTwoKindsOfNetwork(t *testing.T) {
	l := newLab(t)
	nets := map[string]struct{ prefix, tag, pop string }{
		"net1": {"10.10.0.0/24", untagged, ""}, "net2": {"10.20.0.0/24", untagged, ""}, "flat1": {"192.168.10.0/24", untagged, ""},
		"vlan1": {"192.168.11.0/24", vlan101, "pop_vlan,"}, "vlan2": {"192.168.12.0/24", vlan102, "pop_vlan,"},
	}
	for _, c := range []struct{ from, to, mac, want string }{
		{"net1", "flat1", vmF, netR2(vmF, "192.168.10.31", toFlt)},
		{"vlan1", "flat1", vmF, netR2(vmF, "192.168.10.31", toFlt)},
		{"net1", "vlan1", vmV, netR2(vmV, "192.168.11.41", "push_vlan:0x8100,set_field:4197->vlan_vid,"+toFlt)},
		{"vlan1", "vlan2", vmW, netR2(vmW, "192.168.12.42", "push_vlan:0x8100,set_field:4198->vlan_vid,"+toFlt)},
		{"flat1", "net1", vmA, netR2(vmA, "10.10.0.11", toTun) + netR3(vmA, "10.10.0.11", "0x3e8", "10.0.0.1", "vxlan")},
		{"vlan1", "net1", vmA, netR2(vmA, "10.10.0.11", toTun) + netR3(vmA, "10.10.0.11", "0x3e8", "10.0.0.1", "vxlan")},
		{"net1", "net2", vmC, netR2(vmC, "10.20.0.21", toTun) + netR3(vmC, "10.20.0.21", "0x7d0", "10.0.0.2", "vxlan")},
	} {
		l.Edit("r1", func(r *model.Router) { r.Internal, r.EnableSNAT = []string{c.from, c.to}, false })
		from, to := nets[c.from], nets[c.to]
		l.Want(c.from+" to "+c.to, "routing/r1/port/"+c.mac, c.want)
		l.Has(c.from+" to "+c.to, strings.TrimSpace(netR1(from.tag, from.prefix, to.prefix, from.pop, "")))
		l.Has("and back", strings.TrimSpace(netR1(to.tag, to.prefix, from.prefix, to.pop, "")))
	}
	l.Edit("r1", func(r *model.Router) { r.Internal = []string{"net1"} })
	l.HasNot("one network needs no route to another", "priority=41000")
	l.Want("but one into itself", "routing/r1/within",
		strings.Replace(netR1(untagged, "10.10.0.0/24", "10.10.0.0/24", "", back+"load:0x1->NXM_NX_REG0[],"), "41000", "40950", 1))
}

func TestR4ADetachedNetworkIsNotReachedAnyMore(t *testing.T) {
	l := newLab(t)
	l.Edit("r1", func(r *model.Router) { r.Internal, r.EnableSNAT = []string{"flat1", "net1", "net2", "vlan1"}, false })
	l.Has("four", "nw_src=192.168.11.0/24,nw_dst=10.20.0.0/24")
	l.Has("four", "nw_dst=10.20.0.21")
	l.Edit("r1", func(r *model.Router) { r.Internal = []string{"flat1", "vlan1"} })
	l.HasNot("two are detached at once", "nw_dst=10.20.0.")
	l.HasNot("two are detached at once", "nw_dst=10.10.0.")
	l.Delete(model.KindNetwork, "vlan1")
	l.HasNot("the last other one is deleted", "192.168.11.")
}

func TestNetworksThatLookTheSameShareARoute(t *testing.T) {
	l := newLab(t)
	l.Put(handlertest.Network(model.NetworkFLAT, "flat2", "", "10.10.0.0/24"))
	l.Edit("r1", func(r *model.Router) { r.Internal = []string{"flat1", "flat2", "net1"} })
	count := 0
	for _, line := range l.Lines("routing/r1") {
		if strings.Contains(line, "nw_src=10.10.0.0/24,nw_dst=192.168.10.0/24") {
			count++
		}
	}
	if count != 1 {
		t.Errorf("%d routes from two networks with one prefix, want 1", count)
	}
}

// Answers from outside and packets of other networks go to a VM by the same rule, so it has
// one, however many networks its router has.
func TestAVMCostsOneRuleForAllOtherNetworks(t *testing.T) {
	l := newLab(t)
	l.Edit("r1", func(r *model.Router) { r.Internal = []string{"flat1", "net1", "net2", "vlan1", "vlan2"} })
	want := netR2(vmF, "192.168.10.31", toFlt)
	l.Has("SNAT has it", strings.TrimSpace(strings.Replace(want, "40499", "40500", 1)))
	l.Want("SNAT has it", "routing/r1/port/"+vmF, "")
	l.Decide("r1", func(s *model.RouterStatus) { s.PeerMAC = model.MAC{} })
	l.Want("SNAT waits for its peer", "snat/r1/port/"+vmF, "waits for SNAT of router r1 to be ready")
	l.Want("SNAT waits for its peer", "routing/r1/port/"+vmF, want)
}

func TestAGatewayWithoutNamedInterfacesFloods(t *testing.T) {
	l := newLab(t)
	l.Put(handlertest.Node(model.NodeGateway, "gw1", 1))
	l.Edit("r1", func(r *model.Router) { r.EnableSNAT = false })
	l.Want("as in the original", "routing/r1/port/"+vmF, netR2(vmF, "192.168.10.31", "goto_table:80"))
	l.Has("NORMAL sends nothing back", strings.TrimSpace(netR1(untagged, "10.10.0.0/24", "192.168.10.0/24", "", back)))
}

func TestWhatIsMissingIsWaitedFor(t *testing.T) {
	l := newLab(t)
	l.Edit("r1", func(r *model.Router) { r.EnableSNAT = false })
	l.Decide("r1", func(s *model.RouterStatus) { s.Gateway = "" })
	l.Want("a gateway", "routing/r1/port/"+vmF, "waits for router r1 to be ready")
	l.Complete("r1", "gw1", 1)
	l.Put(handlertest.Port(0x11, "net1", "10.10.0.11", ""))
	l.Want("a place", "routing/r1/port/"+vmA, "waits for port "+vmA+" to be bound to a worker")
}
