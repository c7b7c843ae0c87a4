package rest

import (
	"errors"
	"strings"
	"testing"

	"kvnet/northbound/api"
)

// kubernetesWatch is an Inspector that tells about Kubernetes.
type kubernetesWatch struct {
	quiet
	report api.KubernetesReport
	err    error
}

func (w *kubernetesWatch) Kubernetes() (api.KubernetesReport, error) { return w.report, w.err }

func TestTheLeaderTellsHowItGetsOnWithKubernetes(t *testing.T) {
	t.Parallel()
	w := &kubernetesWatch{report: api.KubernetesReport{Server: "https://192.0.2.7:6443", Connected: true}}
	l := newLab(t, func(c *Config) { c.Inspector = w })
	if got := string(l.must(200, "GET", ownPath+"/kubernetes", "").body); got != `{"server":"https://192.0.2.7:6443","connected":true,"reason":"","refused":[]}` {
		t.Errorf("%s", got)
	}
	l.must(201, "POST", apiConfigPath, wholeAPIConfig)
	state := func(want string) {
		t.Helper()
		if got := string(l.must(200, "GET", apiConfigPath, "").body); !strings.Contains(got, `"state":"`+want+`"`) {
			t.Errorf("%s, want the state %s", got, want)
		}
	}
	state("CONNECTED")
	w.report.Connected = false
	state("DISCONNECTED")
	w.err = errors.New(`ask "server-2"`)
	state("DISCONNECTED")
	if r := l.must(503, "GET", ownPath+"/kubernetes", ""); !strings.Contains(string(r.body), "server-2") {
		t.Errorf("%s", r.body)
	}
}
