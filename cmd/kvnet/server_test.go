package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/pflag"

	"kvnet/integration/freeport"
	"kvnet/southbound/openflow/oftest"
)

// config holds the name, directory and addresses of a test's server.
type config struct {
	name, dataDir                                                                           string
	restListen, openflowListen, openflowTLSListen, metricsListen, storeListen, gossipListen string
}

// start runs a server until the test ends and returns its settings.
func start(t *testing.T, dir string) *config {
	t.Helper()
	return startWith(t, dir, prometheus.NewRegistry())
}

// startWith is start with the metrics in a registry of the test's, and with settings
// that the test changes.
func startWith(t *testing.T, dir string, registry *prometheus.Registry, change ...func(*serverFlags)) *config {
	t.Helper()
	c := &serverFlags{}
	c.flags(pflag.NewFlagSet("test", pflag.ContinueOnError))
	c.Name, c.DataDir, c.manageBridges = "test", dir, false
	for _, a := range []*string{&c.restListen, &c.openflowListen, &c.metricsListen, &c.StoreListen} {
		*a = freePort(t)
	}
	for _, f := range change {
		f(c)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- runWith(ctx, c, slog.New(slog.DiscardHandler), registry) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("the server ended with: %v", err)
		}
	})
	eventually(t, "ready", func() bool {
		resp, err := http.Get("http://" + c.restListen + "/readyz")
		if err != nil {
			return false
		}
		defer func() { _ = resp.Body.Close() }()
		return resp.StatusCode == http.StatusOK
	})
	return &config{restListen: c.restListen, openflowListen: c.openflowListen, openflowTLSListen: c.openflowTLSListen}
}

func freePort(t *testing.T) string {
	t.Helper()
	at, err := freeport.Address()
	if err != nil {
		t.Fatal(err)
	}
	return at
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("not in time: %s", what)
		}
	}
}

func call(t *testing.T, c *config, method, path, body string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+c.restListen+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.SetBasicAuth("onos", "rocks")
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(b)
}

// role is the role and generation of the only switch.
func role(t *testing.T, c *config) (string, uint64) {
	t.Helper()
	_, body := call(t, c, http.MethodGet, "/kvnet/v1/switches", "")
	var v struct {
		Switches []struct {
			Role       string
			Generation uint64
		}
	}
	if err := json.Unmarshal([]byte(body), &v); err != nil {
		t.Fatalf("%s: %v", body, err)
	}
	if len(v.Switches) != 1 {
		return "", 0
	}
	return v.Switches[0].Role, v.Switches[0].Generation
}

// A data directory that was put back to an earlier state has the epoch that the switches
// know, and an earlier term.
func TestRaisingTheEpochWinsSwitchesBackThatKnowALaterTerm(t *testing.T) {
	c := start(t, t.TempDir())
	s := oftest.New(0xa1, "p1")
	s.Keep(t, address(t, c.openflowListen))
	var generation uint64
	eventually(t, "MASTER", func() bool {
		var r string
		r, generation = role(t, c)
		return r == "MASTER"
	})
	s.SetGeneration(generation + 100)
	s.Disconnect()
	eventually(t, "not ready, with what to do", func() bool {
		code, body := call(t, c, http.MethodGet, "/readyz", "")
		return code == http.StatusServiceUnavailable && strings.Contains(body, "raise-epoch")
	})
	var out bytes.Buffer
	t.Setenv("KVNET_PASSWORD", "rocks")
	if err := raiseEpoch(t.Context(), &out, "http://"+c.restListen, "onos"); err != nil {
		t.Fatal(err)
	}
	if !strings.HasPrefix(out.String(), "The epoch is ") {
		t.Error(out.String())
	}
	eventually(t, "MASTER with the raised epoch, and ready", func() bool {
		r, g := role(t, c)
		code, _ := call(t, c, http.MethodGet, "/readyz", "")
		return r == "MASTER" && g>>32 > generation>>32 && code == http.StatusOK
	})
}

func TestRaiseEpochSaysWhatIsWrong(t *testing.T) {
	c := start(t, t.TempDir())
	t.Setenv("KVNET_PASSWORD", "wrong")
	err := raiseEpoch(t.Context(), io.Discard, "http://"+c.restListen, "onos")
	if err == nil || !strings.Contains(err.Error(), "401") {
		t.Errorf("error %v", err)
	}
}
