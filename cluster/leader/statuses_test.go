package leader_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/model"
	"kvnet/model/state"
)

// withLeader runs a test in a site with the overlay network, whose leader's first timeouts are over.
func withLeader(t *testing.T, test func(*site)) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.lead()
		s.settled(overlay())
		time.Sleep(time.Minute)
		test(s)
		s.requireNothingToCorrect()
	})
}

// requireEnds requires that something holds until a change, and not after it.
func (s *site) requireEnds(holds func(state.Snapshot) bool, change func()) {
	s.t.Helper()
	time.Sleep(time.Minute)
	if !holds(s.settled()) {
		s.t.Fatal("the status is wrong before the change")
	}
	change()
	if holds(s.settled()) {
		s.t.Fatal("the status has not followed the change")
	}
}

func TestADeletedGatewayNoLongerCountsAsFailed(t *testing.T) {
	withLeader(t, func(s *site) {
		connect(s.db, 0xa1, 0xb1, 0xa2, 0xb2)
		s.settled(gateway("gw1", 1), &model.Router{Name: "r1"}, gateway("gw2", 2))
		s.setBridges(gateway("gw1", 1), false)
		hasFailed := func(db state.Snapshot) bool { return db.RouterStatus("r1").FailedGateway == "gw1" }
		s.requireEnds(hasFailed, func() { s.remove(model.KindNode, "gw1") })
	})
}

func TestPortsForgetADeletedWorkerThatDiedWithTheLeader(t *testing.T) {
	withLeader(t, func(s *site) {
		restarted := vmPort(1)
		stopped := vmPort(2)
		s.settled(worker(1), worker(2), restarted, stopped)
		s.observe(hostWith(worker(1), 1, 2))
		s.resign()
		s.observe(unreachable(worker(1)))
		s.lead()
		s.observe(hostWith(worker(2), 1))
		namesWorker := func(db state.Snapshot) bool {
			return len(db.PortStatus(restarted).Targets) > 0 || db.PortStatus(stopped) != nil
		}
		s.requireEnds(namesWorker, func() { s.remove(model.KindNode, "w1") })
	})
}

func TestAFormerMemberIsForgottenWithItsPort(t *testing.T) {
	withLeader(t, func(s *site) {
		s.settled(vmPort(1), &model.LoadBalancer{Name: "lb", NetworkID: "overlay", Members: []netip.Addr{vmPort(1).IP}})
		s.settled(&model.LoadBalancer{Name: "lb", NetworkID: "overlay"})
		isKnown := func(db state.Snapshot) bool { return len(db.LoadBalancerStatus("lb").Members) > 0 }
		s.requireEnds(isKnown, func() { s.remove(model.KindPort, vmPort(1).Key()) })
	})
}

func TestAPortLosesAVirtualAddressToALoadBalancer(t *testing.T) {
	withLeader(t, func(s *site) {
		vip := netip.MustParseAddr("10.0.0.100")
		p := vmPort(1)
		p.AllowedAddresses = []netip.Prefix{overlay().Prefix()}
		s.settled(p)
		if err := s.decider.Announced(s.t.Context(), p.MAC, vip); err != nil {
			s.t.Fatal(err)
		}
		holdsIt := func(db state.Snapshot) bool { return db.PortStatus(p) != nil && len(db.PortStatus(p).VirtualIPs) > 0 }
		s.requireEnds(holdsIt, func() { s.client(&model.LoadBalancer{Name: "lb", NetworkID: "overlay", VIP: vip}) })
	})
}

func TestANodeGetsItsKeyWhenTheOtherNodeWithItIsDeleted(t *testing.T) {
	withLeader(t, func(s *site) {
		for _, n := range []*model.Node{worker(1), worker(2)} {
			s.settled(n)
			o := hostWith(n)
			o.Host.Agent.Encryption.PublicKey = "key"
			s.observe(o)
		}
		hasNoKey := func(db state.Snapshot) bool { return db.NodeStatus("w2").Encryption.PublicKey == "" }
		s.requireEnds(hasNoKey, func() { s.remove(model.KindNode, "w1") })
	})
}

func TestAWithdrawnPrefixIsForgottenAfterADay(t *testing.T) {
	withLeader(t, func(s *site) {
		dualStack := overlay()
		dualStack.CIDR6 = netip.MustParsePrefix("fd00::/64")
		s.settled(dualStack, overlay())
		advertises := func(db state.Snapshot) bool { return db.NetworkStatus("overlay").Advertisement != nil }
		s.requireEnds(advertises, func() { time.Sleep(24 * time.Hour) })
	})
}

func TestARouterGetsAPrefixThatAFailedWriteGaveToAnother(t *testing.T) {
	withLeader(t, func(s *site) {
		router := func(name string, routes bool) *model.Router {
			return &model.Router{Name: name, RouteExternal: routes, Internal: []string{"overlay"}, External: &model.External{NetworkID: "out"}}
		}
		s.settled(&model.Network{ID: "out", Type: model.NetworkFLAT}, router("older", false), router("younger", false))
		s.refusesWrites.Store(true)
		s.settled(router("older", true), router("younger", true), router("older", false))
		routesNothing := func(db state.Snapshot) bool { return len(db.RouterStatus("younger").Routed) == 0 }
		s.requireEnds(routesNothing, func() {
			s.refusesWrites.Store(false)
			time.Sleep(time.Second)
		})
	})
}

func TestAGroupIDRestsBeforeItIsUsedAgain(t *testing.T) {
	withLeader(t, func(s *site) {
		create := func(name string) uint32 {
			return s.settled(&model.LoadBalancer{Name: name}).LoadBalancerStatus(name).GroupID
		}
		first := create("first")
		s.remove(model.KindLoadBalancer, "first")
		if s.settled(); create("second") == first {
			s.t.Error("the id is used again at once")
		}
		if time.Sleep(time.Minute); create("third") != first {
			s.t.Error("the id is not used again after its rest")
		}
	})
}

func TestANodeThatIsUnreadSinceARestoreKeepsItsRoutersAndGetsNoOthers(t *testing.T) {
	withLeader(t, func(s *site) {
		addNode := func(i int) {
			s.settled(egressWorker(i))
			s.setBridges(egressWorker(i), true)
		}
		expect := func(after string, routers int) {
			s.t.Helper()
			time.Sleep(time.Minute)
			if got := slices.Collect(s.settled().RoutersByGateway("w1")); len(got) != routers {
				s.t.Fatalf("after %s the unread node has the routers %q, want %d", after, got, routers)
			}
		}
		addNode(1)
		unread := *s.settled(&model.Router{Name: "restored"}).NodeStatus("w1")
		unread.Unconfirmed = true
		s.settled(&unread)
		for i := 2; i <= 4; i++ {
			addNode(i)
		}
		for i := range 20 {
			s.settled(&model.Router{Name: fmt.Sprint("r", i)})
		}
		expect("new routers", 1)
		s.setBridges(egressWorker(2), false)
		expect("a failover", 1)
		drained := egressWorker(3)
		drained.Drained = true
		s.settled(drained)
		expect("a drain", 1)
		s.setBridges(egressWorker(3), false)
		s.setBridges(egressWorker(4), false)
		expect("the death of all others", 21)
	})
}
