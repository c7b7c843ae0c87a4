package leader_test

import (
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/cluster/leader"
	"kvnet/model"
	"kvnet/model/state"
)

func TestFloatingIPsRankByAgeOnceThatMovesNoTraffic(t *testing.T) {
	l := &ledger{db: state.New()}
	if err := l.db.Replace(1, nil); err != nil {
		t.Fatal(err)
	}
	for i, id := range []string{"old", "new"} {
		l.client(&model.FloatingIP{ID: id, FloatingIP: netip.AddrFrom4([4]byte{172, 16, 0, byte(i)}), FixedIP: netip.MustParseAddr("10.0.0.5")})
	}
	run(t, leader.DeciderConfig{DB: l.db, Store: l})
	eventually(t, l.db, "a policy", func(s state.Snapshot) bool { return s.Policy() != nil })
	if l.db.Snapshot().Policy().RanksFloatingIPsByAge() {
		t.Fatal("the floating IP that an earlier release has served lost its VM")
	}
	l.remove(model.KindFloatingIP, "old")
	eventually(t, l.db, "age decides", func(s state.Snapshot) bool { return s.Policy().RanksFloatingIPsByAge() })
}

func TestTheTunnelFamilyFollowsTheFlagOnceMostNodesHaveIt(t *testing.T) {
	for name, c := range map[string]struct {
		stored, flag model.Family
		kind         model.NodeType
		dataIP       string
		want         model.Family
	}{
		"to IPv6":               {model.IPv4, model.IPv6, model.NodeWorker, "2001:db8::1", model.IPv6},
		"back":                  {model.IPv6, model.IPv4, model.NodeGateway, "192.0.2.1", model.IPv4},
		"only the flag":         {model.IPv4, model.IPv6, model.NodeWorker, "192.0.2.1", model.IPv4},
		"only the node":         {model.IPv4, model.IPv4, model.NodeWorker, "2001:db8::1", model.IPv4},
		"a forgotten flag":      {model.IPv6, model.IPv4, model.NodeWorker, "2001:db8::1", model.IPv6},
		"a node without a role": {model.IPv6, model.IPv4, model.NodeMaster, "192.0.2.1", model.IPv6},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := ledgerWithNode(t, c.stored, c.kind, c.dataIP)
				run(t, leader.DeciderConfig{DB: l.db, Store: l, TunnelFamily: c.flag})
				time.Sleep(time.Minute)
				if got := l.db.Snapshot().TunnelFamily(); got != c.want {
					t.Errorf("the tunnels have %s, want %s", got, c.want)
				}
			})
		})
	}
}

func TestAStrayNodeAndAForgottenFlagEndNoTunnel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := ledgerWithNode(t, model.IPv6, model.NodeWorker, "2001:db8::1")
		l.client(&model.Node{Hostname: "stray", Type: model.NodeWorker, DataIP: netip.MustParseAddr("192.0.2.1")})
		run(t, leader.DeciderConfig{DB: l.db, Store: l, TunnelFamily: model.IPv4})
		time.Sleep(time.Minute)
		if got := l.db.Snapshot().TunnelFamily(); got != model.IPv6 {
			t.Errorf("the tunnels have %s", got)
		}
	})
}

func ledgerWithNode(t *testing.T, stored model.Family, kind model.NodeType, dataIP string) *ledger {
	t.Helper()
	l := &ledger{db: state.New()}
	if err := l.db.Replace(1, nil); err != nil {
		t.Fatal(err)
	}
	l.client(&model.Policy{TunnelFamily: stored})
	l.client(&model.Node{Hostname: "n1", Type: kind, DataIP: netip.MustParseAddr(dataIP)})
	return l
}

func TestTunnelsMoveToIPv6OnlyAfterTheLastOlderServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := ledgerWithNode(t, model.IPv4, model.NodeWorker, "2001:db8::1")
		var upgraded atomic.Bool
		run(t, leader.DeciderConfig{DB: l.db, Store: l, TunnelFamily: model.IPv6, ServersBefore: func(version int) []string {
			if upgraded.Load() || version <= 23 {
				return nil
			}
			return []string{"old"}
		}})
		for _, want := range model.Families {
			time.Sleep(time.Minute)
			if got := l.db.Snapshot().TunnelFamily(); got != want {
				t.Fatalf("upgraded is %t, and the tunnels have %s", upgraded.Load(), got)
			}
			upgraded.Store(true)
		}
	})
}
