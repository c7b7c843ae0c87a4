package leader_test

import (
	"net/netip"
	"slices"
	"testing"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/state"
)

func TestStatesOfMembersAreKeptWithTheirMembers(t *testing.T) {
	l, d, _ := decider(t, nil)
	a, b, c := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("10.0.0.3")
	write := func(how *model.HealthCheck, members ...netip.Addr) {
		l.client(&model.LoadBalancer{Name: "lb", NetworkID: "n", Members: members, HealthCheck: how})
	}
	expect := func(when string, want ...model.MemberHealth) {
		t.Helper()
		eventually(t, l.db, when, func(s state.Snapshot) bool {
			st := s.LoadBalancerStatus("lb")
			return st != nil && slices.Equal(st.Health, want)
		})
	}
	fresh := func(ip netip.Addr) model.MemberHealth { return (*model.LoadBalancerStatus)(nil).HealthOf(ip) }
	down := func(ip netip.Addr) model.MemberHealth {
		return model.MemberHealth{IP: ip, State: model.MemberDown, Reason: "no answer"}
	}
	how := &model.HealthCheck{Type: model.CheckPing}
	write(how, a, b)
	expect("nobody is checked yet", fresh(a), fresh(b))
	l.mu.Lock()
	refused := false
	l.fail = func(int) error {
		if refused {
			return nil
		}
		refused = true
		go l.client(&model.Network{ID: "another write"}) // with which the decider looks again
		return store.ErrConflict
	}
	l.mu.Unlock()
	states := map[string]map[netip.Addr]model.MemberHealth{"lb": {b: down(b), c: down(c)}, "deleted": {a: down(a)}}
	if err := d.Checked(t.Context(), states); err != nil {
		t.Fatal(err)
	}
	expect("one is down", fresh(a), down(b))
	revision := func() int64 { return l.db.Snapshot().LoadBalancerStatus("lb").Modified } // the other network causes writes too
	before := revision()
	if err := d.Checked(t.Context(), states); err != nil || revision() != before {
		t.Errorf("the status of revision %d was written again without a change, %v", before, err)
	}
	write(how, b, c)
	expect("with other members", down(b), fresh(c))
	write(nil, b, c)
	expect("without a health check")
}
