package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/internal/test/testns"
	"kvnet/northbound/api"
)

func TestMain(m *testing.M) { testns.Main(m) }

// maxExampleLines is about the height of the page's editor.
const maxExampleLines = 20

// notPrefilled are the operations for which a user must enter a parameter, whose description says why.
var notPrefilled = []string{
	"deleteNetwork", "deleteNode", "deleteAPIConfig", // they are repeated at the end of the page
	"mm5RouterStatus",                                           // only a later description creates routers
	"capture", "drainGateway", "undrainGateway", "removeMember", // they need more than one server
}

// unavoidableWarning matches those that no example can prevent. Mm5's writes do nothing, as in ONOS.
// And the examples' node does not exist, which its deletion says from 3 s after a request to init it.
var unavoidableWarning = regexp.MustCompile(`writes by Mm5 are only acknowledged|the node is not connected, so it keeps its rules`)

// startServer starts an empty server with the settings of a plain `kvnet server`.
func startServer(t *testing.T) *server.Server {
	t.Helper()
	binary, err := server.Binary()
	if err != nil {
		t.Fatal(err)
	}
	srv, err := server.New(server.Config{Binary: binary, Dir: t.TempDir(), Name: "first", ManageBridges: true, SecurityGroups: server.Default})
	if err != nil {
		t.Fatal(err)
	}
	if err := srv.Start(t.Context()); err != nil {
		t.Fatal(errors.Join(err, srv.Kill()))
	}
	t.Cleanup(func() {
		if err := errors.Join(srv.Stop(), srv.CheckLog()); err != nil {
			t.Error(err)
		}
	})
	testenv.Eventually(t, "the server leads", func() error { return srv.Read(t.Context(), "/kvnet/v1/kubernetes", &struct{}{}) })
	return srv
}

func TestSwaggerExamplesSucceedInThePagesOrder(t *testing.T) {
	t.Parallel()
	srv := startServer(t)
	var blanks []string
	for _, op := range pageOperations(t, srv) {
		if op.ID == "streamEvents" {
			continue // it never ends, so the page does not offer to try it
		}
		if p := op.blank(); p != nil {
			blanks = append(blanks, op.ID)
			if !strings.Contains(p.Description, "Not prefilled, because") {
				t.Errorf("%s: %s has no example, and its description does not say why", op.ID, p.Name)
			}
			continue
		}
		target, body := op.request()
		if slices.ContainsFunc(op.Parameters, func(p parameter) bool { return p.In == "body" }) {
			checkExample(t, op.ID, body)
		}
		warnings := slices.DeleteFunc(send(t, srv, op.method, target, body), unavoidableWarning.MatchString)
		if len(warnings) > 0 {
			t.Errorf("%s %s warns: %q", op.method, target, warnings)
		}
	}
	if !slices.Equal(slices.Sorted(slices.Values(blanks)), slices.Sorted(slices.Values(notPrefilled))) {
		t.Errorf("these operations are not prefilled: %v, want %v", blanks, notPrefilled)
	}
	wantNoFindings(t, srv)
}

// The demo sends its users to the page. Its nodes do not run here, so the warnings are not compared.
func TestSwaggerExamplesLeaveTheDemosObjectsAlone(t *testing.T) {
	t.Parallel()
	srv := startServer(t)
	binary, err := server.Binary()
	if err != nil {
		t.Fatal(err)
	}
	kvnet := func(args ...string) string {
		cmd := exec.CommandContext(t.Context(), binary, args...)
		cmd.Dir = filepath.Join(testenv.Repository(t), "integration/cmd/demo/files")
		cmd.Env = []string{"KVNET_URL=http://" + srv.REST, "KVNET_PASSWORD=rocks"}
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("kvnet %q: %v\n%s", args, err, out)
		}
		return string(out)
	}
	apply := []string{"apply", "-f", "nodes.yaml", "-f", "app.yaml", "-f", "balancer.yaml"}
	kvnet(apply...)
	before := kvnet(apply...)
	collision := regexp.MustCompile(`outside of|192\.0\.2\.1[12]\b|older`)
	for _, op := range pageOperations(t, srv) {
		if op.ID == "streamEvents" || op.blank() != nil {
			continue
		}
		target, body := op.request()
		if warnings := send(t, srv, op.method, target, body); slices.ContainsFunc(warnings, collision.MatchString) {
			t.Errorf("%s %s warns: %q", op.method, target, warnings)
		}
	}
	if after := kvnet(apply...); after != before {
		t.Errorf("applying the demo's files again prints\n%swant\n%s", after, before)
	}
}

func TestReferenceExamplesLeaveNothingToFix(t *testing.T) {
	t.Parallel()
	testenv.NeedPrograms(t, "curl")
	page, err := os.ReadFile(filepath.Join(testenv.Repository(t), "docs/reference/rest.md"))
	if err != nil {
		t.Fatal(err)
	}
	srv := startServer(t)
	script := "set -eu\ncurl() { command curl --include --fail-with-body \"$@\"; }\n"
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		script += strings.ReplaceAll(block[1], "127.0.0.1:8181", srv.REST)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, "bash", "-c", script).CombinedOutput()
	if err != nil || !bytes.Contains(out, []byte("201 Created")) || bytes.Contains(out, []byte("Warning:")) {
		t.Fatalf("want successes without a warning, got error %v and\n%s", err, out)
	}
	wantNoFindings(t, srv)
}

var (
	dialedAddress      = regexp.MustCompile(`"managementIp": "([^"]*)"|"scheme": .*\s*"ipAddress": "([^"]*)"`)
	documentationRange = netip.MustParsePrefix("192.0.2.0/24")
)

// checkExample wants a short body that makes the server dial no real host.
func checkExample(t *testing.T, id string, body json.RawMessage) {
	t.Helper()
	var shown bytes.Buffer
	if err := json.Indent(&shown, body, "", "  "); err != nil {
		t.Errorf("%s has no example for its body", id)
		return
	}
	if lines := strings.Count(shown.String(), "\n") + 1; lines > maxExampleLines {
		t.Errorf("the example of %s has %d lines, want at most %d", id, lines, maxExampleLines)
	}
	for _, m := range dialedAddress.FindAllStringSubmatch(shown.String(), -1) {
		if address, err := netip.ParseAddr(m[1] + m[2]); err != nil || !documentationRange.Contains(address) {
			t.Errorf("the example of %s makes the server dial %s, which is outside %s", id, m[1]+m[2], documentationRange)
		}
	}
}

// send sends a request that must succeed, and returns its warnings.
func send(t *testing.T, srv *server.Server, method, target string, body []byte) []string {
	t.Helper()
	status, header, text := exchange(t, srv, method, target, http.Header{}, body)
	if status >= http.StatusMultipleChoices {
		t.Errorf("%s %s: %d %s", method, target, status, text)
	}
	return header.Values("Warning")
}

// exchange sends a request as the admin, and returns the response's status, header and body.
func exchange(t *testing.T, srv *server.Server, method, target string, header http.Header, body []byte) (int, http.Header, []byte) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, "http://"+srv.REST+target, bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header = header
	request.SetBasicAuth("onos", "rocks")
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatalf("%s %s: %v", method, target, err)
	}
	return response.StatusCode, response.Header, text
}

// wantNoFindings waits until `kvnet check` finds no problem and no warning.
func wantNoFindings(t *testing.T, srv *server.Server) {
	t.Helper()
	testenv.Eventually(t, "a check without findings", func() error {
		var report api.Checkup
		err := srv.Read(t.Context(), "/kvnet/v1/check?consistent=true", &report)
		for _, f := range report.Findings {
			if f.Severity != api.SeveritySkipped {
				err = errors.Join(err, errors.New(f.Found))
			}
		}
		return err
	})
}
