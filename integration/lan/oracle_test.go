package lan

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/ovs"
	"kvnet/internal/test/testenv"
	"kvnet/model"
)

var (
	seeds   = flag.String("seed", "1", "the seeds of the guests' habits, with commas")
	verbose = flag.Bool("log-observations", false, "log what each program sees")
)

func TestWhatWorksOnALANWorksOnKvnet(t *testing.T) {
	testenv.Alone(t)
	harness.Long(t)
	testenv.Repeat(t, testenv.RaceDetector, testenv.Short)
	testenv.NeedPrograms(t, "busybox", "curl", "dhclient", "dig", "dnsmasq", "getent", "keepalived", "mount", "nft", "ping")
	for text := range strings.SplitSeq(*seeds, ",") {
		seed, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("-seed: %v", err)
		}
		for _, kind := range []model.NetworkType{model.NetworkVXLAN, model.NetworkVLAN} {
			t.Run(fmt.Sprint(kind, " seed ", seed), func(t *testing.T) { compare(t, kind, seed) })
		}
	}
}

func compare(t *testing.T, kind model.NetworkType, seed uint64) {
	p := drawPlan(rand.New(rand.NewPCG(seed, 0)))
	for _, n := range p.networks() {
		for _, g := range n.guests {
			t.Logf("%s at %s: %+v", g, g.ip(), g.habits)
		}
	}
	reference := newLinux(t, p.networks())
	subject := newKvnet(t, kind, p.networks())
	for i, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			// Each case has its own numbers, so that it draws the same when it runs alone.
			c.run(&oracle{p, t, kind, rand.New(rand.NewPCG(seed, uint64(i+1))), reference, subject})
		})
	}
}

// oracle compares two worlds with the same plan.
type oracle struct {
	plan
	t            *testing.T
	kind         model.NetworkType
	random       *rand.Rand
	linux, kvnet *world
}

func (o *oracle) inBoth(change func(*world)) {
	change(o.linux)
	change(o.kvnet)
}

func (o *oracle) oneOf(n *network) *guest { return pick(o.random, n.guests) }

// expected returns the result on Linux, where everything must work.
func (o *oracle) expected(ob observation) (want string) {
	o.t.Helper()
	harness.Eventually(o.t, ovs.Patience(harness.Timeout), "on Linux, "+ob.what, func() (err error) {
		want, err = ob.run(o.linux)
		return err
	})
	return want
}

// same allows for the few retries that any client makes.
func (o *oracle) same(ob observation) {
	o.t.Helper()
	o.sameWithin(3*attempt, ob)
}

// sameWithin repeats an observation on kvnet until it has Linux's result. With a limit of 0, the first one counts.
func (o *oracle) sameWithin(limit time.Duration, ob observation) {
	o.t.Helper()
	want := o.expected(ob)
	began := time.Now()
	for attempts := 1; ; attempts++ {
		got, err := ob.run(o.kvnet)
		if err == nil && got == want {
			if *verbose || attempts > 1 {
				o.t.Logf("%s: %.100s (attempt %d, after %s)", ob.what, got, attempts, time.Since(began).Round(time.Millisecond))
			}
			return
		}
		if time.Since(began) >= ovs.Patience(limit) {
			if err != nil {
				got = err.Error()
			}
			o.t.Errorf("%s\nLinux: %s\nkvnet: %s", ob.what, want, got)
			return
		}
		time.Sleep(500 * time.Millisecond)
	}
}

// differs keeps the manual from listing what works.
func (o *oracle) differs(ob observation) {
	o.t.Helper()
	want := o.expected(ob)
	got, err := ob.run(o.kvnet)
	if err == nil && got == want {
		o.t.Errorf("%s: kvnet gives %q as Linux does, but %s lists a difference", ob.what, got, manualPage)
	} else if *verbose {
		o.t.Logf("%s: %s on Linux, and %q, %v on kvnet", ob.what, want, got, err)
	}
}
