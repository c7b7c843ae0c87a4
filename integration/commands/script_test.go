package commands

import (
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"kvnet/integration/lab"
	"kvnet/internal/test/testenv"
)

var update = flag.Bool("update", false, "write what the commands print into the scripts")

// Scripts that share a lab run one after the other. Each leaves the lab as it has found it.
func TestScripts(t *testing.T) {
	t.Parallel()
	build := func() *world { return newWorld(t, lab.BareConfig{Gateways: 2, Workers: 2}) }
	testenv.Split(scripts(t, "testdata/*.txtar"), build, func(w *world, file string) { w.runScripts(t, file) })
}

// The router runs on w1, beside the VMs web1 and db1.
func TestCombinedNodes(t *testing.T) {
	t.Parallel()
	newWorld(t, lab.BareConfig{Workers: 2, Combined: 2}).runScripts(t, scripts(t, "testdata/combined/*.txtar")...)
}

func TestDistributedFloatingIPs(t *testing.T) {
	t.Parallel()
	newWorld(t, lab.BareConfig{Workers: 2, Combined: 2}).runScripts(t, "testdata/distributed/floating.txtar")
}

func scripts(t *testing.T, pattern string) []string {
	files, err := filepath.Glob(pattern)
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func (w *world) runScripts(t *testing.T, files ...string) {
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txtar"), func(t *testing.T) {
			testscript.Run(t, testscript.Params{
				Files: []string{file}, UpdateScripts: *update, Setup: w.setup,
				Cmds: map[string]func(*testscript.TestScript, bool, []string){
					"exits": exits, "until": until, "on": w.on, "inside": w.inside, "seize": w.seize, "dhcpd": w.dhcpd, "plug": w.plug(t),
					"kvnet": func(ts *testscript.TestScript, _ bool, args []string) {
						exits(ts, false, append([]string{"0", "kvnet"}, args...))
					},
				},
			})
		})
	}
}

func (w *world) setup(env *testscript.Env) error {
	env.Setenv("PATH", w.bin+string(os.PathListSeparator)+env.Getenv("PATH"))
	env.Setenv("KVNET_PASSWORD", "rocks")
	env.Setenv("LAB", w.manifest)
	return nil
}

// varying matches what differs from run to run.
var varying = regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ`)

// counted matches the traffic counters of a description.
var counted = regexp.MustCompile(`(?m)(?:[\d.]+[kMG]?B in )?\d+ packets?$`)

// run runs a program, and returns what it prints and its exit code.
func run(ts *testscript.TestScript, args []string) (stdout, stderr string, code int) {
	err := ts.Exec(args[0], args[1:]...)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		code, err = exit.ExitCode(), nil
	}
	ts.Check(err)
	stdout = counted.ReplaceAllString(ts.ReadFile("stdout"), "N packets")
	return varying.ReplaceAllString(stdout, "YYYY-MM-DDThh:mm:ssZ"), ts.ReadFile("stderr"), code
}

func show(ts *testscript.TestScript, stdout, stderr string) {
	_, _ = ts.Stdout().Write([]byte(stdout))
	_, _ = ts.Stderr().Write([]byte(stderr))
}

// exits CODE PROGRAM... runs a program that has to end with that code.
func exits(ts *testscript.TestScript, _ bool, args []string) {
	stdout, stderr, code := run(ts, args[1:])
	if show(ts, stdout, stderr); strconv.Itoa(code) != args[0] {
		ts.Fatalf("exit code %d, want %s", code, args[0])
	}
}

// until EXPRESSION PROGRAM... runs a program until what it prints matches.
func until(ts *testscript.TestScript, _ bool, args []string) {
	want := args[0]
	for end := time.Now().Add(patience); ; time.Sleep(500 * time.Millisecond) {
		if stdout, stderr, _ := run(ts, args[1:]); regexp.MustCompile(want).MatchString(stdout) {
			show(ts, stdout, stderr)
			return
		}
		if time.Now().After(end) {
			ts.Fatalf("it doesn't print %s", args[0])
		}
	}
}
