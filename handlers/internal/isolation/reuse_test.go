package isolation

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/handlers"
	"kvnet/internal/test/testseed"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile"
	"kvnet/southbound/trace"
)

func (h *handover) exchange(family model.Family) *exchange {
	x := &exchange{fabric: h.fabric, family: family}
	x.tracer = trace.New(x)
	return x
}

func (h *handover) traceAfterBundle(d model.DPID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	b := h.bridges[d]
	b.Rules = []trace.Rule{resolved}
	for _, r := range h.switches[d].Rules() {
		b.Rules = append(b.Rules, trace.Rule{Rule: r})
	}
	for _, g := range h.switches[d].Groups() {
		b.Groups[g.ID] = g
	}
	h.bundles++
	x := h.exchange([]model.Family{model.IPv4, model.IPv6}[h.bundles%2])
	for own, other := range map[string]string{"red": "blue", "blue": "red"} {
		for from, to := range map[string]string{"/client": "/remote", "/remote": "/client", "/vlan1": "/vlan2", "/vlan2": "/vlan1"} {
			direct := x.tcp(own+from, x.port(other+to).IP.String()).toMAC(x.mac(other + to))
			h.forbid(x, direct, other)
			h.forbid(x, direct.broadcast(), other)
			for n := 1; n <= poolSize; n++ {
				h.forbid(x, x.tcp(own+from, "10.0.2.21").toMAC(h.routerMAC(n)), other)
			}
		}
	}
}

func (h *handover) forbid(x *exchange, f frame, tenant string) {
	for _, p := range x.tracer.Trace(f.entry.bridge, f.entry.port, f.Packet) {
		if p.End == trace.Arrived && tenantOf(p.Port.Name) == tenant {
			h.crossings = append(h.crossings, fmt.Sprintf("after bundle %d, %s of %s reaches %s", h.bundles, f.Packet, f.entry.port.Name, p.Port.Name))
		}
	}
}

// traceFromOutside sends to the external addresses that kvnet reports as working.
func (h *handover) traceFromOutside() {
	db := h.DB.Snapshot().View
	x := h.exchange(model.IPv4)
	for own, other := range map[string]string{"red": "blue", "blue": "red"} {
		addresses := []netip.Addr{handlers.SiteOf(db, own).SNATIP}
		if f := db.FloatingIP(own + "2"); handlers.CheckFloatingAddress(db, f) == nil {
			addresses = append(addresses, f.FloatingIP)
		}
		for _, p := range db.RouterStatus(own).Routed {
			addresses = append(addresses, p.Addr().Next())
		}
		for _, a := range addresses {
			if a.Is4() {
				h.forbid(x, x.tcp(external, a.String()), other)
			}
		}
	}
}

func (h *handover) crossed() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.DB.Snapshot().Survey() == nil { // until then, a gateway may have an address for a holder that the backup lacks
		h.traceFromOutside()
	}
	return h.crossings
}

func (h *handover) expectIsolation() {
	h.t.Helper()
	if crossings := h.crossed(); len(crossings) > 0 {
		h.t.Fatalf("%d packets have crossed, the first %s", len(crossings), crossings[0])
	}
}

// expectTraffic checks a routed path and a VLAN of each tenant.
func (h *handover) expectTraffic() {
	h.t.Helper()
	h.mu.Lock()
	defer h.mu.Unlock()
	x := h.exchange(model.IPv4)
	for _, tenant := range tenants {
		x.delivers(x.tcp(tenant+"/client", "10.0.2.21"), tenant+"/server")
		x.delivers(x.tcp(tenant+"/vlan1", "10.0.3.32"), tenant+"/vlan2", lan)
	}
	if len(x.failures) > 0 {
		h.t.Fatal(x.failures)
	}
}

// expectHeld waits a minute, and compares the identifiers that are held down.
func (h *handover) expectHeld(want ...string) {
	h.t.Helper()
	time.Sleep(time.Minute)
	var got []string
	for o := range h.DB.Snapshot().Objects(model.KindHoldDown) {
		if id := o.(*model.HoldDown).Identifier; id != model.HoldDownAbsence {
			got = append(got, id)
		}
	}
	if !slices.Equal(got, want) {
		h.t.Fatalf("held down: %q, want %q", got, want)
	}
}

func withHandover(t *testing.T, run func(*handover)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHandover(t)
		run(h)
		h.expectIsolation()
	})
}

func oneOf[T any](rnd *rand.Rand, values ...T) T { return values[rnd.IntN(len(values))] }

// randomStep changes the objects, the leader or a node.
func (h *handover) randomStep(rnd *rand.Rand) {
	node := h.bridges[oneOf(rnd, slices.Sorted(maps.Keys(h.switches))...)].Node
	switch rnd.IntN(16) {
	case 0:
		h.elect()
	case 1:
		h.disturb(node, time.Duration(rnd.IntN(3))*4*time.Second, 0)
	case 2:
		h.disturb(node, 0, time.Duration(rnd.IntN(40))*time.Second)
	case 3:
		h.refuse(node, oneOf(rnd, nil, new(flow.TableForward), new(flow.TableGwEntry)))
	case 4:
		h.swapNames(oneOf(rnd, "front", "vlan"))
	default:
		h.assign(oneOf(rnd, tenants...), oneOf(rnd, identifierKinds...), 1+rnd.IntN(poolSize))
	}
	time.Sleep(time.Duration(rnd.IntN(3)*rnd.IntN(4000)) * time.Millisecond)
	h.expectIsolation()
}

// rotate moves both tenants to other identifiers of each kind, one of them to those of the other.
func (h *handover) rotate(n int) {
	// Addresses go first, because a gateway's outdated rules lead nowhere once the segments have changed.
	for _, kinds := range [][]string{externalKinds, internalKinds} {
		for _, kind := range kinds {
			h.assign("blue", kind, 1+(n+1)%poolSize)
			h.assign("red", kind, 1+n%poolSize)
		}
		time.Sleep(5 * time.Second)
		h.expectIsolation()
	}
}

func TestReusedIdentifiersJoinNoTenants(t *testing.T) {
	rnd := rand.New(rand.NewPCG(testseed.Get(t), 0))
	rounds := 12
	if testing.Short() {
		rounds = 4
	}
	withHandover(t, func(h *handover) {
		backups := [][]model.Object{h.backUp()}
		for round := range rounds {
			h.disturb([]string{"gw", "w2", "w1"}[round%3], oneOf(rnd, 0, 4*time.Second), time.Duration(20+rnd.IntN(40))*time.Second)
			switch round % 4 {
			case 1:
				h.restore(oneOf(rnd, backups[:len(backups)-1]...))
			case 2:
				h.rotate(round + 1)
				h.rebuild()
			default:
				h.rotate(round + 1)
			}
			for range 15 {
				h.randomStep(rnd)
			}
			backups = append(backups, h.backUp())
			h.rotate(round + 1)
			h.heal()
			h.expectHeld()
			h.expectTraffic()
		}
	})
}

// The node "combined" has neither VMs nor routers.
func TestNobodyWaitsForANodeWithoutTheirRules(t *testing.T) {
	withHandover(t, func(h *handover) {
		h.disturb("combined", 0, time.Hour)
		for n := 1; n <= 2; n++ {
			h.rotate(n)
			h.expectHeld()
			h.expectTraffic()
			h.elect()
		}
	})
}

// If the hold-downs end early, the same steps must join the tenants. Otherwise the traces would prove nothing.
func TestADisconnectedNodeKeepsASegmentReserved(t *testing.T) {
	t.Parallel()
	for _, endEarly := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			h := newHandover(t)
			h.disturb("w2", 0, time.Minute)
			h.assign("red", "vlan", 3)
			h.elect()
			h.assign("blue", "vlan", 1)
			if endEarly {
				h.change(func(db state.Snapshot) {
					for _, key := range db.Keys(model.KindHoldDown) {
						h.Delete(model.KindHoldDown, key)
					}
				})
			}
			time.Sleep(2 * time.Minute)
			if crossings := h.crossed(); len(crossings) > 0 != endEarly {
				t.Errorf("hold-downs end early: %t; crossings: %q", endEarly, crossings)
			}
		})
	}
}

func TestADisconnectedNodeReservesOnlyWhatItMayHave(t *testing.T) {
	withHandover(t, func(h *handover) {
		h.change(func(state.Snapshot) {
			h.addNetwork(model.NetworkVLAN, "before", "7", "10.7.0.0/24", "lan")
			update(h, h.port("red/flat"), func(p *model.Port) { p.NetworkID = "before" })
			h.Bind(h.port("red/flat").Key(), "red/flat", model.BridgeIntegration)
		})
		h.expectHeld()
		h.disturb("w2", 0, time.Hour)
		h.assign("red", "front", 3)
		h.expectHeld("segment 1001")
		h.change(func(state.Snapshot) { h.addNetwork(model.NetworkVLAN, "after", "8", "10.8.0.0/24", "lan") })
		h.elect()
		h.change(func(db state.Snapshot) {
			h.remove(db.Network("before"))
			h.remove(db.Network("after"))
			h.remove(db.NetworkStatus("after"))
		})
		h.assign("blue", "front", 1)
		h.expectHeld("segment 1001", "segment 1002")
		if got := fmt.Sprint(h.leader().HoldDowns()); got != "map[w2:[segment 1001 segment 1002]]" {
			h.t.Errorf("the leader reports %s", got)
		}
		if got := fmt.Sprint(h.leader().Problems(reconcile.Filter{})); !strings.Contains(got, "segmentId 1001 (not confirmed by w2)") {
			h.t.Errorf("blue waits for %s", got)
		}
		h.change(func(db state.Snapshot) { h.remove(db.Node("w2")) })
		h.expectHeld()
	})
}

func TestADisconnectedGatewayKeepsItsAddressesAndPrefixes(t *testing.T) {
	withHandover(t, func(h *handover) {
		h.assign("red", "prefix", 1)
		h.expectHeld()
		h.disturb("gw", 0, time.Hour)
		for _, kind := range []string{"floating IP", "prefix"} {
			h.assign("red", kind, 3)
			h.assign("blue", kind, 1)
		}
		h.assign("blue", "SNAT", 4)
		h.expectIsolation()
		h.expectHeld("address 172.16.0.12", "address 172.16.0.20", "address 172.16.0.22", "address "+in6(ip("172.16.0.20")).String(), "prefix 198.18.1.0/24")
		h.heal()
		h.mu.Lock()
		defer h.mu.Unlock()
		x := h.exchange(model.IPv4)
		x.delivers(x.tcp(external, poolAddress(1)), "blue/remote")
		x.delivers(x.tcp(external, "198.18.1.1"), "blue/appliance")
		if len(x.failures) > 0 {
			h.t.Error(x.failures)
		}
	})
}

func TestADisconnectedGatewayKeepsARoutersIPv6Address(t *testing.T) {
	withHandover(t, func(h *handover) {
		address := in6(ip(poolAddress(3)))
		served := func(tenant string) bool {
			return handlers.SiteOf(h.DB.Snapshot().In(model.IPv6), tenant).SNATIP == address
		}
		h.assign("red", "IPv6 address", 3)
		h.expectHeld()
		h.disturb("gw", 0, time.Hour)
		h.assign("red", "IPv6 address", 1)
		h.assign("blue", "IPv6 address", 3)
		h.elect()
		time.Sleep(time.Minute)
		if served("blue") {
			h.t.Errorf("blue has %s while a gateway responds to it for red", address)
		}
		h.heal()
		if !served("blue") {
			h.t.Errorf("blue still waits for %s", address)
		}
	})
}

func TestANetworkThatIsCreatedAgainUnderItsNameWaits(t *testing.T) {
	withHandover(t, func(h *handover) {
		h.disturb("w2", 0, time.Hour)
		h.swapNames("front")
		h.swapNames("vlan")
		time.Sleep(time.Minute)
		h.heal()
		h.expectTraffic()
	})
}

func TestARefusedRuleHoldsDownOnlyWhatItUses(t *testing.T) {
	withHandover(t, func(h *handover) {
		h.refuse("w1", new(flow.TableForward))
		h.assign("red", "vlan", 3)
		h.assign("blue", "zone", 3)
		h.assign("blue", "floating IP", 3)
		h.expectHeld("VLAN 101")
	})
}

func TestARestoreJoinsNoTenants(t *testing.T) {
	t.Parallel()
	for name, down := range map[string]time.Duration{"a slow node": 0, "a node that is cut off": time.Hour} {
		t.Run(name, func(t *testing.T) {
			withHandover(t, func(h *handover) {
				backup := h.backUp()
				h.rotate(1)
				h.disturb("w2", 4*time.Second, down)
				h.restore(backup)
				time.Sleep(time.Minute)
				h.elect()
				time.Sleep(time.Minute)
				h.expectIsolation()
				h.heal()
				h.expectHeld()
				h.expectTraffic()
			})
		})
	}
}

// expectNoBundle fails if a change of the store alters any rule.
func (h *handover) expectNoBundle(change func()) {
	h.t.Helper()
	h.change(func(state.Snapshot) { h.bundles = 0 })
	change()
	time.Sleep(time.Minute)
	h.change(func(state.Snapshot) {
		if h.bundles > 0 {
			h.t.Errorf("the switches got %d bundles", h.bundles)
		}
	})
}

func TestRunningNetworksWaitForNoNodeAfterARebuild(t *testing.T) {
	withHandover(t, func(h *handover) {
		h.disturb("gw", 0, time.Hour)
		h.expectNoBundle(h.rebuild)
		h.change(func(state.Snapshot) { h.Complete("red", "combined", 1) })
		h.expectHeld(model.HoldDownSurvey)
		if failed := h.leader().Rules(reconcile.Filter{Switch: h.DB.Snapshot().Node("combined").GatewayDPID()}); slices.ContainsFunc(failed,
			func(r reconcile.RuleView) bool { return r.State != reconcile.StateInstalled }) {
			h.t.Error("the router has not failed over")
		}
	})
}

// v0.5.0 leaves hold-downs in the store, and gives their identifiers away.
func TestAnUndoneUpgradeRevivesNoHoldDown(t *testing.T) {
	withHandover(t, func(h *handover) {
		h.disturb("combined", 0, time.Hour)
		h.expectNoBundle(func() {
			h.resign()
			h.Put(&model.HoldDown{Identifier: "VLAN 101", Holder: "gone", PhysicalNetwork: "lan", Strict: true},
				&model.HoldDown{Identifier: "segment 1001", Holder: "gone", Segment: 1001},
				&model.HoldDown{Identifier: "MAC " + h.routerMAC(2).String(), Holder: "gone"})
			h.elect()
		})
		h.expectHeld()
	})
}
