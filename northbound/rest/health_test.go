package rest

import (
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"kvnet/northbound/api"
)

// fixedWatcher is an Inspector whose Kubernetes watcher always reports the same.
type fixedWatcher struct {
	quiet
	report api.KubernetesReport
	err    error
}

func (w fixedWatcher) Kubernetes() (api.KubernetesReport, error) { return w.report, w.err }

func TestHealthzAsksTheWatcher(t *testing.T) {
	t.Parallel()
	apiServer := httptest.NewServer(http.NotFoundHandler())
	defer apiServer.Close()
	notLeading := fixedWatcher{err: errors.New("not the leader")}
	for _, c := range []struct {
		name      string
		watcher   fixedWatcher
		apiConfig bool
		want      string
	}{
		{"connected by kubeconfig", fixedWatcher{report: api.KubernetesReport{Connected: true}}, false, "ok"},
		{"credentials refused", fixedWatcher{report: api.KubernetesReport{Reason: "Unauthorized"}}, true, "error"},
		{"no leader", notLeading, false, "error"},
		{"no leader, API server listens", notLeading, true, "ok"},
	} {
		t.Run(c.name, func(t *testing.T) {
			leader := newLab(t, func(config *Config) { config.Inspector = c.watcher })
			follower := newLab(t, func(config *Config) {
				config.Store, config.DB = leader.store, leader.db
				config.Inspector, config.Leader = notLeading, remoteLeader(leader.server.AnswerPassed)
			})
			if c.apiConfig {
				leader.must(201, "POST", apiConfigPath, httpAPIConfig("127.0.0.1", apiServer.Listener.Addr().(*net.TCPAddr).Port))
			}
			for name, l := range map[string]*lab{"leader": leader, "follower": follower} {
				if got := l.must(200, "GET", nodesPath+"/healthz", "").body; string(got) != `{"apiConfig":"`+c.want+`"}` {
					t.Errorf("%s: %s, want %s", name, got, c.want)
				}
			}
		})
	}
}
