package bench

import (
	"slices"
	"testing"
	"time"

	"kvnet/handlers/all"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// BenchmarkUnusedFeatures computes the rules of a scene without dnsDomain and clusterIngress, in turns with and without their handlers.
func BenchmarkUnusedFeatures(b *testing.B) {
	db := newLeader(b).db.Snapshot().View
	with := all.Handlers()
	without := slices.DeleteFunc(all.Handlers(), func(h desired.Handler) bool { return h.Name == "dns" || h.Name == "clusteringress" })
	if len(without) != len(with)-2 {
		b.Fatal("a handler has another name")
	}
	var rules [2]int
	var took [2]time.Duration
	for b.Loop() {
		for i, hs := range [][]desired.Handler{without, with} {
			start := time.Now()
			desired.Compute(db.CacheFacts(), func(_ flow.Owner, set flow.Set) { rules[i] += len(set.Rules) }, hs...)
			took[i] += time.Since(start)
		}
	}
	b.ReportMetric(float64(rules[1]-rules[0])/float64(b.N), "more-rules")
	b.ReportMetric(float64(took[1])/float64(took[0]), "time-ratio")
}
