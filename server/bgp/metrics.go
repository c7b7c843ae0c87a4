package bgp

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/model"
)

var (
	upDesc       = prometheus.NewDesc("kvnet_bgp_session_up", "1 if this server's BGP session with the peer is established.", []string{"peer"}, nil)
	sessionsDesc = prometheus.NewDesc("kvnet_bgp_sessions_total", "BGP sessions that this server has established with the peer.", []string{"peer"}, nil)
	routesDesc   = prometheus.NewDesc("kvnet_bgp_routes", "Routes that this server announces to the BGP peer.", []string{"peer", "family"}, nil)
)

// Describe implements prometheus.Collector.
func (s *Service) Describe(ch chan<- *prometheus.Desc) {
	ch <- upDesc
	ch <- sessionsDesc
	ch <- routesDesc
}

// Collect implements prometheus.Collector.
func (s *Service) Collect(ch chan<- prometheus.Metric) {
	for _, p := range s.peerings {
		session, routes := p.state()
		peer := p.address.String()
		up := 0.0
		if session.established() {
			up = 1
		}
		ch <- prometheus.MustNewConstMetric(upDesc, prometheus.GaugeValue, up, peer)
		ch <- prometheus.MustNewConstMetric(sessionsDesc, prometheus.CounterValue, float64(p.sessions.Load()), peer)
		for _, family := range model.Families {
			announced := 0
			if slices.Contains(session.families, family) {
				announced = routes[family]
			}
			ch <- prometheus.MustNewConstMetric(routesDesc, prometheus.GaugeValue, float64(announced), peer, family.String())
		}
	}
}
