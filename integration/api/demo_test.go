package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/server"
	"kvnet/northbound/api"
)

// startDemo runs the program of `make demo KEEP=1` until the test ends, and returns a client of its server.
func startDemo(t *testing.T) *server.Server {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	binary, err := server.Binary()
	must(err)
	must(os.Symlink(binary, filepath.Join(dir, "kvnet")))
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-o", dir, "../cmd/demo").CombinedOutput(); err != nil {
		t.Fatalf("build the demo: %v\n%s", err, out)
	}
	srv, err := server.New(server.Config{})
	must(err)
	_, port, err := net.SplitHostPort(srv.REST)
	must(err)
	log, err := os.Create(filepath.Join(dir, "output"))
	must(err)
	defer log.Close()
	output := func() string {
		text, err := os.ReadFile(log.Name())
		must(err)
		return string(text)
	}
	cmd := exec.CommandContext(t.Context(), filepath.Join(dir, "demo"), "-binary", filepath.Join(dir, "kvnet"), "-keep", "-port", port)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
	cmd.WaitDelay = time.Minute
	must(cmd.Start())
	t.Cleanup(func() {
		if err := cmd.Wait(); !cmd.ProcessState.Success() {
			t.Errorf("the demo: %v\n%s", err, output())
		}
	})
	harness.Eventually(t, 5*time.Minute, "the demo waits", func() error {
		if !strings.Contains(output(), "The lab keeps running") {
			return errors.New(output())
		}
		return nil
	})
	return srv
}

func TestSwaggerExamplesWorkInTheDemosLab(t *testing.T) {
	harness.Long(t)
	harness.NeedRoot(t)
	t.Parallel()
	srv := startDemo(t)
	for _, op := range pageOperations(t, srv) {
		if op.ID == "streamEvents" || op.blank() != nil {
			continue
		}
		target, body := op.request()
		send(t, srv, op.method, target, body)
		if op.ID != "trace" && op.ID != "traceLive" {
			continue
		}
		harness.Eventually(t, harness.Timeout, op.ID+" works", func() error {
			var trace api.Trace
			if err := call(t, srv, op.method, target, &trace); err != nil || trace.Works {
				return err
			}
			return fmt.Errorf("%s %q", trace.Request.End, trace.Live)
		})
		wantNoProblems(t, srv, "node worker-1", "the API server") // neither exists, and the page's last examples delete them
	}
	wantNoProblems(t, srv)
}

// wantNoProblems waits until `kvnet check`, with its test packets, finds problems only with some subjects.
func wantNoProblems(t *testing.T, srv *server.Server, except ...string) {
	t.Helper()
	harness.Eventually(t, harness.Timeout, "a check without problems", func() error {
		var report api.Checkup
		err := call(t, srv, http.MethodPost, "/kvnet/v1/check", &report)
		for _, f := range report.Findings {
			if f.Severity == api.SeverityProblem && !slices.Contains(except, f.Subject) {
				err = errors.Join(err, fmt.Errorf("%s: %s", f.Subject, f.Found))
			}
		}
		return err
	})
}

// call sends a request without a body, and decodes the response.
func call(t *testing.T, srv *server.Server, method, target string, out any) error {
	t.Helper()
	status, _, text := exchange(t, srv, method, target, http.Header{}, nil)
	if status != http.StatusOK {
		return fmt.Errorf("%s %s: %d %s", method, target, status, text)
	}
	return json.Unmarshal(text, out)
}
