package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"kvnet/model/decide"
)

var (
	encryptionStepDesc    = prometheus.NewDesc("kvnet_encryption_step", "Step of tunnel encryption: 0 off, 1 receive, 2 send, 3 require.", nil, nil)
	encryptionPendingDesc = prometheus.NewDesc("kvnet_encryption_pending_nodes", "Nodes that have yet to turn tunnel encryption fully on or off.", nil, nil)
)

func (c collector) encryption(ch chan<- prometheus.Metric) {
	db := c.s.db.Snapshot()
	cluster := db.Policy().TunnelEncryption()
	pending := 0
	for _, reported := range decide.EncryptionPeers(db.View) {
		if reported.Step != cluster.Goal() {
			pending++
		}
	}
	ch <- prometheus.MustNewConstMetric(encryptionStepDesc, prometheus.GaugeValue, float64(cluster.Step))
	ch <- prometheus.MustNewConstMetric(encryptionPendingDesc, prometheus.GaugeValue, float64(pending))
}
