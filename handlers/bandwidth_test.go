package handlers_test

import (
	"fmt"
	"hash/fnv"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

func drawBandwidth(t *rapid.T) model.Bandwidth {
	rates := []*int32{nil, nil, new(int32(0)), new(int32(1000)), new(int32(2000))}
	return model.Bandwidth{IngressKbps: pick(t, "ingress", rates), EgressKbps: pick(t, "egress", rates)}
}

func kbps(ingress, egress int32) model.Bandwidth {
	return model.Bandwidth{IngressKbps: &ingress, EgressKbps: &egress}
}

// limitsOf lists the bandwidth limits of an owner as "switch table rate", and fails if two rules of any owners share a meter.
func limitsOf(t *testing.T, l *handlertest.Lab, owner flow.Owner) (limits []string) {
	t.Helper()
	users := map[string]flow.Owner{}
	desired.Compute(l.DB.Snapshot().View, func(o flow.Owner, set flow.Set) {
		for _, r := range set.Rules {
			if r.Table <= flow.TableMetered {
				continue
			}
			m := r.Actions[0].(flow.Meter)
			id := fmt.Sprint(r.Switch, " ", m.ID)
			if users[id] != "" {
				t.Errorf("%s and %s share the meter %s", users[id], o, id)
			}
			if users[id] = o; o == owner {
				limits = append(limits, fmt.Sprintf("%x %d %d", uint32(r.Switch), r.Table, m.Kbps))
			}
		}
	}, all.Handlers()...)
	slices.Sort(limits)
	return limits
}

func TestAPortOverridesTheBandwidthOfItsNetworkForEachDirection(t *testing.T) {
	l := handlertest.NewCloud(t, all.Handlers()...)
	p := handlertest.Port(0x31, "flat1", "192.168.10.31", "c1")
	for _, c := range []struct {
		network, port model.Bandwidth
		want          []string
	}{
		{network: kbps(10, 20), want: []string{"c1 251 20", "c1 252 10"}},
		{network: kbps(10, 20), port: model.Bandwidth{EgressKbps: new(int32(30))}, want: []string{"c1 251 30", "c1 252 10"}},
		{network: kbps(10, 20), port: model.Bandwidth{IngressKbps: new(int32(0))}, want: []string{"c1 251 20"}},
		{port: kbps(5, 0), want: []string{"c1 252 5"}},
		{},
	} {
		put(l, l.DB.Snapshot().Network("flat1"), func(n *model.Network) { n.Bandwidth = c.network })
		put(l, p, func(p *model.Port) { p.Bandwidth = c.port })
		if got := limitsOf(t, l, desired.OwnerOf("switching", "port", p.Key())); !slices.Equal(got, c.want) {
			t.Errorf("network %v, port %v: limits %q, want %q", c.network.Rates(), c.port.Rates(), got, c.want)
		}
	}
	l.HasNot("without limits", flow.Resubmit{Table: flow.TableIngressLimit}.String())
	l.HasNot("without limits", flow.Resubmit{Table: flow.TableEgressLimit}.String())
}

// collidingMACs returns MACs that all prefer the same meters.
func collidingMACs(n int) []model.MAC {
	bySlot := map[uint32][]model.MAC{}
	for i := 0; ; i++ {
		mac, h := model.MAC{2, byte(i * 7), byte(i >> 24), byte(i >> 16), byte(i >> 8), byte(i)}, fnv.New32a()
		h.Write([]byte(mac.String()))
		slot := h.Sum32() % (1 << 21)
		if bySlot[slot] = append(bySlot[slot], mac); len(bySlot[slot]) == n {
			return bySlot[slot]
		}
	}
}

func TestATenantCannotChooseAMACThatSharesAnothersMeter(t *testing.T) {
	macs := collidingMACs(3)
	for name, workers := range map[string][]string{"on one worker": {"c1", "c1", "c1"}, "on any worker": {"", "", ""}, "mixed": {"c1", "", "c1"}} {
		t.Run(name, func(t *testing.T) {
			l := handlertest.NewCloud(t, all.Handlers()...)
			alone := map[uint32]bool{}
			for i, mac := range macs {
				p := handlertest.Port(0, "flat1", "", workers[i])
				p.MAC, p.Bandwidth = mac, kbps(10, 20)
				l.Put(p)
				if len(limitsOf(t, l, desired.OwnerOf("switching", "port", p.Key()))) < 2 {
					t.Errorf("port %d has no limits", i)
				}
				alone[handlers.FirstMeterOf(l.DB.Snapshot().View, &model.Port{MAC: mac, DeviceID: "elsewhere"}, "elsewhere")] = true
			}
			if len(alone) != 1 {
				t.Fatal("the MACs do not collide")
			}
			if diff := difference(l.Sets(), handlertest.FromScratch(l.DB.Snapshot().View, all.Handlers()...)); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestALimitedPortRecomputesNoOtherPort(t *testing.T) {
	l := handlertest.NewCloud(t, all.Handlers()...)
	put(l, l.DB.Snapshot().Network("flat1"), func(n *model.Network) { n.Bandwidth = kbps(10, 20) })
	computed := l.Computes(func() { l.Put(handlertest.Port(0x32, "flat1", "192.168.10.32", "c1")) })
	if slices.Contains(computed, "switching/port/fa:16:3e:00:00:31") {
		t.Errorf("computed %q", computed)
	}
}

func TestTheLimitsOfARouterFollowItsGateway(t *testing.T) {
	l := handlertest.NewCloud(t, all.Handlers()...)
	l.Edit("r1", func(r *model.Router) { r.Bandwidth = kbps(10, 20) })
	for gateway, sw := range map[string]string{"gw1": "a1", "gw2": "a2"} {
		l.Complete("r1", gateway, 1)
		if got, want := limitsOf(t, l, "external/router/r1"), []string{sw + " 251 20", sw + " 252 10"}; !slices.Equal(got, want) {
			t.Errorf("on %s: limits %q, want %q", gateway, got, want)
		}
	}
}
