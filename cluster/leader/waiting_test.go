package leader_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/cluster/leader"
	"kvnet/model"
	"kvnet/model/state"
)

// settled writes objects one by one, and returns the state after the decider has nothing left to do.
func (l *ledger) settled(objects ...model.Object) state.Snapshot {
	for _, o := range objects {
		l.client(o)
		synctest.Wait()
	}
	synctest.Wait()
	return l.db.Snapshot()
}

func silently(base uint16) func(*leader.DeciderConfig) {
	return func(c *leader.DeciderConfig) { c.ZoneBase, c.Logger = base, slog.New(slog.DiscardHandler) }
}

func workerAndGateway() *model.Node {
	return &model.Node{Hostname: "w1", Type: model.NodeWorker, EnableGateway: true}
}

func TestTheOldestWaitingRouterGetsAReleasedZone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _, _ := decider(t, silently(model.ZoneSNATMax-1))
		l.settled(&model.Router{Name: "holder"}, &model.Router{Name: "deleted"}, &model.Router{Name: "older"}, &model.Router{Name: "newer"})
		l.remove(model.KindRouter, "deleted")
		for _, step := range [][2]string{{"holder", "older"}, {"older", "newer"}} {
			if zone := l.settled().RouterStatus(step[1]).Zone; zone != 0 {
				t.Fatalf("%s has zone %d too early", step[1], zone)
			}
			l.remove(model.KindRouter, step[0])
			l.settled()
			l.endHoldDowns()
			if zone := l.settled().RouterStatus(step[1]).Zone; zone != model.ZoneSNATMax {
				t.Fatalf("after %s is deleted, %s has zone %d", step[0], step[1], zone)
			}
		}
	})
}

func TestAWaitingNetworkGetsAReleasedZone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all []model.Object
		for zone := int(model.ZoneNetworks); zone <= math.MaxUint16; zone++ {
			id, meta := fmt.Sprint(zone), model.Meta{Created: 1, Modified: 1}
			all = append(all, &model.Network{Meta: meta, ID: id}, &model.NetworkStatus{Meta: meta, ID: id, Life: 1, Zone: uint16(zone)})
		}
		l := &ledger{db: state.New()}
		if err := l.db.Replace(1, all); err != nil {
			t.Fatal(err)
		}
		run(t, leader.DeciderConfig{DB: l.db, Store: l, Logger: slog.New(slog.DiscardHandler)})
		if zone := l.settled(&model.Network{ID: "waiting"}).NetworkStatus("waiting").Zone; zone != 0 {
			t.Fatalf("zone %d is given out twice", zone)
		}
		l.remove(model.KindNetwork, "50000")
		l.settled()
		l.endHoldDowns()
		if zone := l.settled().NetworkStatus("waiting").Zone; zone != 50000 {
			t.Errorf("the waiting network has zone %d", zone)
		}
	})
}

func TestARouterWaitsOnlyWhileACombinedNodeNeedsASecondZone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _, _ := decider(t, silently(model.ZoneSNATMax-1))
		if st := l.settled(workerAndGateway(), &model.Router{Name: "r"}).RouterStatus("r"); st.Zone != 0 || st.CombinedZone != 0 {
			t.Fatalf("one zone cannot serve both roles: %+v", st)
		}
		l.remove(model.KindNode, "w1")
		if st := l.settled().RouterStatus("r"); st.Zone != model.ZoneSNATMax {
			t.Errorf("without a combined node: %+v", st)
		}
	})
}

func TestTheZoneBaseHoldsOnCombinedNodes(t *testing.T) {
	for _, base := range []uint16{0, 100, 8189, 8191, 10000, 20000} {
		synctest.Test(t, func(t *testing.T) {
			l, _, _ := decider(t, silently(base))
			node := workerAndGateway()
			l.settled(node)
			var zones []uint16
			for i := range 6 {
				name := fmt.Sprint("r", i)
				st := l.settled(&model.Router{Name: name}).RouterStatus(name)
				zones = slices.Concat(zones, model.RouterZones(st.Zone), model.RouterZones(st.ZoneOn(node)))
			}
			slices.Sort(zones)
			if zones[0] < leader.FirstZone(base) || len(slices.Compact(slices.Clone(zones))) != len(zones) {
				t.Errorf("base %d: zones are too low or shared: %v", base, zones)
			}
		})
	}
}

func TestAStoredZoneBelowTheBaseStaysWithAWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		l, _, _ := decider(t, func(c *leader.DeciderConfig) { c.ZoneBase, c.Logger = 10000, slog.New(slog.NewTextHandler(&log, nil)) })
		node := workerAndGateway()
		l.settled(&model.Router{Name: "early"})
		if strings.Contains(log.String(), "--snat-zone-base") {
			t.Errorf("a warning without a combined node: %s", &log)
		}
		st := l.settled(node, &model.Router{Name: "early", EnableSNAT: true}).RouterStatus("early")
		if st.Zone != 10001 || st.ZoneOn(node) != 1809 || !strings.Contains(log.String(), "routers=[early]") {
			t.Errorf("status %+v, log: %s", st, &log)
		}
	})
}

func TestAnAllocatedPrefixIsRoutedOnlyForItsNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _, _ := decider(t, silently(0))
		prefix := netip.MustParsePrefix("2001:db8:100::/64")
		in := func(namespace string) model.Written { return model.Written{Origin: model.Origin{Namespace: namespace}} }
		router := func(namespace string) *model.Router {
			return &model.Router{Written: in(namespace), Name: namespace, RouteExternal6: true, Internal: []string{namespace},
				External: &model.External{NetworkID: "ext", IPText: "172.16.0.5"}}
		}
		db := l.settled(
			&model.Network{ID: "ext", Type: model.NetworkFLAT, CIDR: "172.16.0.0/24", CIDR6: netip.MustParsePrefix("2001:db8::/64"),
				RoutedPrefixes: []netip.Prefix{prefix}},
			&model.Network{Written: in("red"), ID: "red", CIDR: "10.0.0.0/24", CIDR6: prefix},
			&model.Network{Written: in("blue"), ID: "blue", CIDR: "10.0.0.0/24", CIDR6: prefix, CIDR6From: "ext"},
			router("red"))
		if routed := db.RouterStatus("red").Routed; len(routed) > 0 {
			t.Errorf("red routes %v, which is allocated to blue", routed)
		}
		if routed := l.settled(router("blue")).RouterStatus("blue").Routed; !slices.Contains(routed, prefix) {
			t.Errorf("blue routes %v", routed)
		}
		l.remove(model.KindRouter, "blue")
		l.settled()
		l.remove(model.KindNetwork, "blue")
		l.settled()
		l.endHoldDowns()
		if routed := l.settled().RouterStatus("red").Routed; !slices.Contains(routed, prefix) {
			t.Errorf("after the prefix is released, red routes %v", routed)
		}
	})
}

func TestAZoneIsNotGivenOutWhileItIsHeldDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &ledger{db: state.New()}
		if err := l.db.Replace(1, nil); err != nil {
			t.Fatal(err)
		}
		c := leader.DeciderConfig{DB: l.db, Store: l}
		silently(model.ZoneSNATMax - 1)(&c)
		expect := func(when string, want uint16) {
			time.Sleep(time.Hour)
			if zone := l.settled().RouterStatus("next").Zone; zone != want {
				t.Errorf("%s: the next router has zone %d, want %d", when, zone, want)
			}
		}
		term, resign := context.WithCancel(t.Context())
		go func() { _ = leader.NewDecider(c).Run(term) }()
		l.settled(&model.Router{Name: "former"}, &model.Router{Name: "next"})
		l.remove(model.KindRouter, "former")
		expect("under the same leader", 0)
		resign()
		run(t, c)
		expect("under a new leader", 0)
		l.endHoldDowns()
		expect("after the hold-down", model.ZoneSNATMax)
	})
}

func TestAPrefixIsNotRoutedWhileItIsHeldDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &ledger{db: state.New()}
		if err := l.db.Replace(1, nil); err != nil {
			t.Fatal(err)
		}
		run(t, leader.DeciderConfig{DB: l.db, Store: l})
		l.settled(&model.Network{ID: "ext", Type: model.NetworkFLAT, CIDR: "172.16.0.0/24"})
		for _, n := range []*model.Network{{ID: "former", CIDR: "10.0.0.0/24"}, {ID: "next", CIDR: "10.0.0.0/23"}} {
			l.settled(n, &model.Router{Name: n.ID, RouteExternal: true, Internal: []string{n.ID}, External: &model.External{NetworkID: "ext"}})
		}
		l.remove(model.KindRouter, "former")
		if routed := l.settled().RouterStatus("next").Routed; len(routed) > 0 {
			t.Errorf("the next router routes %v at once", routed)
		}
		l.endHoldDowns()
		if len(l.settled().RouterStatus("next").Routed) == 0 {
			t.Error("it routes nothing after the hold-down")
		}
	})
}
