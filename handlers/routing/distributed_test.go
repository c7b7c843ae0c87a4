package routing_test

import (
	"net/netip"
	"strings"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
)

const (
	toRouter  = "ip,dl_dst=fa:00:00:00:00:0a,"
	toGateway = "actions=load:0x1->NXM_NX_REG1[],resubmit(,60)"
)

// tunnelLab is a router with the tunnel networks net1, on w1 and w2, and net2, on w2.
func tunnelLab(t *testing.T) *handlertest.Lab {
	l := newLab(t)
	l.Edit("r1", func(r *model.Router) { r.Internal = []string{"flat1", "net1", "net2"} })
	return l
}

func routedTo(mac string) string {
	return "actions=set_field:fa:00:00:00:00:0a->eth_src,set_field:" + mac + "->eth_dst,dec_ttl,"
}

func TestTheSendersWorkerRoutesToAPort(t *testing.T) {
	l := tunnelLab(t)
	route := " table=67,priority=1033," + toRouter + "nw_dst=10.20.0.21," + routedTo(vmC)
	l.Want("through a tunnel, or on its own worker", "routing/r1/workers/"+vmC, `
		d1`+route+`set_field:0x7d0->tun_id,set_field:10.0.0.2->tun_dst,output:"vxlan"
		d2`+route+`load:0x400007d0->NXM_NX_REG4[],load:0x1->NXM_NX_REG3[],load:0xffff->NXM_OF_IN_PORT[],resubmit(,79)`)
	l.Want("not to a FLAT network", "routing/r1/workers/"+vmF, "")

	before := strings.Join(l.Lines("routing/r1/workers"), "\n")
	l.Decide("r1", func(s *model.RouterStatus) { s.Gateway = "" })
	l.Want("without a gateway", "routing/r1/workers", before)
	l.Edit("r1", func(r *model.Router) { r.Internal = []string{"flat1", "net1"} })
	l.Want("with one tunnel network", "routing/r1/workers", "")
}

func TestAWorkerRoutesOnlyFromTheRoutersNetworksWithTheirAddresses(t *testing.T) {
	l := tunnelLab(t)
	l.Put(handlertest.Network(model.NetworkVXLAN, "other", "3000", "10.10.0.0/24"), handlertest.Port(0x51, "other", "10.10.0.51", "c1"))
	var entries []string
	for _, line := range l.Lines("routing/r1/workers") {
		if strings.HasSuffix(line, "goto_table:64") {
			entries = append(entries, line)
		}
	}
	entry := func(sw, segment, source string) string {
		return sw + " table=60,priority=300,ip,reg1=0/0x1,reg4=" + segment + ",vlan_tci=0x0000/0x1fff,dl_dst=fa:00:00:00:00:0a,nw_src=" + source + ",actions=goto_table:64"
	}
	want := []string{entry("d1", "0x400003e8", "10.10.0.0/24"), entry("d2", "0x400003e8", "10.10.0.0/24"), entry("d2", "0x400007d0", "10.20.0.0/24")}
	if got, want := strings.Join(entries, "\n"), strings.Join(want, "\n"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	l.HasNot("another tenant's port", "10.10.0.51")
}

func TestAWorkerLeavesToTheGatewayWhatNeedsMore(t *testing.T) {
	l := tunnelLab(t)
	l.Has("an expiring TTL", "d1 table=64,priority=1036,ip,nw_ttl=1,"+toGateway)
	l.HasNot("equal MTUs", "check_pkt_larger")

	for id, mtu := range map[string]int32{"net1": 1450, "net2": 1400} {
		n := *l.DB.Snapshot().Network(id)
		n.MTU = mtu
		l.Put(&n)
	}
	l.Has("the sender's MTU is the larger", "nw_src=10.10.0.0/24,actions=load:0x1->NXM_NX_REG7[],goto_table:64")
	const fromNet1 = "ip,reg7=0x1/0xffff,dl_dst=fa:00:00:00:00:0a,nw_dst=10.20.0.0/24,"
	l.Has("towards a smaller MTU", "d1 table=64,priority=1033,"+fromNet1+"actions=check_pkt_larger(1414)")
	l.Has("fragments", "d1 table=64,priority=1034,"+fromNet1+"nw_frag=yes,"+toGateway)
	l.HasNot("towards a larger MTU", "check_pkt_larger(1464)")

	l.Put(&model.LoadBalancer{Name: "lb", NetworkID: "net2", VIP: netip.MustParseAddr("10.20.0.21")})
	l.Want("a VIP that a port has too", "routing/r1/workers/"+vmC, "")
}

func TestWorkersRouteNoAddressThatAPortOfAnotherNetworkMayHave(t *testing.T) {
	l := tunnelLab(t)
	l.Put(handlertest.Port(0x11, "net1", "10.20.0.21", "c1"))
	l.Want("an address outside of the port's network", "routing/r1/workers/"+vmA, "")
	l.Has("its own network has it", "nw_dst=10.20.0.21,"+routedTo(vmC))
	l.Put(handlertest.Network(model.NetworkVXLAN, "net1", "1000", "10.0.0.0/8"))
	l.Want("overlapping networks", "routing/r1/workers/", "")
}
