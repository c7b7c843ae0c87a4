package server

import (
	"context"
	"log/slog"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/server/servertest"
)

// start runs a server with its metrics in registry until the test ends.
func start(t *testing.T, registry *prometheus.Registry, change ...func(*Config)) *Config {
	t.Helper()
	c := &Config{
		Name: "test", Version: "v1", DataDir: t.TempDir(), GossipListen: "127.0.0.1:7946", StoreListen: servertest.FreePort(t),
		RESTListen: servertest.FreePort(t), OpenFlowListen: servertest.FreePort(t), MetricsListen: servertest.FreePort(t),
		RecentLog: &LogTail{},
	}
	for _, f := range change {
		f(c)
	}
	servertest.Start(t, c.RESTListen, func(ctx context.Context) error { return runWith(ctx, c, slog.New(slog.DiscardHandler), registry) })
	return c
}
