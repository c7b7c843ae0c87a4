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

var (
	objectLabels = []string{"kind", "key", "name", "direction"}
	memberLabels = []string{"loadbalancer", "member", "direction"}

	trafficBytes   = prometheus.NewDesc("kvnet_traffic_bytes_total", "Bytes of a port, router, floating IP or load balancer.", objectLabels, nil)
	trafficPackets = prometheus.NewDesc("kvnet_traffic_packets_total", "Packets of a port, router, floating IP or load balancer.", objectLabels, nil)
	memberBytes    = prometheus.NewDesc("kvnet_traffic_member_bytes_total", "Bytes of a load balancer member.", memberLabels, nil)
	memberPackets  = prometheus.NewDesc("kvnet_traffic_member_packets_total", "Packets of a load balancer member.", memberLabels, nil)
	trafficDrops   = prometheus.NewDesc("kvnet_traffic_drops_total", "Dropped packets of a port or router.", []string{"kind", "key", "name", "reason"}, nil)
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
	const memberKind = "member"
	db, omitted := m.db.Snapshot(), map[string]int{memberKind: 0}
	var objects []model.Object
	for _, kind := range api.TrafficKinds {
		all := slices.SortedFunc(db.Objects(kind), oldestFirst)
		n := min(len(all), m.limit)
		objects, omitted[string(kind)] = append(objects, all[:n]...), len(all)-n
	}
	items, err := m.read(context.Background(), objects)
	if err != nil {
		return // not the leader
	}
	members := 0
	for _, t := range items {
		if len(t.Unread) > 0 { // a partial sum would look like a reset
			omitted[t.Kind]++
			continue
		}
		n := min(len(t.Members), m.limit-members)
		omitted[memberKind] += len(t.Members) - n
		t.Members, members = t.Members[:n], members+n
		collectTraffic(ch, t)
	}
	for kind, n := range omitted {
		ch <- prometheus.MustNewConstMetric(trafficOmitted, prometheus.GaugeValue, float64(n), kind)
	}
}

// oldestFirst keeps new objects from displacing the series of others.
func oldestFirst(a, b model.Object) int {
	return cmp.Or(cmp.Compare(a.Revisions().Created, b.Revisions().Created), strings.Compare(a.Key(), b.Key()))
}

func collectTraffic(ch chan<- prometheus.Metric, t api.Traffic) {
	emit := func(d *prometheus.Desc, value uint64, labels ...string) {
		metric, err := prometheus.NewConstMetric(d, prometheus.CounterValue, float64(value), labels...)
		if err != nil {
			metric = prometheus.NewInvalidMetric(d, err)
		}
		ch <- metric
	}
	for direction, c := range map[string]*api.TrafficCounter{"sent": &t.Sent, "received": &t.Received, "routed": t.Routed} {
		if c != nil {
			emit(trafficBytes, c.Bytes, t.Kind, t.Key, t.Name, direction)
			emit(trafficPackets, c.Packets, t.Kind, t.Key, t.Name, direction)
		}
	}
	for _, d := range t.Drops {
		emit(trafficDrops, d.Packets, t.Kind, t.Key, t.Name, d.Reason)
	}
	for _, m := range t.Members {
		for direction, c := range map[string]api.TrafficCounter{"sent": m.Sent, "received": m.Received} {
			emit(memberBytes, c.Bytes, t.Key, m.Address, direction)
			emit(memberPackets, c.Packets, t.Key, m.Address, direction)
		}
	}
}
