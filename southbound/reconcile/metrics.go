package reconcile

import (
	"strconv"

	"kvnet/southbound/flow"

	"github.com/prometheus/client_golang/prometheus"
)

// Metrics are the counters of engines. They outlive an engine, because a server
// may lead more than once.
type Metrics struct {
	messages    *prometheus.CounterVec
	bundles     prometheus.Histogram
	refused     prometheus.Counter
	repairs     prometheus.Counter
	mismatches  *prometheus.CounterVec
	recomputed  prometheus.Counter
	differences prometheus.Counter
	waves       *prometheus.CounterVec
}

// NewMetrics makes the counters and publishes them in r, unless that is nil.
func NewMetrics(r prometheus.Registerer) *Metrics {
	m := &Metrics{
		messages: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "kvnet_messages_total",
			Help: "OpenFlow messages applied by switches, by kind."}, []string{"kind"}),
		bundles: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "kvnet_bundle_seconds",
			Help: "Time from the opening of a bundle to the reply to its commit.", Buckets: prometheus.ExponentialBuckets(0.0005, 2, 14)}),
		refused: prometheus.NewCounter(prometheus.CounterOpts{Name: "kvnet_refusals_total",
			Help: "Messages that switches have refused."}),
		repairs: prometheus.NewCounter(prometheus.CounterOpts{Name: "kvnet_audit_repairs_total",
			Help: "Differences on switches that were repaired after an audit or a flow-removed message."}),
		mismatches: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "kvnet_checksum_mismatches_total",
			Help: "Readings of a switch whose rules did not have the expected checksum."}, []string{"reading"}),
		recomputed: prometheus.NewCounter(prometheus.CounterOpts{Name: "kvnet_owners_computed_total",
			Help: "Owners whose rules were computed."}),
		differences: prometheus.NewCounter(prometheus.CounterOpts{Name: "kvnet_recompute_differences",
			Help: "Owners whose full and incremental recomputations differed. It must stay 0."}),
		waves: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "kvnet_waves_total",
			Help: "Changes over several switches, by whether all switches answered in time."}, []string{"result"}),
	}
	if r != nil {
		r.MustRegister(m.messages, m.bundles, m.refused, m.repairs, m.mismatches, m.recomputed, m.differences, m.waves)
	}
	return m
}

var (
	rulesDesc     = prometheus.NewDesc("kvnet_rules", "kvnet rules installed on a switch.", []string{"switch"}, nil)
	tablesDesc    = prometheus.NewDesc("kvnet_table_rules", "kvnet rules installed on a switch, by table.", []string{"switch", "table"}, nil)
	groupsDesc    = prometheus.NewDesc("kvnet_groups", "kvnet groups installed on a switch.", []string{"switch"}, nil)
	conflictsDesc = prometheus.NewDesc("kvnet_conflicts", "Rules overridden by another owner's rule with the same match.", []string{"switch"}, nil)
	holdDownsDesc = prometheus.NewDesc("kvnet_hold_downs", "Ids and addresses whose reuse has waited for a node for more than 10 s.", []string{"node"}, nil)
	waitingDesc   = prometheus.NewDesc("kvnet_waiting_owners", "Rule owners with a missing dependency.", nil, nil)
)

// Describe implements prometheus.Collector.
func (e *Engine) Describe(ch chan<- *prometheus.Desc) {
	ch <- rulesDesc
	ch <- tablesDesc
	ch <- groupsDesc
	ch <- conflictsDesc
	ch <- waitingDesc
	ch <- holdDownsDesc
}

// Collect implements prometheus.Collector.
func (e *Engine) Collect(ch chan<- prometheus.Metric) {
	for _, t := range e.selected(0) {
		status := t.Status()
		d := t.dpid.String()
		for table, n := range status.ByTable {
			if n > 0 {
				ch <- prometheus.MustNewConstMetric(tablesDesc, prometheus.GaugeValue, float64(n), d, strconv.Itoa(table))
			}
		}
		ch <- prometheus.MustNewConstMetric(rulesDesc, prometheus.GaugeValue, float64(status.Rules), d)
		ch <- prometheus.MustNewConstMetric(groupsDesc, prometheus.GaugeValue, float64(status.Groups), d)
		ch <- prometheus.MustNewConstMetric(conflictsDesc, prometheus.GaugeValue, float64(status.Conflicts), d)
	}
	for node, identifiers := range e.HoldDowns() {
		ch <- prometheus.MustNewConstMetric(holdDownsDesc, prometheus.GaugeValue, float64(len(identifiers)), node)
	}
	waiting := map[flow.Owner]bool{}
	for _, p := range e.planner.Catalog.Problems() {
		waiting[p.Owner] = true
	}
	ch <- prometheus.MustNewConstMetric(waitingDesc, prometheus.GaugeValue, float64(len(waiting)))
}
