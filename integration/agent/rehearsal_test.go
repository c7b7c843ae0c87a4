package agent

import (
	"errors"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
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

// addElsewhere returns a server with the first server's flags on a new machine. It is not started.
func (s *site) addElsewhere(flags ...string) *server.Server {
	s.T.Helper()
	c := s.Server.Config
	c.Host, c.Dir = elsewhere, filepath.Join(s.Lab.Dir, "elsewhere")
	c.Args = slices.Concat(c.Args, []string{"--advertise", c.Host}, flags)
	var err error
	c.NS, err = s.Bare.Bare.AddServer(s.Ctx, "elsewhere", c.Host)
	s.NoError(err)
	added, err := server.New(c)
	s.NoError(err)
	s.T.Cleanup(func() { s.NoError(errors.Join(added.Stop(), added.CheckLog())) })
	return added
}

// restoreElsewhere starts that server with a backup.
func (s *site) restoreElsewhere(backup string) *server.Server {
	s.T.Helper()
	restored := s.addElsewhere()
	s.RestoreOn(restored, backup)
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
	const connected = `node w\d is connected to (ssl|tcp):192\.0\.2\.\d+`
	for _, c := range []struct {
		command string
		fails   bool
		want    string
	}{
		{"trace --from 10.0.0.1 --to 10.0.0.2", true, isCopy},
		{"wait nodes --all --timeout 0", true, isCopy},
		{"adopt --yes", true, "still runs: " + connected},
		{"adopt", false, "seems to be running: " + connected}, // the nodes' statuses are current by now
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
