package server

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/diagnosis/check"
)

var (
	problemsDesc = prometheus.NewDesc("kvnet_problems",
		"Problems of kvnet check with servers, nodes, gateways and switches, by check. Those of tenants' objects do not count.", []string{"check"}, nil)
	freeAddressesDesc = prometheus.NewDesc("kvnet_pool_free_addresses", "Free addresses in a pool of a FLAT or VLAN network.", []string{"network", "pool"}, nil)
)

// problemGauges are computed for a scrape, so they cost nothing without one.
type problemGauges struct {
	latest    atomic.Pointer[problemMetrics]
	computing atomic.Bool
}

type problemMetrics struct {
	metrics []prometheus.Metric
	expires time.Time
}

const (
	// problemsTimeout stays within Prometheus's default timeout, although a server may not respond.
	problemsTimeout = 3 * time.Second
	// A result is kept for longer in a larger site, which bounds the cost. It does not depend on how long the check took, or a
	// busy server would show an outage for minutes after its end.
	problemsAgePerObject = 10 * time.Millisecond
	problemsMaxAge       = 2 * time.Minute
)

// collect publishes the gauges. A scrape beside another one gets the last result.
func (g *problemGauges) collect(d diagnoser, ch chan<- prometheus.Metric) {
	if latest := g.latest.Load(); (latest == nil || time.Now().After(latest.expires)) && g.computing.CompareAndSwap(false, true) {
		defer g.computing.Store(false)
		g.latest.Store(computeProblems(d))
	}
	if latest := g.latest.Load(); latest != nil {
		for _, m := range latest.metrics {
			ch <- m
		}
	}
}

func computeProblems(d diagnoser) *problemMetrics {
	ctx, cancel := context.WithTimeout(context.Background(), problemsTimeout)
	defer cancel()
	out := &problemMetrics{expires: time.Now()}
	counts := map[string]float64{"node": 0} // the metric is never absent on a leader
	findings := d.checkWith(ctx, func(s check.Sources) []api.Finding {
		objects := s.DB.Len(model.KindNode) + s.DB.Len(model.KindRouter) + s.DB.Len(model.KindPort)
		out.expires = time.Now().Add(min(time.Duration(objects)*problemsAgePerObject, problemsMaxAge))
		out.metrics = freeAddresses(s.DB)
		return check.Infrastructure(s)
	})
	for _, f := range findings {
		if f.Severity == api.SeverityProblem {
			counts[f.Check]++
		}
	}
	for name, count := range counts {
		out.metrics = append(out.metrics, prometheus.MustNewConstMetric(problemsDesc, prometheus.GaugeValue, count, name))
	}
	return out
}

// freeAddresses leaves out tunnel networks, whose pools their own tenants widen.
func freeAddresses(db state.Snapshot) (metrics []prometheus.Metric) {
	for n := range db.Networks() {
		if n.Type.IsTunnel() {
			continue
		}
		for _, pool := range diagnosis.PoolsOf(db.View, n) {
			field := "ipPool"
			if pool.Floating {
				field = "floatingPool"
			}
			if m, err := prometheus.NewConstMetric(freeAddressesDesc, prometheus.GaugeValue, float64(pool.Free), n.ID, field); err == nil { // an id may not be UTF-8
				metrics = append(metrics, m)
			}
		}
	}
	return metrics
}
