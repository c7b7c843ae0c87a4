package agent

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
)

// isCopy is what kvnet check says on a restored server once it is certain that the original runs.
const isCopy = "the store is a copy"

// elsewhere is the address of the machine that restoreElsewhere adds.
const elsewhere = "192.0.2.210"

// restoreElsewhere starts a server with the first server's flags and a backup, on a new machine.
func (s *site) restoreElsewhere(backup string, flags ...string) *server.Server {
	s.T.Helper()
	c := s.Server.Config
	c.Host, c.Dir = elsewhere, filepath.Join(s.Lab.Dir, "elsewhere")
	c.Args = slices.Concat(c.Args, []string{"--advertise", c.Host}, flags)
	var err error
	c.NS, err = s.Bare.Bare.AddServer(s.Ctx, "elsewhere", c.Host)
	s.NoError(err)
	restored, err := server.New(c)
	s.NoError(err)
	s.RestoreOn(restored, backup)
	s.T.Cleanup(func() { s.NoError(errors.Join(restored.Stop(), restored.CheckLog())) })
	s.NoError(restored.Start(s.Ctx))
	return restored
}

// waitFindingOn waits until kvnet check on a server has a text.
func (s *site) waitFindingOn(on *server.Server, text string) {
	s.T.Helper()
	harness.Eventually(s.T, 2*timeout, "the findings of "+on.Host, func() error {
		_, body, err := on.Do(s.Ctx, http.MethodGet, "/kvnet/v1/check", nil)
		return errors.Join(err, testsite.Contains(string(body), text))
	})
}

// expectCopy checks what a copy responds while its original runs.
func (s *site) expectCopy(restored *server.Server) {
	s.T.Helper()
	const connected = `node w\d is connected to ssl:192\.0\.2\.\d+`
	for _, c := range []struct {
		command string
		fails   bool
		want    string
	}{
		{"trace --from 10.0.0.1 --to 10.0.0.2", true, isCopy},
		{"wait nodes --all --timeout 0", true, isCopy},
		{"adopt", false, "seems to be running: " + connected},
		{"adopt --yes", true, "still runs: " + connected},
	} {
		out, err := s.Client(restored, strings.Fields(c.command)...).CombinedOutput()
		s.T.Logf("kvnet %s:\n%s", c.command, out)
		if (err != nil) != c.fails || !regexp.MustCompile(c.want).Match(out) {
			s.T.Errorf("kvnet %s ends with %v; want failure %t, and %q", c.command, err, c.fails, c.want)
		}
	}
}

// use sends the test's later requests to another server.
func (s *site) use(other *server.Server) { s.Server, s.Servers[0] = other, other }

func TestACopyLeavesTheSwitchesToTheRunningCluster(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		short   bool
		servers int
		restore func(s *site, backup string) *server.Server
	}{
		{"on another machine", true, 1, func(s *site, backup string) *server.Server { return s.restoreElsewhere(backup) }},
		{"with the original's address in its flags", false, 1, func(s *site, backup string) *server.Server {
			return s.restoreElsewhere(backup, "--openflow-advertise", s.Server.Host)
		}},
		{"cut off from the nodes at first", false, 1, func(s *site, backup string) *server.Server {
			for _, node := range s.Nodes() {
				reconnect := s.rejectServer(node, elsewhere, "meta l4proto tcp")
				defer reconnect()
			}
			restored := s.restoreElsewhere(backup)
			s.waitFindingOn(restored, "none of its nodes can be read")
			return restored
		}},
		{"in place of one of three servers", false, 3, func(s *site, backup string) *server.Server {
			third := s.Servers[2]
			s.RestoreOn(third, backup)
			s.NoError(third.Start(s.Ctx))
			s.Eventually("the switches connect to the copy", func() error {
				_, body, err := third.Do(s.Ctx, http.MethodGet, "/kvnet/v1/switches", nil)
				return errors.Join(err, testsite.Contains(string(body), "the store"))
			})
			return third
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			harness.LongUnless(t, c.short)
			t.Parallel()
			s := newSite(t, lab.BareConfig{Workers: 2}, c.servers, agentListen, tlsOnly)
			s.StartAgentsOn(s.Nodes())
			s.waitComplete(s.Nodes()...)
			s.addTenant(1)
			backup := s.SaveBackup()
			newer := s.addTenant(2)

			restored := c.restore(s, backup)
			s.waitFindingOn(restored, isCopy)
			s.expectCopy(restored)
			s.addTenant(3) // the original still writes bridges and rules
			s.NoError(probe.Ping(s.Within(timeout), newer.vm1.NS, vm2IP))
		})
	}
}

// A copy that followed Kubernetes would write statuses and addresses there, as its original does.
func TestACopyLeavesKubernetesToTheRunningCluster(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := newSite(t, lab.BareConfig{Workers: 1}, 1)
	s.waitComplete(s.Nodes()...)
	var listener net.Listener
	s.NoError(s.Server.NS.Do(func() (err error) {
		listener, err = new(net.ListenConfig).Listen(s.Ctx, "tcp", s.Server.Host+":0")
		return err
	}))
	var requests atomic.Int64
	apiServer := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		w.WriteHeader(http.StatusServiceUnavailable)
	})}}
	apiServer.Start()
	t.Cleanup(apiServer.Close)
	const kubeconfig = `{"current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c"}}], "clusters": [{"name": "c", "cluster": {"server": %q}}]}`
	file := filepath.Join(t.TempDir(), "kubeconfig")
	s.NoError(os.WriteFile(file, fmt.Appendf(nil, kubeconfig, apiServer.URL), 0o600))

	restored := s.restoreElsewhere(s.SaveBackup(), "--kubeconfig", file)
	s.waitFindingOn(restored, isCopy)
	if n := requests.Load(); n > 0 {
		t.Fatalf("the copy has sent %d requests to Kubernetes", n)
	}

	s.NoError(s.Server.Stop())
	s.use(restored)
	s.Must(s.Ctx, http.MethodPost, "/kvnet/v1/adopt", testbed.Object{"dryRun": false})
	s.Eventually("the adoption starts the watch", func() error {
		if requests.Load() == 0 {
			return errors.New("no request has arrived")
		}
		return nil
	})
}

func TestACopyTakesOverOnlyByAdoption(t *testing.T) {
	harness.Long(t)
	testenv.Alone(t)
	s := newSite(t, lab.BareConfig{Gateways: 1, Workers: 2}, 1)
	s.waitComplete(s.Nodes()...)
	older := s.addTenant(1)
	backup := s.SaveBackup()
	newer := s.addTenant(2)
	s.addRouter(newer)
	requireNoLoss := s.startTraffic(newer)

	restored := s.restoreElsewhere(backup)
	s.waitFindingOn(restored, isCopy)
	s.NoError(errors.Join(s.Server.Stop(), restored.Stop(), restored.Start(s.Ctx)))
	s.use(restored)
	s.Eventually("the nodes have lost the original", func() error {
		return testsite.Contains(s.Shell(w1, "ovs-vsctl --bare --columns=is_connected list controller"), "false")
	})
	s.waitFindingOn(restored, isCopy)
	s.Must(s.Ctx, http.MethodPost, "/kvnet/v1/adopt", testbed.Object{"dryRun": true})
	requireNoLoss()

	s.Must(s.Ctx, http.MethodPost, "/kvnet/v1/adopt", testbed.Object{"dryRun": false})
	s.addTenant(3)
	s.NoError(probe.Ping(s.Within(timeout), older.vm1.NS, vm2IP))
	s.waitFindings(isCopy, 0)
}

func TestARestoreOnAnotherMachineNeedsNoAdoption(t *testing.T) {
	testenv.Alone(t)
	for name, switchDown := range map[string]bool{"all nodes up": false, "a dead switch has left its status behind": true} {
		t.Run(name, func(t *testing.T) {
			harness.LongUnless(t, !switchDown)
			const w3 = "w3"
			s := newSite(t, lab.BareConfig{Gateways: 1, Workers: 3}, 1)
			s.waitComplete(s.Nodes()...)
			red := s.addTenant(1)
			s.addRouter(red)
			s.Eventually("w3 shows its connection", func() error {
				return testsite.Contains(s.Shell(w3, "ovs-vsctl --bare --columns=is_connected list controller br-int"), "true")
			})
			if switchDown {
				s.NoError(s.Node(w3).KillSwitch())
			}
			backup := s.SaveBackup()
			requireNoLoss := s.startTraffic(red)

			s.NoError(s.Server.Kill())
			s.use(s.restoreElsewhere(backup))
			harness.Eventually(t, 2*timeout, "the restored server takes the switches", func() error {
				_, body, err := s.Do(s.Ctx, http.MethodGet, "/kvnet/v1/flows", nil)
				return errors.Join(err, testsite.Contains(string(body), "installed"))
			})
			requireNoLoss()
			s.addVMOn(w2, red)
		})
	}
}
