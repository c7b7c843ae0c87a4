package packets

import (
	"flag"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

// updating is how long a balancer is updated under traffic.
var updating = flag.Duration("updating", 5*time.Second, "how long a balancer is updated 100 times a second under traffic")

// A floating IP that was bound before its balancer was made works, and one that
// is bound after it.
func (w *balancerWorld) boundBeforeAndAfter() {
	b := w.balancer()
	w.bind("f1", firstFIP, b.vip)
	w.expectNoARP(firstFIP)
	w.create(b)
	w.waitFloating(gw1, firstFIP)
	w.expectSpread(w.askOutside(40, firstFIP), 4, w.members[:2]...)
	w.delete("floating-ip", "f1")
	w.bind("f2", secondFIP, b.vip)
	w.waitFloating(gw1, secondFIP)
	w.expectSpread(w.askOutside(40, secondFIP), 4, w.members[:2]...)
}

// A floating IP that is deleted while it is bound is dead, and the balancer stays.
func (w *balancerWorld) deletedWhileBound() {
	b := w.balancer()
	w.serveFirst(b)
	w.delete("floating-ip", "f1")
	w.waitRules("no rule of the floating IP", noRule(func(f ovs.Flow) bool {
		return strings.Contains(f.String(), firstFIP.String())
	}))
	w.expectNoARP(firstFIP)
	w.expectSilence(netip.AddrPortFrom(firstFIP, 80))
	w.waitGroups(gw1, b.members)
	w.bind("f2", secondFIP, b.vip)
	w.waitFloating(gw1, secondFIP)
	w.expectSpread(w.askOutside(40, secondFIP), 4, w.members[:2]...)
}

// A floating IP that is bound to another balancer leads there.
func (w *balancerWorld) movesBetweenBalancers() {
	first, second := w.balancer(w.members[0]), w.second(w.members[1])
	w.serveFirst(first)
	w.create(second)
	w.waitGroups(gw1, first.members, second.members)
	for _, b := range []struct {
		to      balancer
		members []vm
	}{{first, w.members[:1]}, {second, w.members[1:2]}, {first, w.members[:1]}} {
		w.Must(w.ctx, http.MethodPut, server.ObjectPath("floating-ip", "f1"), floatingIP("f1", "r1", firstFIP, b.to.vip))
		w.waitRules("the floating IP leads to "+b.to.name, w.leadsTo(firstFIP, b.to))
		w.expectSpread(w.askOutside(10, firstFIP), 10, b.members...)
	}
}

// Two floating IPs of one VIP both serve, and each answers with its own address.
func (w *balancerWorld) twoFloatingIPs() {
	b := w.balancer()
	w.serveFirst(b)
	w.bind("f2", secondFIP, b.vip)
	w.waitFloating(gw1, secondFIP)
	for range 2 {
		w.expectSpread(w.askOutside(40, firstFIP), 4, w.members[:2]...)
		w.expectSpread(w.askOutside(40, secondFIP), 4, w.members[:2]...)
	}
	w.delete("floating-ip", "f1")
	w.expectNoARP(firstFIP)
	w.expectSpread(w.askOutside(40, secondFIP), 4, w.members[:2]...)
}

// Networks come to the router and leave it without a loss.
func (w *balancerWorld) networksUnderTraffic() {
	b := w.balancer()
	w.serveFirst(b)
	several := w.router["internal"]
	prefixes := func(n int) {
		w.t.Helper()
		w.waitRules(fmt.Sprintf("clients in %d networks", n), func(rules []ovs.Flow) error {
			got := map[string]bool{}
			for _, f := range rules {
				if dst, _ := f.Field("nw_dst"); f.Table == 33 && strings.HasSuffix(dst, "/24") {
					got[dst] = true
				}
			}
			if len(got) != n {
				return fmt.Errorf("in %v", got)
			}
			return nil
		})
	}
	prefixes(2)
	traffic := w.startOutside()
	for range 3 {
		w.updateRouter(map[string]any{"internal": []string{b.network}})
		prefixes(1)
		w.updateRouter(map[string]any{"internal": several})
		prefixes(2)
	}
	traffic.expectNoLoss(w.t)
}

// leadsTo accepts the rules in which a floating IP leads to the group of a balancer and to no
// other one.
func (w *balancerWorld) leadsTo(address netip.Addr, b balancer) func([]ovs.Flow) error {
	w.t.Helper()
	groups := w.groups(gw1)
	i := slices.IndexFunc(groups, func(g ovs.Group) bool { return slices.Equal(slices.Compact(g.Targets()), b.members) })
	if i < 0 {
		w.t.Fatalf("no group of %s among %v", b.name, groups)
	}
	return func(rules []ovs.Flow) error {
		found := false
		for _, f := range rules {
			if !f.Has("nw_dst="+address.String()) || !f.Has("tcp_flags=+syn-ack") || f.Table != 32 {
				continue
			}
			if !strings.HasSuffix(f.Actions, "group:"+groups[i].ID) {
				return fmt.Errorf("there is %s", f)
			}
			found = true
		}
		if !found {
			return fmt.Errorf("no rule for %s", address)
		}
		return nil
	}
}

// Two balancers share a member and a port: both serve, and removing either leaves the other whole.
func (w *balancerWorld) sharedMember() {
	first, second := w.balancer(), w.second(w.members[0])
	w.serveFirst(first)
	w.create(second)
	w.bind("f2", secondFIP, second.vip)
	w.waitFloating(gw1, secondFIP)
	both := func() {
		w.t.Helper()
		w.waitGroups(gw1, first.members, second.members)
		w.expectConflicts("lb/lb1", 0)
		w.expectConflicts("lb/lb2", 0)
		w.expectSpread(w.askOutside(many, firstFIP), many/4, w.members[:2]...)
		w.expectSpread(w.askOutside(10, secondFIP), 10, w.members[0])
	}
	both()
	w.delete("loadbalancer", "lb1")
	w.waitGroups(gw1, second.members)
	w.expectSpread(w.askOutside(10, secondFIP), 10, w.members[0])
	w.Must(w.ctx, http.MethodPost, server.NetworkingPath+"/loadbalancer", first.body())
	both()
	w.delete("loadbalancer", "lb2")
	w.waitGroups(gw1, first.members)
	w.expectSpread(w.askOutside(many, firstFIP), many/4, w.members[:2]...)
}

// expectConflicts waits until n rules of an owner have lost against another's and
// all the others are installed.
func (w *balancerWorld) expectConflicts(owner string, n int) {
	w.t.Helper()
	harness.Eventually(w.t, soon, fmt.Sprintf("%d conflicts of %s", n, owner), func() error {
		flows, _, err := w.Flows(w.ctx, "", owner)
		if err != nil {
			return err
		}
		states := map[string]int{}
		for _, f := range flows {
			states[f.State]++
		}
		if states["conflict"] != n || states["installed"] != len(flows)-n || len(flows) == 0 {
			return fmt.Errorf("its rules are %v", states)
		}
		return nil
	})
}

// A balancer is updated 100 times a second and serves all the time: equal objects,
// other texts and other ports cost no packet.
func (w *balancerWorld) updatesUnderTraffic() {
	w.serveFirst(w.balancer())
	traffic := w.startOutside()
	w.updateEach10ms(*updating, func(b *balancer, i int) {
		b.description = fmt.Sprint(i / 2)
		if i%4 >= 2 {
			b.rules = append(b.rules, portRule("TCP", 8080))
		}
		if i%50 == 0 {
			w.askOutside(1, firstFIP)
		}
	})
	traffic.expectNoLoss(w.t)
}

// Members that come and go 100 times a second leave no gap.
func (w *balancerWorld) membersUnderTraffic() {
	w.serveFirst(w.balancer())
	traffic := w.startOutside()
	w.updateEach10ms(*updating/2, func(b *balancer, i int) {
		if i%4 >= 2 {
			b.setMembers(w.members...)
		}
	})
	traffic.waitFlowing(w.t)
	for name, stream := range map[string]*probe.Stream{"ping": traffic.ping, "UDP": traffic.udp} {
		r := stream.Stop()
		w.t.Logf("%s: %s", name, r)
		if r.LongestGap > latencyGoal(gapOfMembers) || r.Err != nil {
			w.t.Errorf("%s: %s", name, r)
		}
	}
}

// gapOfMembers is the longest time between two answers while members come and go.
const gapOfMembers = 500 * time.Millisecond

// updateEach10ms writes the i-th form of the balancer each 10 ms, and at last the
// balancer as it was.
func (w *balancerWorld) updateEach10ms(long time.Duration, change func(b *balancer, i int)) {
	w.t.Helper()
	if testing.Short() {
		long /= 5
	}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	began, writes := time.Now(), 0
	for ; time.Since(began) < long; writes++ {
		b := w.balancer()
		change(&b, writes)
		w.update(b)
		<-tick.C
	}
	w.t.Logf("%d updates in %s", writes, time.Since(began).Round(time.Millisecond))
	b := w.balancer()
	w.update(b)
	w.waitGroups(gw1, b.members)
	w.expectSpread(w.askOutside(many, firstFIP), many/4, w.members[:2]...)
}

// Groups that were changed or deleted by hand come back, with the rules that lead
// to them (the rest of REC-1).
func (w *balancerWorld) editedGroup() {
	harness.Long(w.t) // it waits for four audits
	b := w.balancer()
	w.serveFirst(b)
	rules, groups := w.flows(gw1, lab.BrInt), w.groups(gw1)
	id := groups[0].ID
	for name, edit := range map[string][]string{
		"other buckets": {"mod-group", "group_id=" + id + ",type=select,bucket=weight:1,actions=drop"},
		"no buckets":    {"mod-group", "group_id=" + id + ",type=select"},
		"deleted":       {"del-groups", "group_id=" + id},
		"all deleted":   {"del-groups"},
	} {
		w.ofctl(nil, edit[0], edit[1:]...)
		began := time.Now()
		harness.Eventually(w.t, soon, "a group heals: "+name, func() error {
			now := w.groups(gw1)
			if !slices.EqualFunc(now, groups, func(a, b ovs.Group) bool {
				return a.ID == b.ID && a.Type == b.Type && slices.Equal(a.Buckets, b.Buckets)
			}) {
				return fmt.Errorf("the groups are %v, want %v", now, groups)
			}
			return sameRules(rules, w.flows(gw1, lab.BrInt))
		})
		w.t.Logf("%s: healed after %s", name, time.Since(began).Round(time.Millisecond))
		w.askOutside(5, firstFIP)
	}
}
