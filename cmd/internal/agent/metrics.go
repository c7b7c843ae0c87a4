package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

type metrics struct {
	registry                *prometheus.Registry
	expiry, egressFault     prometheus.Gauge
	renewals, dropped       prometheus.Counter
	failing, entries, limit *prometheus.GaugeVec
	logLines                prometheus.Counter
	queries, lostLines      *prometheus.CounterVec
}

func newMetrics() *metrics {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	with := promauto.With(registry)
	return &metrics{
		registry: registry,
		expiry: with.NewGauge(prometheus.GaugeOpts{
			Name: "kvnet_agent_certificate_expiry_timestamp_seconds", Help: "When the node's certificate expires; 0 before the first one.",
		}),
		egressFault: with.NewGauge(prometheus.GaugeOpts{
			Name: "kvnet_agent_egress_fault", Help: "1 if the host does not forward the node egress to the outside.",
		}),
		renewals: with.NewCounter(prometheus.CounterOpts{
			Name: "kvnet_agent_certificate_renewals_total", Help: "Certificates received.",
		}),
		dropped: with.NewCounter(prometheus.CounterOpts{
			Name: "kvnet_agent_tunnel_packets_dropped_total", Help: "Packets dropped by the tunnel filter.",
		}),
		queries: with.NewCounterVec(prometheus.CounterOpts{
			Name: "kvnet_agent_dns_queries_total", Help: "DNS queries of VMs, by result: local or forwarded.",
		}, []string{"result"}),
		logLines: with.NewCounter(prometheus.CounterOpts{
			Name: "kvnet_agent_connection_log_lines_total", Help: "Connections written to the connection log.",
		}),
		lostLines: with.NewCounterVec(prometheus.CounterOpts{
			Name: "kvnet_agent_connection_log_lost_total", Help: "Lines missing from the connection log, by reason: rate, switch, unknown or output.",
		}, []string{"reason"}),
		failing: with.NewGaugeVec(prometheus.GaugeOpts{
			Name: "kvnet_agent_task_failing", Help: "1 if the last attempt of a task failed.",
		}, []string{"task"}),
		entries: with.NewGaugeVec(prometheus.GaugeOpts{
			Name: "kvnet_agent_conntrack_entries", Help: `Entries in a zone of kvnet that is in use, or with zone="all" in the whole table.`,
		}, []string{"datapath", "zone"}),
		limit: with.NewGaugeVec(prometheus.GaugeOpts{
			Name: "kvnet_agent_conntrack_limit", Help: "The limit of these entries.",
		}, []string{"datapath", "zone"}),
	}
}

// serveHTTP serves metrics and probes until ctx ends.
func (a *agent) serveHTTP(ctx context.Context) error {
	ln, err := new(net.ListenConfig).Listen(ctx, "tcp", a.c.MetricsListen)
	if err != nil {
		return fmt.Errorf("--metrics-listen: %w", err)
	}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(a.metrics.registry, promhttp.HandlerOpts{}))
	mux.HandleFunc("GET /livez", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		err := a.ready()
		if _, ok := errors.AsType[unserved](err); ok {
			// It counts as ready, because one such host would block every rolling update of the agents.
			fmt.Fprintln(w, "degraded:", err)
		} else if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	server := &http.Server{Handler: mux, ReadTimeout: 10 * time.Second, WriteTimeout: 30 * time.Second, IdleTimeout: 2 * time.Minute}
	defer context.AfterFunc(ctx, func() { server.Close() })()
	if err := server.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve metrics: %w", err)
	}
	return nil
}

// ready returns nil if the host is prepared. Unreachable servers do not change that.
func (a *agent) ready() error {
	if creds := a.credentials.Load(); creds == nil || time.Now().After(creds.Leaf.NotAfter) {
		if err := a.status.check(taskCertificate); err != nil {
			return err
		}
		return errors.New("the certificate has expired")
	}
	if err := a.status.check(taskConntrack); errors.Is(err, context.DeadlineExceeded) { // ovs-vswitchd hangs
		return err
	}
	return a.status.check(taskState, taskPlugin, taskFilter, taskOVSDB)
}
