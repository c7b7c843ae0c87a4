package agent

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testapi"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/internal/test/testseed"
	"kvnet/southbound/externalids"
)

// This file is the oracle for copies of the store. It draws how a copy is made, what it reaches, and short outages.

// copyKind is a way to get a second server with the cluster's data.
type copyKind struct {
	name    string
	servers int
	// clone says that the disk is copied. Otherwise a backup is restored.
	clone bool
	// inPlace says that the copy replaces the last server, and not that it has a new machine.
	inPlace bool
}

var copyKinds = []copyKind{
	{name: "a cloned disk", servers: 1, clone: true},
	{name: "a restore elsewhere", servers: 1},
	{name: "a restore beside three servers", servers: 3},
	{name: "a restore in place of one of three servers", servers: 3, inPlace: true},
}

// spare is a worker without VMs, whose switch may restart without any loss.
const spare = "w3"

// copySite has a tenant that is older than the copy of its store, and one that is newer.
type copySite struct {
	*site
	*rand.Rand
	older, newer tenant
	copy         *server.Server
	// kubernetes is watched by the copy alone, and has an object that needs a status.
	kubernetes *testapi.Server
}

func newCopySite(t *testing.T, kind copyKind, random *rand.Rand) *copySite {
	s := &copySite{Rand: random}
	if s.draw(t, "agents") {
		s.site = newSite(t, lab.BareConfig{Workers: 3}, kind.servers, agentListen, tlsOnly)
		s.StartAgentsOn(s.Nodes())
	} else {
		s.site = newSite(t, lab.BareConfig{Workers: 3}, kind.servers)
	}
	s.waitComplete(s.Nodes()...)
	s.older = s.addTenant(1)
	if kind.inPlace {
		s.copy = s.Servers[len(s.Servers)-1]
	} else if s.copy = s.addElsewhere(); s.draw(t, "the original's address in its flags") {
		s.copy.Args = append(s.copy.Args, "--openflow-advertise", s.Server.Host)
	}
	s.startKubernetes()
	if kind.clone {
		s.cloneDisk(s.Server)
		if s.draw(t, "the disk of a release that records no location") {
			s.NoError(os.Remove(filepath.Join(s.copy.DataDir(), "location.json")))
		}
		if s.draw(t, "the original has had later terms") {
			s.NoError(errors.Join(s.Server.Stop(), s.Server.Start(s.Ctx)))
			s.addTenant(9)
		}
	} else {
		s.RestoreOn(s.copy, s.SaveBackup())
	}
	s.newer = s.addTenant(2)
	return s
}

func (s *copySite) draw(t *testing.T, what string) bool {
	drawn := s.IntN(2) == 0
	t.Logf("%s: %t", what, drawn)
	return drawn
}

func (s *copySite) startKubernetes() {
	var listener net.Listener
	s.NoError(s.copy.NS.Do(func() (err error) {
		listener, err = new(net.ListenConfig).Listen(s.Ctx, "tcp", s.copy.Host+":0")
		return err
	}))
	s.kubernetes = testapi.Start(s.T, listener)
	s.NoError(s.kubernetes.Apply(&unstructured.Unstructured{Object: testbed.Object{
		"kind": "Network", "metadata": map[string]any{"namespace": "blue", "name": "app"}, "spec": map[string]any{"cidr": "10.77.0.0/24"},
	}}))
	s.copy.Args = append(s.copy.Args, "--kubeconfig", s.kubernetes.Kubeconfig)
}

// cloneDisk takes a snapshot of a running server's data for the copy.
func (s *copySite) cloneDisk(of *server.Server) {
	s.waitLog(filepath.Join(of.DataDir(), "location.json"), of.Host)
	s.NoError(errors.Join(os.MkdirAll(s.copy.Dir, 0o700), of.Signal(syscall.SIGSTOP)))
	s.NoError(errors.Join(exec.CommandContext(s.Ctx, "cp", "-a", of.DataDir(), s.copy.DataDir()).Run(), of.Signal(syscall.SIGCONT)))
}

// cutOffCopy keeps the copy from reading the nodes. Their switches still connect if they know its address.
func (s *copySite) cutOffCopy() (reconnect func()) {
	var all []func()
	for _, node := range s.Nodes() {
		all = append(all, s.rejectServer(node, s.copy.Host, "tcp dport { 6650, 6651 }"))
	}
	return func() {
		for _, reconnect := range all {
			reconnect()
		}
	}
}

// disturb causes one outage of some seconds, while the copy may be looking for its original.
func (s *copySite) disturb() {
	seconds := func(most int) time.Duration { return time.Duration(1+s.IntN(most)) * time.Second }
	time.Sleep(seconds(9))
	switch length := seconds(6); s.IntN(4) {
	case 0:
		s.T.Logf("the spare switch is down for %s", length)
		s.NoError(s.Node(spare).KillSwitch())
		time.Sleep(length)
		s.NoError(s.Node(spare).StartSwitch(s.Ctx))
	case 1:
		s.T.Logf("the copy is cut off for %s", length)
		defer s.cutOffCopy()()
		time.Sleep(length)
	default:
		s.T.Logf("the original is down for %s", length)
		s.eachOriginal((*server.Server).Kill)
		time.Sleep(length)
		s.eachOriginal((*server.Server).Launch)
		s.NoError(s.Server.WaitReady(s.Ctx))
	}
}

func (s *copySite) eachOriginal(do func(*server.Server) error) {
	for _, original := range s.Servers {
		if original != s.copy {
			s.NoError(do(original))
		}
	}
}

// expectUntouched checks that the copy has written nothing so far.
func (s *copySite) expectUntouched() {
	s.T.Helper()
	s.NoError(probe.Ping(s.Within(timeout), s.newer.vm1.NS, vm2IP))
	if n := s.kubernetes.Writes.Load(); n > 0 {
		s.T.Fatalf("the copy has sent %d writes to Kubernetes", n)
	}
	for _, node := range s.Nodes() {
		if targets := s.Shell(node, "ovs-vsctl get-controller br-int"); strings.Contains(targets, elsewhere) {
			s.T.Fatalf("%s has the controllers %s", node, targets)
		}
	}
}

// expectCopyToServe checks that the copy writes bridges, rules and statuses.
func (s *copySite) expectCopyToServe() {
	s.T.Helper()
	s.use(s.copy)
	harness.Eventually(s.T, 2*timeout, "the copy writes to Kubernetes", func() error {
		if s.kubernetes.Writes.Load() == 0 {
			return errors.New("it has not")
		}
		return nil
	})
	s.addTenant(4)
	s.NoError(probe.Ping(s.Within(timeout), s.older.vm1.NS, vm2IP))
}

// forEachCopy runs a test for each kind of copy, with its own draws. The short suite has only the first.
func forEachCopy(t *testing.T, rounds int, test func(*testing.T, *copySite)) {
	t.Parallel()
	seed := testseed.Get(t)
	for i := range rounds * len(copyKinds) {
		kind := copyKinds[i%len(copyKinds)]
		t.Run(fmt.Sprint(kind.name, " ", 1+i/len(copyKinds)), func(t *testing.T) {
			harness.LongUnless(t, i == 0)
			testenv.Separate(t)
			t.Parallel()
			test(t, newCopySite(t, kind, rand.New(rand.NewPCG(seed, uint64(rounds*100+i)))))
		})
	}
}

func TestNoCopyTakesARunningClustersSwitchesOrStatuses(t *testing.T) {
	forEachCopy(t, 2, func(t *testing.T, s *copySite) {
		if s.draw(t, "the copy reads no node at first") {
			reconnect := s.cutOffCopy()
			s.NoError(s.copy.Launch())
			s.waitFindingOn(s.copy, "none of its nodes can be read")
			time.Sleep(5 * time.Second) // nothing marks a write that does not happen
			s.expectUntouched()
			reconnect()
		} else {
			s.NoError(s.copy.Launch())
		}
		s.disturb()
		s.waitFindingOn(s.copy, isCopy)
		s.addTenant(3) // the original still writes bridges and rules
		s.expectUntouched()
		if testing.Short() {
			return
		}
		s.expectCopy(s.copy)
		s.eachOriginal((*server.Server).Kill)
		if s.copy.Host == elsewhere { // a copy stays one through a restart
			s.copy.Args = append(s.copy.Args, "--openflow-advertise", elsewhere)
			s.NoError(errors.Join(s.copy.Stop(), s.copy.Launch()))
			s.waitFindingOn(s.copy, isCopy)
		}
		s.NoError(s.copy.Write(s.Ctx, http.MethodPost, "/kvnet/v1/adopt", testbed.Object{"dryRun": false}))
		s.expectCopyToServe()
	})
}

func TestACopyOfALostClusterServesWithoutAStep(t *testing.T) {
	harness.Long(t)
	forEachCopy(t, 1, func(t *testing.T, s *copySite) {
		s.eachOriginal((*server.Server).Kill)
		if s.copy.Host == elsewhere { // the switches could not reach it at the original's address
			s.copy.Args = append(s.copy.Args, "--openflow-advertise", elsewhere)
		}
		began := time.Now()
		s.NoError(s.copy.Launch())
		harness.Eventually(t, 2*timeout, "the copy has the switches", func() error {
			_, body, err := s.copy.Do(s.Ctx, http.MethodGet, "/kvnet/v1/flows", nil)
			return errors.Join(err, testsite.Contains(string(body), `"state":"installed"`))
		})
		t.Logf("it serves after %s", time.Since(began).Round(time.Second))
		s.expectCopyToServe()
	})
}

// A clone of one of three servers has no quorum of its own, but its original's name and vote.
func TestACloneOfAMemberLeavesItsPlaceToTheOriginal(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := &copySite{site: newSite(t, lab.BareConfig{Workers: 2}, 3)}
	s.waitComplete(s.Nodes()...)
	s.copy = s.addElsewhere()
	s.cloneDisk(s.Server)
	s.NoError(s.copy.Launch())
	select {
	case <-s.copy.Done():
	case <-time.After(timeout):
		t.Errorf("the clone still runs:\n%s", s.copy.LogTail())
	}
	s.NoError(testsite.Contains(s.copy.LogTail(), "if the disk is a clone"))
	s.addTenant(1)
	s.NoError(s.Servers[2].Stop())
	s.addTenant(2) // which needs the original's vote
}

// A server records its location only when a switch obeys it. The adoption after a rebuild can begin a term before that.
func TestANewTermDoesNotSuspectAServerThatNoSwitchHasReached(t *testing.T) {
	t.Parallel()
	ctx := harness.Context(t, 5*time.Minute)
	s := &site{Site: testsite.NewEmpty(t, ctx, lab.BareConfig{Workers: 1}, harness.Options{Members: 1})}
	s.rejectServer(w1, s.Server.Host, "tcp sport 6653")
	s.Must(ctx, http.MethodPost, server.NodePath, s.NodeBody())
	const readGeneration = "ovs-vsctl --if-exists get Open_vSwitch . external_ids:" + externalids.Term
	s.waitReason(w1, "connect")
	first := s.Shell(w1, readGeneration)
	s.Must(ctx, http.MethodPost, "/kvnet/v1/cluster/raise-epoch", nil)
	harness.Eventually(t, 2*timeout, "the next term manages the host", func() error {
		if s.Shell(w1, readGeneration) == first {
			return fmt.Errorf("its generation is still %s", first)
		}
		return nil
	})
	if log := s.Server.LogTail(); strings.Contains(log, "has moved") {
		t.Errorf("the server takes itself for a copy:\n%s", log)
	}
}
