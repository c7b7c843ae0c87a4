package isolation

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"kvnet/integration/ovs"
	"kvnet/internal/test/testenv"
	"kvnet/internal/test/testseed"
	"kvnet/model"
)

var frames = flag.Int("frames", 2000, "number of frames to send")

const (
	framesPerTopology = 5000
	// A batch must fit into the receive buffer of an uplink in Open vSwitch.
	framesPerBatch = 100
	// maxPrinted limits the differences that are printed, each of another shape or forgery.
	maxPrinted = 25
	// extraTopologies are drawn at most, while a class of frames is not covered.
	extraTopologies = 3
)

func TestFramesReachExactlyThePortsAndUplinksThatTheyShould(t *testing.T) {
	testenv.Alone(t)
	testenv.Repeat(t, testenv.RaceDetector, testenv.Short)
	checkTopologies(t, model.IPv4)
}

func TestFramesReachExactlyThoseAlsoOnHostsWithoutIPv4(t *testing.T) {
	testenv.Alone(t)
	checkTopologies(t, model.IPv6)
}

func checkTopologies(t *testing.T, tunnels model.Family) {
	seed := testseed.Get(t)
	total, total6 := tally{}, tally{}
	gaps := func() []string {
		if tunnels == model.IPv4 {
			return slices.Concat(total.gaps(), total6.gaps6(), total.fabricGaps(), total6.fabricGaps())
		}
		return append(total.gaps(), total6.gaps6()...)
	}
	for i := 0; (i-extraTopologies)*framesPerTopology < *frames; i++ {
		left := *frames - i*framesPerTopology
		if left <= 0 {
			if t.Failed() || len(gaps()) == 0 {
				break
			}
			left = *frames
		}
		t.Run(fmt.Sprint("topology ", i), func(t *testing.T) {
			checkTopology(t, tunnels, seed, i, min(left, framesPerTopology), total, total6)
		})
	}
	t.Logf("IPv4:\n%s\nIPv6:\n%s", total, total6)
	if !t.Failed() {
		for _, gap := range gaps() {
			t.Error(gap)
		}
	}
}

func checkTopology(t *testing.T, tunnels model.Family, seed uint64, i, count int, total, total6 tally) {
	d := dice{rand.New(rand.NewPCG(seed, uint64(i)))}
	gateways := gatewaySets[i%len(gatewaySets)]
	drawn := drawTopology(d, gateways)
	d6 := dice{rand.New(rand.NewPCG(seed, ^uint64(i)))} // so that IPv6 does not change what IPv4 draws
	drawn.drawIPv6(d6)
	drawn.drawOptional(d)
	drawn.drawDistribution(d)
	dp := dice{rand.New(rand.NewPCG(^seed, uint64(i)))} // so that policies change no other draw
	drawn.drawLogging(dp)
	defer func() {
		if t.Failed() {
			t.Logf("RAPID_SEED=%d, topology %d:\n%s\nin IPv6:\n%s", seed, i, drawn, drawn.inIPv6())
		}
	}()
	hosts := drawn.hosts(tunnels, i%2 == 1)
	w := build(t, drawn, hosts)
	w.hasKernelIP6GRE = tunnels == model.IPv6 && ovs.InKernel()
	w.checkTunnelSources()
	if drawn.distributed {
		w.check(d, drawn, drawForDistribution, count/4, total)
		if d.oneIn(2) { // so the other frames meet both modes
			w.centralize(drawn)
		}
	}
	forPlain := dice{rand.New(rand.NewPCG(^seed, ^uint64(i)))}
	w.checkPlain(forPlain, drawn) // These come first, so that the plain networks have learned the other tenants' MACs.
	w.checkPlain(forPlain, drawn.inIPv6())
	w.check(d6, drawn.inIPv6(), drawFrame, count/2, total6)
	count -= count / 2
	w.check(d, drawn, drawFrame, count, total)
	w.check(d, drawn, drawForPeerings, count/5, total)
	w.check(d6, drawn.inIPv6(), drawForPeerings, count/5, total6)
	if hasFabric(hosts) && !t.Failed() {
		w.checkFabric(dice{rand.New(rand.NewPCG(seed+1, uint64(i)))}, drawn, count, total, total6)
	}
	isExtra := i*framesPerTopology >= *frames
	isCovered := total.policyGaps() == nil && total6.policyGaps() == nil
	if !t.Failed() && (!isExtra || !isCovered) { // they come last, because a Deny would hide a leak
		drawn.drawPolicies(dp)
		w.enforcePolicies(drawn)
		w.check(dp, drawn, drawForPolicies, count/2, total)
		w.checkTraces(dp, drawn)
		w.check(dp, drawn.inIPv6(), drawForPolicies, count/2, total6)
		w.checkTraces(dp, drawn.inIPv6())
	}
	w.checkNames(d, drawn)
	if !t.Failed() && (!isExtra || total.selectorGaps(false) != nil || total6.selectorGaps(true) != nil) {
		w.checkSelectors(dp, drawn, count, total, total6)
	}
}

// check sends frames and compares their arrivals with the oracle. It compares only after the last
// batch, so that late copies count too.
func (w *world) check(d dice, drawn *topology, draw func(dice, *topology) *draft, count int, total tally) {
	t := w.t
	drafts, ids := make([]*draft, count), make([]int, count)
	for i := range drafts {
		drafts[i] = draw(d, drawn)
		ids[i] = w.send(drafts[i].frame)
		if (i+1)%framesPerBatch == 0 || i+1 == count {
			w.drain()
		}
	}
	w.failIfRouterMoved()
	var printed []string
	differences, errorsSeen := 0, 0
	for i, f := range drafts {
		expected, seen := drawn.expect(f.frame), w.wire.receptions(ids[i])
		if f.wrapping.isFragment() && len(seen) == 0 {
			w.lostFragments = append(w.lostFragments, f.sender())
		}
		if f.wrapping.mayBeLost(slices.Contains(w.lostFragments, f.sender())) || w.isDroppedByIP6GRE(f.frame) {
			expected = without(expected, without(expected, seen))
		}
		total.add(f, expected, seen)
		for _, p := range drawn.ports {
			if slices.ContainsFunc(w.wire.errors[ids[i]], func(a arrival) bool { return a.place == p.name }) {
				if errorsSeen++; !drawn.mayGetError(p, f.frame) {
					t.Errorf("frame %d: %s\n%s got an ICMP error that quotes it", i, f.frame, p.name)
				}
			}
		}
		if slices.Equal(expected, seen) {
			continue
		}
		differences++
		if kind := f.shape + ", " + f.forgery; len(printed) < maxPrinted && !slices.Contains(printed, kind) {
			printed = append(printed, kind)
			t.Errorf("frame %d (%s): %s\nexpected %v\nseen     %v", i, kind, f.frame, expected, seen)
		}
	}
	if errorsSeen == 0 && count >= 1000 {
		t.Error("no VM got an ICMP error")
	}
	if differences > 0 {
		t.Errorf("%d of %d frames differ", differences, count)
	}
}

// isDroppedByIP6GRE reports whether a frame crosses no tunnel. Linux's ip6gre drops a packet whose source is the device's
// remote address, which is :: for Open vSwitch's.
func (w *world) isDroppedByIP6GRE(f frame) bool {
	return w.hasKernelIP6GRE && f.vm != nil && f.vm.network.kind == "GRE" && f.srcIP == netip.IPv6Unspecified()
}
