package rest

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
)

// trafficMetricsPath is apart from /metrics because each scrape reads the switches.
const trafficMetricsPath = "/metrics/traffic"

// maxExported is how many objects of each kind have series, and how many members of all load balancers.
const maxExported = 5000

// The label tenant has the Kubernetes namespace. Prometheus sets the label namespace, to that of the server's pod.
var (
	objectLabels = []string{"kind", "key", "name", "direction", "tenant"}
	memberLabels = []string{"loadbalancer", "member", "direction", "tenant"}

	trafficBytes   = prometheus.NewDesc("kvnet_traffic_bytes_total", "Bytes of a port, router, floating IP or load balancer.", objectLabels, nil)
	trafficPackets = prometheus.NewDesc("kvnet_traffic_packets_total", "Packets of a port, router, floating IP or load balancer.", objectLabels, nil)
	memberBytes    = prometheus.NewDesc("kvnet_traffic_member_bytes_total", "Bytes of a load balancer member.", memberLabels, nil)
	memberPackets  = prometheus.NewDesc("kvnet_traffic_member_packets_total", "Packets of a load balancer member.", memberLabels, nil)
	trafficDrops   = prometheus.NewDesc("kvnet_traffic_drops_total", "Dropped packets of a port or router.", []string{"kind", "key", "name", "reason", "tenant"}, nil)
	trafficOmitted = prometheus.NewDesc("kvnet_traffic_omitted", "Objects without series: over the limit, or on a switch that did not respond.", []string{"kind"}, nil)
)

// trafficMetrics collects the traffic of objects, on the leader.
type trafficMetrics struct {
	db    *state.DB
	read  TrafficReader
	limit int
}

func (m trafficMetrics) handler() http.Handler {
	r := prometheus.NewRegistry()
	if m.read != nil {
		r.MustRegister(m)
	}
	return promhttp.HandlerFor(r, promhttp.HandlerOpts{MaxRequestsInFlight: 2})
}

// Describe implements prometheus.Collector.
func (trafficMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{trafficBytes, trafficPackets, memberBytes, memberPackets, trafficDrops, trafficOmitted} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (m trafficMetrics) Collect(ch chan<- prometheus.Metric) {
	db, omitted := m.db.Snapshot(), map[string]int{}
	var objects []model.Object
	for _, kind := range api.TrafficKinds {
		all := slices.SortedFunc(db.Objects(kind), oldestFirst)
		kept := fairShare(all, m.limit, model.NamespaceOf)
		objects, omitted[string(kind)] = append(objects, kept...), len(all)-len(kept)
	}
	items, err := m.read(context.Background(), objects)
	if err != nil {
		return // not the leader
	}
	var members []memberTraffic
	for _, t := range items {
		if len(t.Unread) > 0 { // a partial sum would look like a reset
			omitted[t.Kind]++
			continue
		}
		object := db.Get(model.Kind(t.Kind), t.Key)
		collectTraffic(ch, t, model.NamespaceOf(object))
		for _, member := range t.Members {
			members = append(members, memberTraffic{member, object})
		}
	}
	kept := fairShare(members, m.limit, func(t memberTraffic) string { return model.NamespaceOf(t.balancer) })
	omitted["member"] = len(members) - len(kept)
	for _, t := range kept {
		t.collect(ch)
	}
	for kind, n := range omitted {
		ch <- prometheus.MustNewConstMetric(trafficOmitted, prometheus.GaugeValue, float64(n), kind)
	}
}

// fairShare returns at most limit items. Namespaces take turns, each in the given order, so that none crowds out another.
func fairShare[T any](items []T, limit int, namespace func(T) string) []T {
	var rounds [][]T
	turns := map[string]int{}
	for _, item := range items {
		ns := namespace(item)
		if turns[ns] == len(rounds) {
			rounds = append(rounds, nil)
		}
		rounds[turns[ns]] = append(rounds[turns[ns]], item)
		turns[ns]++
	}
	return slices.Concat(rounds...)[:min(len(items), limit)]
}

// oldestFirst keeps new objects from displacing the series of their namespace.
func oldestFirst(a, b model.Object) int {
	return cmp.Or(cmp.Compare(a.Revisions().Created, b.Revisions().Created), strings.Compare(a.Key(), b.Key()))
}

func emitCounter(ch chan<- prometheus.Metric, d *prometheus.Desc, value uint64, labels ...string) {
	metric, err := prometheus.NewConstMetric(d, prometheus.CounterValue, float64(value), labels...)
	if err != nil {
		metric = prometheus.NewInvalidMetric(d, err)
	}
	ch <- metric
}

func collectTraffic(ch chan<- prometheus.Metric, t api.Traffic, tenant string) {
	for direction, c := range map[string]*api.TrafficCounter{"sent": &t.Sent, "received": &t.Received, "routed": t.Routed} {
		if c != nil {
			emitCounter(ch, trafficBytes, c.Bytes, t.Kind, t.Key, t.Name, direction, tenant)
			emitCounter(ch, trafficPackets, c.Packets, t.Kind, t.Key, t.Name, direction, tenant)
		}
	}
	for _, d := range t.Drops {
		emitCounter(ch, trafficDrops, d.Packets, t.Kind, t.Key, t.Name, d.Reason, tenant)
	}
}

type memberTraffic struct {
	api.MemberTraffic
	balancer model.Object
}

func (t memberTraffic) collect(ch chan<- prometheus.Metric) {
	for direction, c := range map[string]api.TrafficCounter{"sent": t.Sent, "received": t.Received} {
		emitCounter(ch, memberBytes, c.Bytes, t.balancer.Key(), t.Address, direction, model.NamespaceOf(t.balancer))
		emitCounter(ch, memberPackets, c.Packets, t.balancer.Key(), t.Address, direction, model.NamespaceOf(t.balancer))
	}
}
