package main

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"kvnet/server/servertest"
	"kvnet/southbound/openflow/oftest"
)

// config holds the name, directory and addresses of a test's server.
type config struct {
	name, dataDir                                                        string
	restListen, openflowListen, metricsListen, storeListen, gossipListen string
}

// newConfig chooses free addresses for a server.
func newConfig(t *testing.T, name, dir string) *config {
	t.Helper()
	c := &config{name: name, dataDir: dir}
	for _, a := range []*string{&c.restListen, &c.openflowListen, &c.metricsListen, &c.storeListen, &c.gossipListen} {
		*a = freePort(t)
	}
	return c
}

// commandLine returns the arguments that start the server.
func (c *config) commandLine(more ...string) []string {
	return append([]string{
		"server", "--name", c.name, "--data-dir", c.dataDir, "--rest-listen", c.restListen,
		"--openflow-listen", c.openflowListen, "--metrics-listen", c.metricsListen, "--store-listen", c.storeListen,
		"--gossip-listen", c.gossipListen, "--gossip-preset", "rack", "--manage-bridges=false",
	}, more...)
}

// start runs a server in this process until the test ends.
func start(t *testing.T, dir string, args ...string) *config {
	t.Helper()
	c, cmd := newConfig(t, "test", dir), root()
	cmd.SetArgs(c.commandLine(args...))
	cmd.SetErr(io.Discard)
	servertest.Start(t, c.restListen, cmd.ExecuteContext)
	return c
}

var freePort, eventually = servertest.FreePort, servertest.Eventually

func call(t *testing.T, c *config, method, path, body string) (int, string) {
	t.Helper()
	return servertest.Call(t, c.restListen, method, path, body)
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
	if out, err := command(t, "cluster", "raise-epoch", "--url", "http://"+c.restListen); err != nil || !strings.HasPrefix(out, "The epoch is ") {
		t.Fatal(out, err)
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
	_, err := kvnet(t, "cluster", "raise-epoch", "--url", "http://"+c.restListen)
	if err == nil || !strings.Contains(err.Error(), "401") {
		t.Errorf("error %v", err)
	}
}

func TestAZoneBaseAboveTheRangeStartsWithAWarning(t *testing.T) {
	for base, want := range map[string]bool{"16382": false, "16383": true, "20000": true, "65534": true} {
		t.Run(base, func(t *testing.T) {
			c := start(t, t.TempDir(), "--snat-zone-base", base)
			_, internals := call(t, c, http.MethodPost, "/kvnet/v1/internals", "")
			if got := strings.Contains(internals, `level=WARN msg=\"--snat-zone-base`); got != want {
				t.Errorf("warning in the log: %t, want %t", got, want)
			}
		})
	}
}
