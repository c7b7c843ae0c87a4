package routing_test

import (
	"net/netip"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
)

// route gives r1 routes, from pairs of a destination and a next hop.
func route(l *handlertest.Lab, pairs ...string) {
	l.Edit("r1", func(r *model.Router) {
		r.Routes = nil
		for i := 0; i < len(pairs); i += 2 {
			r.Routes = append(r.Routes, model.Route{Destination: netip.MustParsePrefix(pairs[i]), Nexthop: netip.MustParseAddr(pairs[i+1])})
		}
	})
}

const delivery = "a1 table=32,priority=1016,ip,dl_src=fa:00:00:00:00:0a,nw_dst=10.8.0.0/16,actions="

func TestTheLongestRouteWinsOnTheGatewayAndOnWorkers(t *testing.T) {
	l := tunnelLab(t)
	route(l, "10.8.0.0/16", "10.20.0.21", "10.8.1.0/24", "172.16.0.2", "10.8.2.0/24", "192.168.10.31")
	l.Has("it stays inside", "a1 table=6,priority=1016,"+toRouter+"nw_dst=10.8.0.0/16,actions=load:0x4->NXM_NX_REG4[],goto_table:10")
	l.Has("the gateway delivers", delivery+"set_field:"+vmC+"->eth_dst,"+toTun)
	l.Has("a worker too", "d1 table=67,priority=1016,"+toRouter+"nw_dst=10.8.0.0/16,"+routedTo(vmC))
	l.Has("sources behind the next hop are routed", "nw_src=10.8.0.0/16,nw_dst=10.10.0.0/24,")

	l.Has("an external next hop", "a1 table=6,priority=1024,"+toRouter+"nw_dst=10.8.1.0/24,actions=load:0xac100002->NXM_NX_REG5[],goto_table:10")
	l.Has("needs the gateway", "d1 table=64,priority=1024,"+toRouter+"nw_dst=10.8.1.0/24,"+toGateway)
	l.Has("as one in a FLAT network does", "d1 table=64,priority=1024,"+toRouter+"nw_dst=10.8.2.0/24,"+toGateway)

	route(l)
	l.HasNot("no routes", "10.8.")
}

func TestARouteWithoutItsNextHopDropsAndDoesNotLeaveBySNAT(t *testing.T) {
	for hop, waits := range map[string]string{
		"10.20.0.99": "waits for a port with address 10.20.0.99 in network net2, the next hop to 10.8.0.0/16",
		"10.30.0.1":  "waits for a network of router r1 with next hop 10.30.0.1",
	} {
		l := tunnelLab(t)
		route(l, "10.8.0.0/16", hop)
		l.Has(hop, waits)
		l.Has(hop, "nw_dst=10.8.0.0/16,actions=load:0x4->NXM_NX_REG4[],goto_table:10")
		l.Has(hop, delivery+"goto_table:248")
	}
}

func TestConnectedNetworksWinOverRoutes(t *testing.T) {
	l := tunnelLab(t)
	route(l, "10.10.0.128/25", "10.20.0.21", "0.0.0.0/0", "10.20.0.21")
	l.HasNot("a route within a network", "10.10.0.128/25")
	for _, prefix := range []string{"10.10.0.0/24", "172.16.0.0/24"} {
		l.Has("a default route", "a1 table=6,priority=1024,"+toRouter+"nw_dst="+prefix+",actions=goto_table:10")
	}
	l.Has("an address without a port", "d1 table=67,priority=1024,"+toRouter+"nw_dst=10.10.0.0/24,"+toGateway)
	l.HasNot("the next hop may not pose as another network on its worker", "vlan_tci=0x0000/0x1fff,dl_dst=fa:00:00:00:00:0a,actions=goto_table:64")
}
