package reconcile

import (
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/internal/simtest"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/oftest"
	"kvnet/southbound/reconcile/internal/zones"
)

func marker(zone uint64) flow.Rule {
	return flow.Rule{Table: flow.TableGwEmptyZones, Match: flow.Match{Metadata: flow.Masked64{Value: zone, Mask: ^uint64(0)}}}
}

const networkZone = model.ZoneNetworks + 1

// zoneWorld has the gateways gw1 and gw2 on the switches 1 and 2, and a worker on switch 3.
type zoneWorld struct {
	*world
	switches map[model.DPID]*oftest.Switch
	seen     map[model.DPID]int // flushes that were checked
}

func runZoneWorld(t *testing.T, test func(*zoneWorld)) {
	simtest.Run(t, func(t *testing.T) {
		w := &zoneWorld{newWorld(t, nil), map[model.DPID]*oftest.Switch{}, map[model.DPID]int{}}
		for d, kind := range map[model.DPID]model.NodeType{1: model.NodeGateway, 2: model.NodeGateway, 3: model.NodeWorker} {
			name := fmt.Sprint("gw", uint64(d))
			w.store(state.Event{Kind: model.KindNode, Key: name, Object: &model.Node{Hostname: name, Type: kind, IntegrationBridge: model.DeviceID(d.String())}})
			w.want(name, rule(t, d, drop1))
			w.switches[d] = oftest.New(d)
			w.switches[d].Connect(t, w.addr)
		}
		w.settled()
		test(w)
	})
}

func (w *zoneWorld) store(events ...state.Event) {
	w.t.Helper()
	if err := w.db.Apply(w.db.Snapshot().Revision()+1, events); err != nil {
		w.t.Fatal(err)
	}
}

// hold stores a status and, in the same revision, has a switch use a zone for it. Switch 0 stands for none.
func (w *zoneWorld) hold(status state.Event, d model.DPID, zone uint16, life int64) {
	w.t.Helper()
	var set flow.Set
	if d != 0 {
		set.Rules = []flow.Rule{{Switch: d, Table: 31, Priority: uint16(life), Match: flow.Match{EthType: flow.EthTypeIPv4}, Actions: []flow.Action{flow.CT{Commit: true, Zone: zone}}}}
	}
	w.holdRules(set, status)
}

func (w *zoneWorld) holdRules(set flow.Set, events ...state.Event) {
	w.t.Helper()
	w.wishes.mu.Lock()
	w.wishes.sets["w/holder"] = set
	w.wishes.mu.Unlock()
	rev := w.db.Snapshot().Revision() + 1
	w.store(append(events, state.Event{Kind: model.KindNetwork, Key: "holder", Object: &model.Network{ID: "holder", Created: rev, Modified: rev}})...)
	time.Sleep(zones.FlushDelay / 10)
}

// route puts a router with SNAT in zone 1 on a gateway.
func (w *zoneWorld) route(life int64, d model.DPID) {
	w.t.Helper()
	status := &model.RouterStatus{Name: "r", Life: life, Zone: 1}
	if d != 0 {
		status.Gateway = fmt.Sprint("gw", uint64(d))
	}
	w.hold(state.Event{Kind: model.KindRouterStatus, Key: "r", Object: status}, d, 1, life)
}

func (w *zoneWorld) attach(life int64) {
	w.t.Helper()
	w.hold(state.Event{Kind: model.KindNetworkStatus, Key: "n", Object: &model.NetworkStatus{ID: "n", Life: life, Zone: networkZone}}, 3, networkZone, life)
}

// expect checks what a switch has flushed since the last check.
func (w *zoneWorld) expect(when string, d model.DPID, want ...uint16) {
	w.t.Helper()
	all := w.switches[d].Flushed()
	if got := slices.Sorted(slices.Values(all[w.seen[d]:])); !slices.Equal(got, want) {
		w.t.Errorf("%s: switch %s has flushed %d, want %d", when, d, got, want)
	}
	w.seen[d] = len(all)
}

// rest lets all sweeps end.
func (w *zoneWorld) rest() { time.Sleep(time.Minute) }

// start creates the router on gw1.
func (w *zoneWorld) start() {
	w.t.Helper()
	w.route(1, 1)
	w.rest()
	w.expect("a new router", 1, model.RouterZones(1)...)
	w.expect("a new router", 2, model.RouterZones(1)...)
}

func (w *zoneWorld) reconnect(d model.DPID) {
	w.switches[d].Connect(w.t, w.addr)
	w.rest()
}

func TestATakeoverFlushesNothing(t *testing.T) {
	for name, move := range map[string]func(w *zoneWorld, to model.DPID){
		"same leader":      func(w *zoneWorld, to model.DPID) { w.route(1, to) },
		"new leader":       func(w *zoneWorld, to model.DPID) { w.takeOver(); w.rest(); w.route(1, to) },
		"both at one time": func(w *zoneWorld, to model.DPID) { w.end(); w.route(1, to); w.takeOver() },
	} {
		t.Run(name, func(t *testing.T) {
			runZoneWorld(t, func(w *zoneWorld) {
				w.start()
				for _, to := range []model.DPID{2, 1, 2} {
					move(w, to)
					w.settled()
					w.expect("while its cached flows may remain", 3-to)
					w.rest()
					w.expect("the router comes", to)
					w.expect("the router leaves", 3-to, 1)
				}
				w.expect("a worker", 3)
			})
		})
	}
}

func TestARouterThatReturnsBeforeTheSweepFindsItsZoneFlushed(t *testing.T) {
	for name, newLeader := range map[string]bool{"same leader": false, "new leader": true} {
		t.Run(name, func(t *testing.T) {
			runZoneWorld(t, func(w *zoneWorld) {
				w.start()
				w.route(1, 2)
				holds(w.t, w.switches[1], drop1, marker(16385).String(), marker(32769).String())
				if newLeader {
					w.end()
				}
				w.route(1, 1)
				if newLeader {
					w.takeOver()
				}
				w.settled()
				w.expect("with its rules", 1, 1)
				w.rest()
				w.expect("later", 1)
			})
		})
	}
}

func TestZonesOfARouterThatStaysAreNotFlushed(t *testing.T) {
	runZoneWorld(t, func(w *zoneWorld) {
		w.start()
		w.takeOver()
		w.rest()
		w.expect("a new leader", 1)
		w.end()
		w.hold(state.Event{Kind: model.KindRouterStatus, Key: "r", Object: &model.RouterStatus{Name: "r", Life: 1, Zone: 1, Gateway: "gw1"}}, 1, 1, 2)
		w.takeOver()
		w.rest()
		w.expect("a new leader wants other rules", 1)
		w.route(1, 0)
		w.rest()
		w.route(1, 1)
		w.rest()
		w.expect("it had no gateway for a while", 1)
		w.switches[1].RemoveFlows(func(flow.Rule) bool { return true })
		w.rest()
		w.expect("somebody deletes the rules", 1)
	})
}

func TestAGatewayThatReturnsIsFlushed(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(*zoneWorld)
		want      []uint16
	}{
		"with its rules":  {func(*zoneWorld) {}, []uint16{1}},
		"to a new leader": {func(w *zoneWorld) { w.takeOver() }, []uint16{1}},
		"restarted":       {func(w *zoneWorld) { w.switches[1].RemoveFlows(func(flow.Rule) bool { return true }) }, model.RouterZones(1)},
	} {
		t.Run(name, func(t *testing.T) {
			runZoneWorld(t, func(w *zoneWorld) {
				w.start()
				w.switches[1].Disconnect()
				w.route(1, 2)
				c.meanwhile(w)
				w.reconnect(1)
				w.expect("it is back", 1, c.want...)
				w.route(1, 1)
				w.rest()
				w.expect("the router is back", 1)
			})
		})
	}
}

// combine gives the worker on switch 3 the gateway role, or takes it away.
func (w *zoneWorld) combine(on bool) *model.Node {
	n := &model.Node{Hostname: "gw3", Type: model.NodeWorker, EnableGateway: on, IntegrationBridge: model.DeviceID(model.DPID(3).String())}
	w.store(state.Event{Kind: model.KindNode, Key: n.Hostname, Object: n})
	return n
}

func TestTheGatewayRoleFlushesNoZoneOfTheWorkerRole(t *testing.T) {
	runZoneWorld(t, func(w *zoneWorld) {
		w.start()
		n := w.combine(true)
		bridge, snat := n.GatewayDPID(), n.GatewayZone(1)
		all := model.RouterZones(snat)
		if slices.ContainsFunc(all, func(id uint16) bool { return slices.Contains(model.RouterZones(1), id) }) {
			w.t.Fatalf("the roles share some of the zones %d", all)
		}
		come := func() {
			w.hold(state.Event{Kind: model.KindRouterStatus, Key: "r", Object: &model.RouterStatus{Name: "r", Life: 1, Zone: 1, Gateway: "gw3"}}, bridge, snat, 1)
			w.rest()
		}
		w.want("br-gw", rule(w.t, bridge, drop1))
		w.switches[bridge] = oftest.New(bridge)
		w.reconnect(bridge)
		w.expect("the role is added", bridge, all...)
		come()
		w.takeOver()
		w.rest()
		w.expect("the router comes", bridge)
		w.route(1, 1)
		w.rest()
		w.expect("the router leaves", bridge, snat)
		w.expect("so far", 3)

		come()
		w.switches[bridge].Disconnect()
		w.combine(false)
		w.route(1, 1)
		w.rest()
		w.expect("br-gw goes with the role", 3, snat)

		w.combine(true)
		w.reconnect(bridge)
		come()
		w.switches[bridge].Disconnect()
		w.combine(false)
		time.Sleep(zones.FlushDelay / 10)
		w.combine(true)
		w.rest()
		w.expect("the role returns at once", 3)

		w.reconnect(bridge)
		w.seen[bridge] = len(w.switches[bridge].Flushed())
		w.hold(state.Event{Kind: model.KindRouterStatus, Key: "r"}, 0, 0, 0)
		w.rest()
		w.expect("the router is deleted", bridge, snat)
		w.expect("the router is deleted", 3, 1, 16385, 32769)
	})
}

func TestAFreedZoneIsFlushedBeforeItsNextHolderUsesIt(t *testing.T) {
	runZoneWorld(t, func(w *zoneWorld) {
		w.start()
		var tracking []flow.Action
		for _, id := range model.RouterZones(1) {
			tracking = append(tracking, flow.CT{Commit: true, Zone: id})
		}
		w.want("member", flow.Rule{Switch: 3, Table: 40, Match: flow.Match{EthType: flow.EthTypeIPv4}, Actions: tracking})
		w.settled()
		w.want("member")
		w.route(2, 1)
		w.expect("another router gets the zone at once", 1, 1)
		w.rest()
		w.expect("the former router's rules are gone", 1, 1)
		w.expect("its members' worker", 3, 1, 16385, 32769)

		w.hold(state.Event{Kind: model.KindRouterStatus, Key: "r"}, 0, 0, 0)
		w.rest()
		w.expect("the router is deleted", 1, 1)
		w.expect("the router is deleted", 2)
		w.expect("the router is deleted", 3, 1, 16385, 32769)
		holds(w.t, w.switches[1], drop1)
		holds(w.t, w.switches[2], drop1)

		w.attach(1)
		w.rest()
		w.expect("a new network", 3)
		w.attach(2)
		w.expect("another network gets the zone at once", 3, networkZone)
		w.rest()
		w.expect("the former network's rules are gone", 3, networkZone)

		w.end()
		w.hold(state.Event{Kind: model.KindNetworkStatus, Key: "n"}, 0, 0, 0)
		w.takeOver()
		w.rest()
		w.expect("the network is deleted between two leaders", 3, networkZone)
	})
}

// translate has gw1 translate to an address in the router's SNAT zone, and to another one in its load balancers' zone.
func (w *zoneWorld) translate(snat, balanced string) {
	w.t.Helper()
	var set flow.Set
	for zone, text := range map[uint16]string{1: snat, 1 + model.ZoneBalancers: balanced} {
		ip := netip.MustParseAddr(text)
		set.Rules = append(set.Rules, flow.Rule{Switch: 1, Table: 31, Priority: zone, Match: flow.Match{EthType: flow.EthTypeIPv4},
			Actions: []flow.Action{flow.CT{Commit: true, Zone: zone, NAT: flow.NAT{Kind: flow.NATSource, IPMin: ip, IPMax: ip}}}})
	}
	w.holdRules(set)
}

func TestAChangedSNATAddressFlushesItsZone(t *testing.T) {
	for name, newLeader := range map[string]bool{"same leader": false, "new leader": true} {
		t.Run(name, func(t *testing.T) {
			runZoneWorld(t, func(w *zoneWorld) {
				w.start()
				change := func(snat, balanced string) {
					if newLeader {
						w.end()
						defer w.takeOver()
					}
					w.translate(snat, balanced)
				}
				w.translate("192.0.2.1", "192.0.2.100")
				w.rest()
				change("192.0.2.1", "192.0.2.101")
				w.rest()
				w.expect("the same address", 1)
				change("192.0.2.2", "192.0.2.101")
				w.settled()
				w.expect("while its cached flows may remain", 1)
				w.rest()
				w.expect("another address", 1, 1)
				w.reconnect(1)
				w.expect("later", 1)
			})
		})
	}
}

func TestALeaderFlushesTheZoneWhoseAddressItsPredecessorChanged(t *testing.T) {
	runZoneWorld(t, func(w *zoneWorld) {
		w.start()
		w.translate("192.0.2.1", "192.0.2.100")
		w.rest()
		w.translate("192.0.2.2", "192.0.2.100")
		w.settled()
		w.expect("before the leader ends", 1)
		w.end()
		w.takeOver()
		w.rest()
		w.expect("under the next leader", 1, 1)
		w.end()
		w.takeOver()
		w.rest()
		w.expect("under a third", 1)
	})
}

func TestADeletedNetworkIsFlushedOnlyWhereItMayHaveBeen(t *testing.T) {
	for name, newLeader := range map[string]bool{"same leader": false, "new leader": true} {
		t.Run(name, func(t *testing.T) {
			runZoneWorld(t, func(w *zoneWorld) {
				other := &model.Node{Hostname: "w4", Type: model.NodeWorker, IntegrationBridge: model.DeviceID(model.DPID(4).String())}
				w.store(state.Event{Kind: model.KindNode, Key: other.Hostname, Object: other})
				w.switches[4] = oftest.New(4)
				w.reconnect(4)
				w.attach(1)
				w.holdRules(flow.Set{})
				var unknown []uint16
				if newLeader {
					w.takeOver()
					unknown = []uint16{networkZone}
				}
				w.rest()
				w.hold(state.Event{Kind: model.KindNetworkStatus, Key: "n"}, 0, 0, 0)
				w.rest()
				w.expect("its VM has left", 3, networkZone)
				w.expect("it never had a VM", 4, unknown...)
			})
		})
	}
}

func TestAFormerFollowerFlushesNothingThatItsLeaderHas(t *testing.T) {
	runZoneWorld(t, func(w *zoneWorld) {
		follower := New(w.cfg)
		lead := make(chan struct{})
		var running sync.WaitGroup
		running.Go(func() { _ = follower.RunFrom(w.t.Context(), lead) })
		w.t.Cleanup(running.Wait)
		w.rest()
		w.start()
		w.route(2, 1) // another router gets the zone
		w.rest()
		w.seen[1] = len(w.switches[1].Flushed())

		w.end()
		w.mu.Lock()
		w.engine = follower
		w.mu.Unlock()
		close(lead)
		w.server.SetRole(openflow.Role{Master: true, Generation: w.gen + 1})
		w.settled()
		w.rest()
		w.expect("the new router has connections by now", 1)
	})
}

func TestADeletedNetworkIsFlushedOnEveryWorkerOfALargeFleet(t *testing.T) {
	runZoneWorld(t, func(w *zoneWorld) {
		var set flow.Set
		for d := model.DPID(10); d < 310; d++ {
			node := &model.Node{Hostname: d.String(), Type: model.NodeWorker, IntegrationBridge: model.DeviceID(d.String())}
			w.store(state.Event{Kind: model.KindNode, Key: node.Hostname, Object: node})
			w.switches[d] = oftest.New(d)
			w.switches[d].Connect(w.t, w.addr)
			set.Rules = append(set.Rules, rule(w.t, d, fmt.Sprintf("table=31,priority=1,ip,actions=ct(commit,zone=%d)", networkZone)))
		}
		w.holdRules(set, state.Event{Kind: model.KindNetworkStatus, Key: "n", Object: &model.NetworkStatus{ID: "n", Life: 1, Zone: networkZone}})
		w.settled()
		w.holdRules(flow.Set{}, state.Event{Kind: model.KindNetworkStatus, Key: "n"})
		w.rest()
		for _, r := range set.Rules {
			w.expect("its network is deleted", r.Switch, networkZone)
		}
	})
}

func TestARebuiltStoreUsesAZoneOnlyAfterItsFormerRulesAndEntriesAreGone(t *testing.T) {
	runZoneWorld(t, func(w *zoneWorld) {
		w.attach(1)
		w.rest()
		worker := w.switches[3]
		worker.Disconnect()
		w.end()
		w.holdRules(flow.Set{}, state.Event{Kind: model.KindNetworkStatus, Key: "n"})
		w.takeOver()
		w.rest()
		w.attach(2)

		worker.Connect(w.t, w.addr)
		time.Sleep(zones.FlushDelay / 2)
		if rules := worker.Rules(); len(rules) != 1 {
			w.t.Errorf("while cached flows may remain, the switch has %v", rules)
		}
		w.expect("while cached flows may remain", 3)
		w.settled()
		w.expect("before the new rule", 3, networkZone)
	})
}
