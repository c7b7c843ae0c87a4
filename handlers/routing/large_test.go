package routing_test

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/routing"
	"kvnet/internal/test/testseed"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

func TestALargeRouterTreatsEachPairOfNetworksLikeASmallOne(t *testing.T) {
	random, l := rand.New(rand.NewPCG(testseed.Get(t), 0)), newLab(t)
	var networks []*model.Network
	var ids []string
	for i := range 21 {
		kind := []model.NetworkType{model.NetworkVXLAN, model.NetworkVXLAN, model.NetworkVLAN}[i%3]
		n := handlertest.Network(kind, fmt.Sprintf("n%02d", i), fmt.Sprint(200+i), fmt.Sprintf("10.99.%d.0/24", i))
		n.Name, n.MTU = "flt", int32(1400+random.IntN(11))
		networks, ids = append(networks, n), append(ids, n.ID)
		l.Put(n, handlertest.Port(byte(0x60+i), n.ID, fmt.Sprintf("10.99.%d.9", i), "c1"))
	}
	l.Edit("r1", func(r *model.Router) { r.Internal = ids })
	var gateway trace.Bridge
	for _, r := range l.Set("routing/r1", routing.New()).Rules {
		r.Table = 0
		gateway.Rules = append(gateway.Rules, trace.Rule{Rule: r})
	}
	workers := l.Set("routing/r1/workers", routing.New()).Rules
	checksLength := func(from, to netip.Prefix) bool {
		entry := workers[slices.IndexFunc(workers, func(r flow.Rule) bool { return r.Table == flow.TableForward && r.Match.IPSrc == from })]
		var rank uint32
		for _, a := range entry.Actions {
			rank = uint32(a.(flow.Load).Value)
		}
		return slices.ContainsFunc(workers, func(r flow.Rule) bool {
			wanted := r.Match.Registers.All()[reg.MTURank]
			return r.Match.IPDst == to && r.Goto == flow.TableRouteMember && len(r.Actions) > 0 && rank&wanted.Mask == wanted.Value
		})
	}
	for _, from := range networks {
		for _, to := range networks {
			packet := trace.Packet{EthDst: handlertest.RouterMAC, VLAN: from.VLAN(), Protocol: flow.ProtoUDP, Src: from.GatewayIP, Dst: to.GatewayIP}
			r := gateway.First(trace.Port{}, packet)
			if (r != nil) != (from != to) || r != nil && slices.Contains(r.Actions, flow.Action(flow.PopVLAN{})) != (from.VLAN() != 0) {
				t.Errorf("from %s to %s the gateway has %v", from.ID, to.ID, r)
			}
			if packet.VLAN = 99; gateway.First(trace.Port{}, packet) != nil {
				t.Errorf("from %s to %s the gateway routes another VLAN", from.ID, to.ID)
			}
			if from.Type.IsTunnel() && to.Type.IsTunnel() && checksLength(from.Prefix(), to.Prefix()) != (from.MTU > to.MTU) {
				t.Errorf("from MTU %d to MTU %d the worker's length check is wrong", from.MTU, to.MTU)
			}
		}
	}
}
