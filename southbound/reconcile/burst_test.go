package reconcile

import (
	"testing"
	"time"

	"golang.org/x/time/rate"

	"kvnet/model"
)

var newPort = model.Change{Kind: model.KindPort, New: &model.Port{}}

// writePorts gives a batcher one new port after another, as the engine does. It returns the number of updates, and the longest wait.
func writePorts(b *batcher, now *time.Time, count int, apart time.Duration) (updates int, longest time.Duration) {
	var pending []model.Change
	var since time.Time
	for range count {
		if len(pending) == 0 {
			since = *now
		}
		pending = append(pending, newPort)
		if delay := max(0, b.delay(pending, *now)); delay < apart {
			b.taken(pending, now.Add(delay))
			updates, longest, pending = updates+1, max(longest, now.Add(delay).Sub(since)), nil
		}
		*now = now.Add(apart)
	}
	return updates, longest
}

func TestABurstIsBatched(t *testing.T) {
	for name, tc := range map[string]struct {
		ports, updates int
		apart, wait    time.Duration
	}{
		"a few":                         {ports: burstLength, apart: time.Millisecond, updates: burstLength},
		"single ones":                   {ports: 400, apart: batchInterval, updates: 400},
		"a burst":                       {ports: 400, apart: 3 * time.Millisecond, updates: 35, wait: batchInterval},
		"each waits for the one before": {ports: 400, apart: 2 * burstGap, updates: 400, wait: burstGap},
	} {
		updates, wait := writePorts(&batcher{updates: map[model.Kind]*rate.Limiter{}}, new(time.Now()), tc.ports, tc.apart)
		if updates > tc.updates || wait > tc.wait {
			t.Errorf("%s: %d updates and a wait of %s, want at most %d and %s", name, updates, wait, tc.updates, tc.wait)
		}
	}
}

func TestNoBurstDelaysAFailoverAMigrationOrADeny(t *testing.T) {
	urgent := map[string]model.Change{
		"a failover":   {Kind: model.KindRouterStatus, Old: &model.RouterStatus{Gateway: "a"}, New: &model.RouterStatus{Gateway: "b"}},
		"a migration":  {Kind: model.KindPortStatus, Old: &model.PortStatus{DeviceID: "of:1"}, New: &model.PortStatus{DeviceID: "of:2"}},
		"a policy":     {Kind: model.KindFirewallPolicy, New: &model.FirewallPolicy{}},
		"a quarantine": {Kind: model.KindPort, Old: &model.Port{}, New: &model.Port{FirewallPolicies: []string{"quarantine"}}},
	}
	b, now := &batcher{updates: map[model.Kind]*rate.Limiter{}}, time.Now()
	for range burstLength {
		for _, c := range urgent {
			b.taken([]model.Change{c}, now)
		}
	}
	if b.delay([]model.Change{newPort}, now) <= 0 {
		t.Fatal("there is no burst")
	}
	urgent["a single change of another kind"] = model.Change{Kind: model.KindLoadBalancer, New: &model.LoadBalancer{}}
	for name, c := range urgent {
		if delay := b.delay([]model.Change{newPort, c}, now); delay != 0 {
			t.Errorf("%s waits for %s", name, delay)
		}
	}
}
