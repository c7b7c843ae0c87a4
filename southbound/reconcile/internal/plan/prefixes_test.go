package plan

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"kvnet/handlers/all"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
)

// blocklist denies scattered prefixes for all ports. A shorter one is the start of a longer one.
func blocklist(prefixes int) *model.FirewallPolicy {
	p := &model.FirewallPolicy{Name: "blocked", Action: model.FirewallDeny}
	for i, n := range rand.New(rand.NewPCG(1, 2)).Perm(1 << 16)[:prefixes] {
		prefix := netip.PrefixFrom(netip.AddrFrom4([4]byte{byte(n >> 8), byte(n)}), 24+i%9)
		p.Rules = append(p.Rules, model.FirewallRule{Direction: "egress", RemoteIPPrefix: prefix})
	}
	return p
}

func plannerWithVMs(t testing.TB, workers int) planner {
	db := state.New()
	if err := db.Replace(1, append(fleet(workers), team("team", 1, workers, workers)...)); err != nil {
		t.Fatal(err)
	}
	return plannerOf(t, db, all.Handlers()...)
}

// addedBy returns how many rules a write adds or changes on the first worker's br-int.
func (p planner) addedBy(o model.Object) (added int) {
	const bridge = 0x10002
	before := map[uint64]bool{}
	for f := range p.flows(bridge) {
		before[f.Cookie] = true
	}
	for p.put(o); p.Busy(); {
		p.Step()
	}
	for f := range p.flows(bridge) {
		if !before[f.Cookie] {
			added++
		}
	}
	return added
}

func TestALongListCostsANewVMAndAnEditNoMoreRules(t *testing.T) {
	cost := func(prefixes int) (newVM, edit int) {
		p := plannerWithVMs(t, 2)
		if n := p.addedBy(blocklist(prefixes - 1)); n < prefixes {
			t.Errorf("%d prefixes have %d rules", prefixes, n)
		}
		edit = p.addedBy(blocklist(prefixes))
		vm := *p.db.Snapshot().Port(model.MAC{2, 1})
		vm.MAC[3] = 1
		vm.IP = netip.MustParseAddr("10.1.1.1")
		return p.addedBy(&vm), edit
	}
	shortVM, shortEdit := cost(10)
	longVM, longEdit := cost(model.MaxFirewallPrefixes)
	t.Logf("beside 10 and 10,000 prefixes, a new VM takes %d and %d rules, and one more prefix %d and %d", shortVM, longVM, shortEdit, longEdit)
	const versionRules = 2
	if longVM != shortVM || shortVM == 0 || longEdit > shortEdit+versionRules {
		t.Error("the long list costs more")
	}
}

// BenchmarkPrefixes compares the CPU time to read, check, encode and plan lists of two lengths, for one worker and for many.
// It leaves out the garbage collector, and reports medians.
func BenchmarkPrefixes(b *testing.B) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	for _, workers := range []int{1, 100} {
		b.Run(fmt.Sprint(workers, " workers"), func(b *testing.B) {
			var short, long []time.Duration
			for b.Loop() {
				short = append(short, acceptAndPlan(b, workers, 1000))
				long = append(long, acceptAndPlan(b, workers, 10_000))
			}
			median := func(all []time.Duration) float64 { return slices.Sorted(slices.Values(all))[len(all)/2].Seconds() }
			b.ReportMetric(1000*median(short), "ms/1000")
			b.ReportMetric(1000*median(long), "ms/10000")
			b.ReportMetric(median(long)/median(short), "times")
		})
	}
}

func acceptAndPlan(b *testing.B, workers, prefixes int) time.Duration {
	must := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	p := plannerWithVMs(b, workers)
	body, err := json.Marshal(api.FirewallPolicyOf(blocklist(prefixes)))
	must(err)
	runtime.GC()
	return threadCPU(func() {
		request, err := api.Decode[api.FirewallPolicy](body)
		must(err)
		policy := request.Apply(nil)
		must(model.CheckLimits(nil, policy))
		value, err := json.Marshal(policy)
		must(err)
		read := &model.FirewallPolicy{}
		must(json.Unmarshal(value, read))
		for p.put(read); p.Busy(); {
			p.Step()
		}
	})
}
