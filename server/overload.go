package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"kvnet/server/overload"
)

// loadCounters needs an open store.
func (s *server) loadCounters() overload.Counters {
	t, _ := s.node.Store().Leader()
	syncs, slow := overload.Syncs()
	return overload.Counters{Term: t.Term, Stalled: s.node.Stalled(), Paused: s.node.Paused(), Syncs: syncs, SlowSyncs: slow}
}

func (s *server) registerLoadMetrics(r prometheus.Registerer) {
	counter := func(name, help string, value func() float64) {
		r.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, value))
	}
	counter("kvnet_stalled_seconds_total", "Time for which this server could not run, counting stalls from 250 ms to 5 s.", func() float64 {
		return s.node.Stalled().Seconds()
	})
	counter("kvnet_store_syncs_total", "Syncs of the embedded store's log.", func() float64 {
		all, _ := overload.Syncs()
		return float64(all)
	})
	counter("kvnet_store_slow_syncs_total", "Syncs of the embedded store's log that took over 128 ms.", func() float64 {
		_, slow := overload.Syncs()
		return float64(slow)
	})
}
