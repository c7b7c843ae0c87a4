package isolation

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"kvnet/internal/testseed"
)

var (
	frames        = flag.Int("frames", 1000, "number of frames to send")
	tenantBridges = flag.Bool("tenant-bridges", false, "plug all VMs of tunnel networks into tenant bridges, as earlier releases require")
	combined      = flag.Bool("combined", true, "draw combined nodes, which earlier releases lack")
)

const (
	framesPerTopology = 5000
	// A batch must fit into the receive buffer of an uplink in Open vSwitch.
	framesPerBatch = 100
	// maxPrinted limits the differences that are printed, each of another shape or forgery.
	maxPrinted = 25
	// attempts is how often a topology is built before a router that leaves its gateway fails the test.
	attempts = 3
)

func TestFramesReachExactlyThePortsAndUplinksThatTheyShould(t *testing.T) {
	seed := testseed.Get(t)
	total := tally{}
	for i := 0; i*framesPerTopology < *frames; i++ {
		skipped := true
		for attempt := 0; skipped && attempt < attempts; attempt++ {
			skipped = false // -run may leave the topology out
			t.Run(fmt.Sprint("topology ", i), func(t *testing.T) {
				defer func() { skipped = t.Skipped() }()
				checkTopology(t, seed, i, total)
			})
		}
		if skipped {
			t.Errorf("topology %d: a router left its gateway in each of %d attempts", i, attempts)
		}
	}
	t.Logf("frames:\n%s", total)
	if !t.Failed() {
		total.checkCoverage(t)
	}
}

func checkTopology(t *testing.T, seed uint64, i int, total tally) {
	d := dice{rand.New(rand.NewPCG(seed, uint64(i)))}
	gateways := []string{dedicatedGateway}
	if *combined {
		gateways = gatewaySets[i%len(gatewaySets)]
	}
	drawn := drawTopology(d, gateways)
	if *tenantBridges {
		useTenantBridges(drawn)
	}
	defer func() {
		if t.Failed() {
			t.Logf("RAPID_SEED=%d, topology %d:\n%s", seed, i, drawn)
		}
	}()
	check(t, d, drawn, min(framesPerTopology, *frames-i*framesPerTopology), total)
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
func check(t *testing.T, d dice, drawn *topology, count int, total tally) {
	w := build(t, drawn)
	drafts, ids := make([]*draft, count), make([]int, count)
	for i := range drafts {
		drafts[i] = drawFrame(d, drawn)
		ids[i] = w.send(drafts[i].frame)
		if (i+1)%framesPerBatch == 0 || i+1 == count {
			w.drain()
		}
	}
	w.skipIfRouterMoved()
	var printed []string
	differences, errorsSeen := 0, 0
	for i, f := range drafts {
		expected, seen := drawn.expect(f.frame), w.wire.receptions(ids[i])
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
