package node

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/cluster/store"
)

// storeMetrics publishes how long the store's operations take and how they end.
type storeMetrics struct{ seconds *prometheus.HistogramVec }

func newStoreMetrics(r prometheus.Registerer) storeMetrics {
	m := storeMetrics{prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "kvnet_store_operation_seconds", Help: "Duration of store operations, by kind and result.",
		Buckets: prometheus.ExponentialBuckets(0.0001, 2, 16),
	}, []string{"operation", "result"})}
	r.MustRegister(m.seconds)
	return m
}

// Operation implements store.Observer.
func (m storeMetrics) Operation(op store.Op, took time.Duration, err error) {
	m.seconds.WithLabelValues(string(op), outcome(err)).Observe(took.Seconds())
}
