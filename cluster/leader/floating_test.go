package leader_test

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/model"
)

// expectFloating checks after a while which nodes translate floating IPs in the network "out".
func (u uplinked) expectFloating(after time.Duration, want ...string) {
	u.t.Helper()
	time.Sleep(after)
	synctest.Wait()
	var got []string
	for n := range u.db.Snapshot().Nodes() {
		if slices.Contains(u.db.Snapshot().NodeStatus(n.Hostname).FloatingNetworks, "out") {
			got = append(got, n.Hostname)
		}
	}
	if !slices.Equal(got, want) {
		u.t.Fatalf("after %s the nodes with floating IPs are %v, want %v", after, got, want)
	}
}

func (u uplinked) reportProbes(ip netip.Addr, reachable, unreachable []string) {
	u.db.NextHopObserved(model.NextHop{NetworkID: "out", IP: ip, Reachable: reachable, Unreachable: unreachable})
}

func TestANodeTranslatesFloatingIPsUntilAFaultThatWouldMoveARouter(t *testing.T) {
	gw1, gw2, both := []string{"gw1"}, []string{"gw2"}, []string{"gw1", "gw2"}
	for name, run := range map[string]func(uplinked){
		"the field is removed": func(u uplinked) {
			u.client(&model.Network{ID: "out", Type: model.NetworkFLAT})
			u.expectFloating(0)
		},
		"an unused uplink is down": func(u uplinked) {
			u.reportUplinks(2, "unused")
			u.expectFloating(time.Hour, both...)
		},
		"the carrier is lost for a moment": func(u uplinked) {
			u.reportUplinks(2, "out")
			u.expectFloating(100*time.Millisecond, both...)
			u.reportUplinks(2, "")
			u.expectFloating(time.Second, both...)
		},
		"the carrier is lost, and returns": func(u uplinked) {
			u.reportUplinks(2, "out")
			u.expectFloating(300*time.Millisecond, "gw1")
			u.reportUplinks(2, "")
			u.expectFloating(time.Second, "gw1")
			u.expectFloating(5*time.Second, both...)
		},
		"the upstream router responds to others only": func(u uplinked) {
			u.reportProbes(upstream, gw1, gw2)
			u.expectFloating(0, "gw1")
			u.reportProbes(upstream, gw1, nil)
			u.expectFloating(time.Hour, "gw1")
			u.reportProbes(upstream, both, nil)
			u.expectFloating(0, both...)
		},
		"the upstream router responds to nobody": func(u uplinked) {
			u.reportProbes(upstream, nil, both)
			u.expectFloating(time.Hour, both...)
		},
		"nothing is known, as under a new leader": func(u uplinked) {
			u.reportProbes(upstream, nil, nil)
			u.expectFloating(time.Hour, both...)
		},
		"one of two upstream routers does not respond": func(u uplinked) {
			second := u.router()
			second.Name, second.Peer = "r2", &model.PeerRouter{IP: upstream.Next()}
			u.client(second)
			u.reportProbes(upstream.Next(), gw1, gw2)
			u.expectFloating(0, "gw1")
		},
		"it is drained": func(u uplinked) {
			n := combinedNode(2)
			n.Drained = true
			u.client(n)
			u.expectFloating(0, "gw1")
			u.client(combinedNode(2))
			u.expectFloating(0, both...)
		},
		"it loses the gateway role": func(u uplinked) {
			u.setRole(2, false)
			u.expectFloating(0, "gw1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				u := newUplinked(t, uplinked.addCombined, &model.Network{ID: "out", Type: model.NetworkFLAT, DistributedFloatingIPs: true})
				u.expectFloating(time.Minute)
				u.reportProbes(upstream, both, nil)
				u.expectFloating(0, both...)
				run(u)
			})
		})
	}
}
