package isolation

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"kvnet/internal/testenv"
	"kvnet/internal/testseed"
)

var (
	frames        = flag.Int("frames", 2000, "number of frames to send")
	ipv6          = flag.Bool("ipv6", true, "send half of the frames with IPv6, which earlier releases lack")
	tenantBridges = flag.Bool("tenant-bridges", false, "plug all VMs of tunnel networks into tenant bridges, as earlier releases require")
	combined      = flag.Bool("combined", true, "draw combined nodes, which earlier releases lack")
	optional      = flag.Bool("optional", true, "draw allowedMacs, clusterIngress, dnsDomain and floatingPool, which earlier releases lack")
	policies      = flag.Bool("policies", true, "draw log and audit, and send half as many frames again under firewall policies, which earlier releases lack")
)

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
	seed := testseed.Get(t)
	total, total6 := tally{}, tally{}
	gaps := func() []string {
		if !*ipv6 {
			return total.gaps()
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
			checkTopology(t, seed, i, min(left, framesPerTopology), total, total6)
		})
	}
	t.Logf("IPv4:\n%s\nIPv6:\n%s", total, total6)
	if !t.Failed() {
		for _, gap := range gaps() {
			t.Error(gap)
		}
	}
}

func checkTopology(t *testing.T, seed uint64, i, count int, total, total6 tally) {
	d := dice{rand.New(rand.NewPCG(seed, uint64(i)))}
	gateways := []string{dedicatedGateway}
	if *combined {
		gateways = gatewaySets[i%len(gatewaySets)]
	}
	drawn := drawTopology(d, gateways)
	if *tenantBridges {
		useTenantBridges(drawn)
	}
	d6 := dice{rand.New(rand.NewPCG(seed, ^uint64(i)))} // so that -ipv6 does not change what IPv4 draws
	if *ipv6 {
		drawn.drawIPv6(d6)
	}
	if *optional {
		drawn.drawOptional(d)
	}
	dp := dice{rand.New(rand.NewPCG(^seed, uint64(i)))} // so that -policies changes no other draw
	if *policies {
		drawn.drawLogging(dp)
	}
	defer func() {
		if t.Failed() {
			t.Logf("RAPID_SEED=%d, topology %d:\n%s\nin IPv6:\n%s", seed, i, drawn, drawn.inIPv6())
		}
	}()
	w := build(t, drawn)
	if *ipv6 {
		w.check(d6, drawn.inIPv6(), drawFrame, count/2, total6)
		count -= count / 2
	}
	w.check(d, drawn, drawFrame, count, total)
	isExtra := i*framesPerTopology >= *frames
	isCovered := total.policyGaps() == nil && (!*ipv6 || total6.policyGaps() == nil)
	if *policies && !t.Failed() && (!isExtra || !isCovered) { // they come last, because a Deny would hide a leak
		drawn.drawPolicies(dp)
		w.enforcePolicies(drawn)
		w.check(dp, drawn, drawForPolicies, count/2, total)
		w.checkTraces(dp, drawn)
		if *ipv6 {
			w.check(dp, drawn.inIPv6(), drawForPolicies, count/2, total6)
			w.checkTraces(dp, drawn.inIPv6())
		}
	}
	if *optional {
		w.checkNames(d, drawn)
	}
}

func useTenantBridges(t *topology) {
	for _, p := range t.ports {
		if p.network.isTunnel() {
			p.network.dedicated, p.bridge = true, tenantBridge(p.network)
		}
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
		if f.wrapping.mayBeLost(slices.Contains(w.lostFragments, f.sender())) {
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
