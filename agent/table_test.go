package agent

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sync/errgroup"

	"kvnet/agent/duty"
	"kvnet/agent/statedir"
	"kvnet/agentapi"
	"kvnet/agentapi/pki"
	"kvnet/internal/test/testenv"
	"kvnet/internal/test/testns"
	"kvnet/southbound/externalids"
	"kvnet/southbound/openflow/ovstest"
)

func TestMain(m *testing.M) { testns.Main(m) }

const (
	greetingFile = "greeting.json"
	greetingKey  = externalids.Agent + "-greeting"
)

var taskGreet = duty.Task{Name: "greet", Goal: "greet", Readiness: duty.MustPass}

// greeter is a duty that the agent does not know. Its result is the test's.
type greeter struct {
	dir    statedir.Dir
	result atomic.Pointer[duty.Result]
}

func (*greeter) Info() duty.Info {
	return duty.Info{Tasks: []duty.Task{taskGreet}, Keys: []string{greetingKey}, Files: []string{greetingFile}}
}

func (g *greeter) Apply(context.Context, duty.Input) duty.Result {
	if err := g.dir.WriteJSON(greetingFile, "hello"); err != nil {
		return taskGreet.Result(err)
	}
	return *g.result.Load()
}

func (*greeter) Cleanup(_ context.Context, removed func(string)) error {
	removed("the greeting")
	return nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// enrol stores the state of a node, so that its agent needs no server.
func enrol(t *testing.T, dir statedir.Dir) {
	t.Helper()
	ca, err := pki.NewAuthority(make([]byte, 32))
	must(t, err)
	certificate, err := ca.IssueServer()
	must(t, err)
	certificate.Leaf, err = x509.ParseCertificate(certificate.Certificate[0])
	must(t, err)
	must(t, dir.WriteCredentials(&statedir.Credentials{Certificate: certificate, ServerCA: ca.ServerCA()}, statedir.Self()))
	must(t, dir.WriteJSON("settings.json", agentapi.Settings{ManagementIP: netip.MustParseAddr("127.0.0.1"), OVSDBPort: agentapi.DefaultOVSDBPort}))
}

func TestADutyInTheTableHasHealthAReportAndCleanup(t *testing.T) {
	sw := ovstest.Start(t)
	c := Config{
		StateDir: t.TempDir(), OVSRunDir: filepath.Dir(sw.Management("any")),
		Servers: []string{"127.0.0.1:8184"}, JoinTokenFile: filepath.Join(t.TempDir(), "none"),
		MetricsListen: "127.0.0.1:9301",
	}
	g := &greeter{dir: statedir.Dir(c.StateDir)}
	g.result.Store(&duty.Result{})
	enrol(t, g.dir)
	withGreeter := func() *node {
		n := newNode(c, slog.New(slog.NewTextHandler(t.Output(), nil)))
		n.table[1].Duties = append(n.table[1].Duties, g)
		return n
	}
	n := withGreeter()
	ctx, cancel := context.WithCancel(t.Context())
	var running errgroup.Group
	running.Go(func() error { return n.run(ctx, c) })
	stop := func() {
		cancel()
		must(t, running.Wait())
	}
	defer stop()

	report := func() string { return sw.Vsctl("get", "open_vswitch", ".", "external_ids") }
	await := func(wants ...string) {
		t.Helper()
		testenv.Eventually(t, "the agent's status", func() error {
			n.table.Wake()
			got := get(c.MetricsListen+"/readyz") + report() + get(c.MetricsListen+"/metrics")
			for _, want := range wants {
				if !strings.Contains(got, want) {
					return fmt.Errorf("%q is not in %s", want, got)
				}
			}
			return nil
		})
	}
	await("readyz 503 the agent has yet to greet", `{task="greet"} 0`)

	g.result.Store(&duty.Result{Errors: map[duty.Task]error{taskGreet: nil}, Report: map[string]string{greetingKey: "hello"}})
	await("readyz 200", greetingKey+"=hello")

	// A key without a result stays, and one that no duty declares goes.
	sw.Vsctl("set", "open_vswitch", ".", "external_ids:kvnet-agent-of-a-later-release=1")
	g.result.Store(&duty.Result{Errors: map[duty.Task]error{taskGreet: errors.New("hoarse")}, Problems: []string{"nobody listens"}})
	await("readyz 503 the agent can't greet: hoarse", `{task="greet"} 1`, "nobody listens", greetingKey+"=hello")
	testenv.Until(t, "the undeclared key goes", func() bool { return !strings.Contains(report(), "later-release") })

	stop()
	var out strings.Builder
	must(t, withGreeter().cleanup(t.Context(), &out))
	if text := out.String(); !strings.Contains(text, "removed the greeting") || !strings.Contains(text, "removed "+g.dir.Path(greetingFile)) {
		t.Errorf("cleanup says:\n%s", text)
	}
	if left := report(); strings.Contains(left, externalids.Agent) {
		t.Errorf("cleanup has left %s", left)
	}
}

// get describes the response for a page.
func get(page string) string {
	response, err := (&http.Client{Timeout: testenv.Timeout}).Get("http://" + page)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body) // the caller misses what it waits for
	return fmt.Sprintf("%s %d %s\n", page, response.StatusCode, body)
}
