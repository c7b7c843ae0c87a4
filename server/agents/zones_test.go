package agents

import (
	"reflect"
	"slices"
	"testing"

	"kvnet/agentapi"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/server/agents/tracker"
)

func TestANodeGetsItsZonesInAdvanceAndIsWokenForNoOthers(t *testing.T) {
	db, revision := state.New(), int64(0)
	sub, _ := db.Subscribe()
	defer sub.Close()
	nodes := tracker.New(nodeSettingsOf)
	type tracked struct {
		value    nodeSettings
		replaced <-chan struct{}
	}
	step := func(what string, want map[string][]uint16, objects ...model.Object) {
		t.Helper()
		before := map[string]tracked{}
		for _, name := range []string{"w1", "w2", "gw1", "gw2"} {
			value, replaced := nodes.Get(name)
			before[name] = tracked{value, replaced}
		}
		var events []state.Event
		var newNodes []string
		for _, o := range objects {
			if o.Kind() == model.KindNode && db.Snapshot().Node(o.Key()) == nil {
				newNodes = append(newNodes, o.Key())
			}
			events = append(events, state.Event{Kind: o.Kind(), Key: o.Key(), Object: o})
		}
		revision++
		if err := db.Apply(revision, events); err != nil {
			t.Fatal(err)
		}
		snap, changes := sub.Take()
		nodes.Update(snap.View, changes, newNodes...)
		for name, old := range before {
			zones, changed := want[name]
			if !changed {
				zones = old.value.zones
			}
			woken := false
			select {
			case <-old.replaced:
				woken = true
			default:
			}
			if got, _ := nodes.Get(name); !slices.Equal(got.zones, zones) || woken != changed {
				t.Errorf("%s: %s has the zones %d, want %d; woken: %t", what, name, got.zones, zones, woken)
			}
		}
	}
	device := func(d model.DPID) model.DeviceID { return model.DeviceID(d.String()) }
	node := func(name string, role model.NodeType, d model.DPID) *model.Node {
		return &model.Node{Hostname: name, Type: role, IntegrationBridge: device(d)}
	}
	const zone = model.ZoneNetworks
	mac := model.MAC{2}
	step("nodes", map[string][]uint16{"w1": nil, "w2": nil, "gw1": nil, "gw2": nil},
		node("w1", model.NodeWorker, 1), node("w2", model.NodeWorker, 2), node("gw1", model.NodeGateway, 3), node("gw2", model.NodeGateway, 4))
	step("a network without ports", nil, &model.Network{ID: "n", Type: model.NetworkVXLAN, SegmentID: "1"}, &model.NetworkStatus{ID: "n", Zone: zone})
	step("a port", map[string][]uint16{"w1": {zone}}, &model.Port{MAC: mac, NetworkID: "n", DeviceID: device(1)})

	ofRouter, ofWorker := model.RouterZones(1), []uint16{1, model.ZoneBalancers + 1, model.ZoneHairpin + 1, zone}
	step("a router", map[string][]uint16{"w1": ofWorker, "gw1": ofRouter, "gw2": ofRouter},
		&model.Router{Name: "r", Internal: []string{"n"}}, &model.RouterStatus{Name: "r", Gateway: "gw1", Zone: 1})
	step("a failover", nil, &model.RouterStatus{Name: "r", Gateway: "gw2", Zone: 1})
	step("a migration begins", map[string][]uint16{"w2": ofWorker},
		&model.PortStatus{MAC: mac, NetworkID: "n", DeviceID: device(1), Targets: []model.Plug{{DeviceID: device(2), Interface: "tap"}}})
	step("it ends", map[string][]uint16{"w1": nil},
		&model.Port{MAC: mac, NetworkID: "n", DeviceID: device(2)}, &model.PortStatus{MAC: mac, NetworkID: "n", DeviceID: device(2)})
	step("a port that may be on any worker", map[string][]uint16{"w1": {zone + 1}, "w2": append(ofWorker, zone+1)},
		&model.Network{ID: "flat", Type: model.NetworkFLAT}, &model.NetworkStatus{ID: "flat", Zone: zone + 1},
		&model.Port{MAC: model.MAC{4}, NetworkID: "flat"})

	combined := node("w2", model.NodeWorker, 2)
	combined.EnableGateway = true
	both := slices.Concat(model.RouterZones(8192), ofWorker, []uint16{zone + 1})
	slices.Sort(both)
	step("a worker becomes a gateway too", map[string][]uint16{"w2": both}, combined)

	// These gateways have no uplink to the node egress, which must not cost a router its limits.
	withEgress := slices.Sorted(slices.Values(slices.Concat(ofRouter, model.RouterZones(2))))
	step("a router on the node egress", map[string][]uint16{"gw1": withEgress},
		&model.Network{ID: "out", Type: model.NetworkFLAT, PhysicalNetwork: model.NodeEgress},
		&model.Router{Name: "e", External: &model.External{NetworkID: "out"}}, &model.RouterStatus{Name: "e", Gateway: "gw1", Zone: 2})
	step("its failover", map[string][]uint16{"gw1": ofRouter, "gw2": withEgress}, &model.RouterStatus{Name: "e", Gateway: "gw2", Zone: 2})
	onCombined := slices.Sorted(slices.Values(slices.Concat(both, model.RouterZones(8191))))
	step("its failover to a worker", map[string][]uint16{"gw2": ofRouter, "w2": onCombined},
		&model.RouterStatus{Name: "e", Gateway: "w2", Zone: 2, CombinedZone: 8191})
	step("it moves to a LAN", map[string][]uint16{"gw1": withEgress, "gw2": withEgress},
		&model.Router{Name: "e", External: &model.External{NetworkID: "flat"}})
}

func TestZonesBelongToTheNamespaceOfTheirNetworkOrRouter(t *testing.T) {
	in := func(namespace string) model.Written { return model.Written{Origin: model.Origin{Namespace: namespace}} }
	worker := &model.Node{Hostname: "w1", Type: model.NodeWorker, IntegrationBridge: model.DeviceID(model.DPID(1).String())}
	gateway := &model.Node{Hostname: "gw1", Type: model.NodeGateway}
	db := state.New()
	if err := db.Replace(1, []model.Object{
		worker, gateway,
		&model.Network{Written: in("red"), ID: "n", Type: model.NetworkVXLAN, SegmentID: "1"}, &model.NetworkStatus{ID: "n", Zone: model.ZoneNetworks},
		&model.Port{MAC: model.MAC{2}, NetworkID: "n", DeviceID: worker.IntegrationBridge},
		&model.Router{Written: in("red"), Name: "r", Internal: []string{"n"}, Peerings: []model.Peering{{Router: "b"}, {Router: "g"}}},
		&model.RouterStatus{Name: "r", Zone: 1},
		&model.Router{Written: in("blue"), Name: "b", Peerings: []model.Peering{{Router: "r"}}}, &model.RouterStatus{Name: "b", Zone: 2},
		&model.Network{ID: "out", Type: model.NetworkFLAT, PhysicalNetwork: model.NodeEgress},
		&model.Router{Written: in("green"), Name: "g", External: &model.External{NetworkID: "out"}}, &model.RouterStatus{Name: "g", Gateway: "gw1", Zone: 4},
		&model.Router{Name: "rest"}, &model.RouterStatus{Name: "rest", Zone: 3},
	}); err != nil {
		t.Fatal(err)
	}
	for n, want := range map[*model.Node]map[string]agentapi.Namespace{
		// The worker chooses the members of its peer's load balancers. Green has not consented.
		worker:  {"red": {Zones: append(model.RouterZones(1), model.ZoneNetworks)}, "blue": {Zones: model.RouterZones(2)}},
		gateway: {"red": {Zones: model.RouterZones(1)}, "blue": {Zones: model.RouterZones(2)}, "green": {Zones: model.RouterZones(4)}},
	} {
		if got := conntrackUsersOn(db.Snapshot().View, n).namespaces; !reflect.DeepEqual(got, want) {
			t.Errorf("%s has %v, want %v", n.Hostname, got, want)
		}
	}
}

func zonesOfRouters(numbers ...uint16) (zones []uint16) {
	for _, number := range numbers {
		zones = append(zones, model.RouterZones(number)...)
	}
	slices.Sort(zones)
	return zones
}

func TestAGatewayGetsTheZonesOfItsRoutersAndOfThoseThatMayFailOverToIt(t *testing.T) {
	const onLAN, withoutExternal, onEgress, here, deletedHere, replacedHere = 1, 2, 3, 4, 5, 6
	toLAN := &model.External{NetworkID: "lan"}
	toEgress := &model.External{NetworkID: "out"}
	replaced := model.Meta{Created: 1}
	db := state.New()
	must(t, db.Replace(1, []model.Object{
		&model.Network{ID: "lan", Type: model.NetworkFLAT}, &model.Network{ID: "out", Type: model.NetworkFLAT, PhysicalNetwork: model.NodeEgress},
		&model.Router{Name: "lan", External: toLAN}, &model.RouterStatus{Name: "lan", Gateway: "gw2", Zone: onLAN},
		&model.Router{Name: "private"}, &model.RouterStatus{Name: "private", Gateway: "gw2", Zone: withoutExternal},
		&model.Router{Name: "egress", External: toEgress}, &model.RouterStatus{Name: "egress", Gateway: "gw2", Zone: onEgress},
		&model.Router{Name: "here", External: toLAN}, &model.RouterStatus{Name: "here", Gateway: "gw1", Zone: here},
		&model.RouterStatus{Name: "deleted-here", Gateway: "gw1", Zone: deletedHere},
		&model.Router{Meta: replaced, Name: "replaced-here", External: toEgress}, &model.RouterStatus{Name: "replaced-here", Gateway: "gw1", Zone: replacedHere},
		&model.RouterStatus{Name: "deleted", Gateway: "gw2", Zone: 7},
		&model.Router{Meta: replaced, Name: "replaced", External: toLAN}, &model.RouterStatus{Name: "replaced", Gateway: "gw2", Zone: 8},
	}))
	for _, c := range []struct {
		gatewayBridge string
		uplinks       []string
		inAdvance     []uint16
	}{
		{model.NodeEgress, []string{model.NodeEgress}, nil},
		{"", []string{model.NodeEgress}, nil},
		{model.NodeEgress, []string{model.NodeEgress, "lan"}, []uint16{onLAN}},
		{"lan", []string{model.NodeEgress}, []uint16{onLAN}},
		{"lan", []string{"lan"}, []uint16{onLAN, withoutExternal}},
		{"", nil, []uint16{onLAN, withoutExternal}},
	} {
		gateway := &model.Node{Hostname: "gw1", Type: model.NodeGateway, GatewayBridgeName: &c.gatewayBridge}
		for _, network := range c.uplinks {
			gateway.PhysIntfs = append(gateway.PhysIntfs, model.PhysicalIntf{Network: network})
		}
		want := zonesOfRouters(append(c.inAdvance, here, deletedHere, replacedHere)...)
		if got := conntrackUsersOn(db.Snapshot().View, gateway).zones; !slices.Equal(got, want) {
			t.Errorf("with the gateway bridge %q and the uplinks %q it has the zones %d, want %d", c.gatewayBridge, c.uplinks, got, want)
		}
	}
}

// The agent deletes the host's entries of a router that is no longer listed, although it may miss the settings in between.
func TestARouterWithAReusedEgressAddressIsListedAsAnother(t *testing.T) {
	gateway := gatewayTo(model.NodeEgress, 1)
	listed := func(created int64) []agentapi.EgressRouter {
		r := team(1).router(model.NodeEgress)
		r.Created = created
		db := state.New()
		must(t, db.Replace(created, []model.Object{
			&model.Network{ID: model.NodeEgress, Type: model.NetworkFLAT, PhysicalNetwork: model.NodeEgress},
			r, &model.RouterStatus{Name: r.Name, Life: created, Gateway: gateway.Hostname, Zone: 1},
		}))
		return conntrackUsersOn(db.Snapshot().View, gateway).egressRouters
	}
	former, next := listed(1), listed(2)
	if len(former) != 1 || len(next) != 1 || former[0].Address != next[0].Address || former[0] == next[0] {
		t.Errorf("the former router is %v, and the next %v", former, next)
	}
}
