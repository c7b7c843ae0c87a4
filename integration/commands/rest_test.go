package commands

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/netns"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
)

// terminals are those of a reader of the README and of docs/tasks/rest.md.
type terminals struct {
	*testing.T
	ctx context.Context
	ns  *netns.NS
	dir string // has bin/kvnet
}

func newTerminals(t *testing.T) terminals {
	testenv.NeedPrograms(t, "curl", "ss")
	r := terminals{T: t, ctx: harness.Context(t, 10*time.Minute), dir: t.TempDir()}
	binary, err := server.Binary()
	r.must(err)
	r.must(os.Mkdir(filepath.Join(r.dir, "bin"), 0o755))
	r.must(os.Symlink(binary, filepath.Join(r.dir, "bin/kvnet")))
	r.ns, err = harness.Lab(t).AddNamespace(r.ctx, "reader")
	r.must(err)
	return r
}

func (r terminals) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// blocks returns the code blocks of one language in a page.
func (r terminals) blocks(page, language string) (blocks []string) {
	text, err := os.ReadFile("../../" + page)
	r.must(err)
	for _, block := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
		blocks = append(blocks, block[1])
	}
	return blocks
}

func (r terminals) command(script string) *exec.Cmd {
	// "ip netns exec" would hide the demo's namespaces from the other terminal.
	cmd := exec.CommandContext(r.ctx, "nsenter", "--net=/run/netns/"+r.ns.Name, "bash", "-euc", `sudo() { "$@"; }`+"\n"+script)
	cmd.Dir = r.dir
	cmd.Env = append(os.Environ(), "no_proxy=127.0.0.1")
	return cmd
}

func (r terminals) run(script string) string {
	r.Helper()
	out, err := r.command(script).CombinedOutput()
	if err != nil {
		r.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// start runs a command until it has printed a text. The function presses Ctrl-C, and returns all output.
func (r terminals) start(command, ready string) (interrupt func() string) {
	r.Helper()
	log, err := os.CreateTemp(r.dir, "terminal")
	r.must(err)
	defer log.Close()
	output := func() string {
		text, err := os.ReadFile(log.Name())
		r.must(err)
		return string(text)
	}
	cmd := r.command("exec " + command)
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	r.must(cmd.Start())
	interrupt = func() string {
		if cmd.ProcessState == nil {
			r.must(syscall.Kill(-cmd.Process.Pid, syscall.SIGINT))
			if err := cmd.Wait(); err != nil {
				r.Errorf("%s: %v\n%s", command, err, output())
			}
		}
		return output()
	}
	r.Cleanup(func() { interrupt() })
	harness.Eventually(r.T, 5*time.Minute, ready, func() error {
		if !strings.Contains(output(), ready) {
			return fmt.Errorf("the output is:\n%s", output())
		}
		return nil
	})
	return interrupt
}

func (r terminals) expect(text string, parts ...string) {
	r.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			r.Errorf("want %q in:\n%s", part, text)
		}
	}
}

// makeRun returns the recipe of "make run", with a PORT unless that is empty.
func (r terminals) makeRun(port string) string {
	root, err := filepath.Abs("../..")
	r.must(err)
	cmd := exec.CommandContext(r.ctx, "make", "-C", root, "--no-print-directory", "--dry-run", "--old-file=build", "run", "PORT="+port)
	cmd.Env = append(os.Environ(), "MAKEFLAGS=")
	recipe, err := cmd.Output()
	r.must(err)
	return root + "/" + strings.TrimPrefix(string(recipe), "exec ")
}

func TestMakeRunServesTheREADMEAndTheRESTTask(t *testing.T) {
	t.Parallel()
	r := newTerminals(t)
	interrupt := r.start(r.makeRun(""), "docs/tasks/rest.md")

	firstCall := regexp.MustCompile(`curl [^#\n]*[^ #\n]`).FindString(r.blocks("README.md", "sh")[0])
	r.expect(r.run(firstCall), `{"networks":[]}`)
	r.expect(r.run("curl -sSL http://127.0.0.1:8181/"), "swagger-ui")
	for socket := range strings.Lines(r.run("ss -Hltun")) {
		r.expect(socket, " 127.0.0.1:")
	}

	task := r.blocks("docs/tasks/rest.md", "sh")
	check := task[len(task)-1]
	if got, want := r.run(strings.Join(task[:len(task)-1], "")), strings.Repeat("HTTP/1.1 201 Created\r\n", 7); got != want {
		t.Errorf("the task prints\n%s\nwant\n%s", got, want)
	}
	r.expect(r.run(check), `"name":"lb1"`, "network/net1", "router/r1")

	for port, want := range map[string]string{"8181": "make run PORT=8282", "8282": "in use by another process", "http": "PORT must be a number"} {
		out, err := r.command(r.makeRun(port)).CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) || strings.Contains(string(out), "Swagger") {
			t.Errorf("a second server with PORT=%s ends with %v, and should only say %q:\n%s", port, err, want, out)
		}
	}
	r.expect(interrupt(), "http://127.0.0.1:8181/\n", "onos, with the password rocks", firstCall, "object=lb1 status=201")

	r.start(r.makeRun("8282"), "http://127.0.0.1:8282/")
	r.expect(r.run(strings.ReplaceAll(check, "8181", "8282")), `"name":"lb1"`)

	file := r.blocks("docs/reference/files.md", "yaml")[0]
	applied := r.run("KVNET_PASSWORD=rocks bin/kvnet apply --url http://127.0.0.1:8282 -f - <<'END'\n" + file + "END")
	if strings.Contains(applied, "created") || strings.Contains(applied, "Warning") {
		t.Errorf("the first example of files.md should go on with the task's objects, but prints\n%s", applied)
	}
}

func TestTheRESTTaskSendsPacketsInTheDemosLab(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	r := newTerminals(t)
	if out, err := exec.CommandContext(r.ctx, "go", "build", "-o", filepath.Join(r.dir, "bin"), "../cmd/demo").CombinedOutput(); err != nil {
		t.Fatalf("build the demo: %v\n%s", err, out)
	}
	interrupt := r.start("bin/demo -keep", "The lab keeps running")

	task := r.blocks("docs/tasks/rest.md", "sh")
	if got, want := r.run(task[0]+strings.Join(task[2:5], "")), strings.Repeat("HTTP/1.1 201 Created\r\n", 6); got != want {
		t.Errorf("steps 2 to 4 print\n%s\nwant\n%s", got, want)
	}
	requests := strings.Split(r.blocks("docs/tasks/rest.md", "console")[0], "$ ")[1:]
	// The demo's own tenant has the same addresses.
	requests = append(requests, "nsenter --net=bin/lab/vm1 curl --noproxy '*' -sSm 5 10.10.0.12\nHello from vm2 to 10.10.0.11\n")
	for _, request := range requests {
		command, shown, _ := strings.Cut(request, "\n")
		want := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(shown), "…", ".*") + "$")
		harness.Eventually(t, patience, command, func() error {
			out, err := r.command(command).CombinedOutput()
			if err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			if !want.Match(out) {
				t.Fatalf("%s prints %q, and the page shows %q", command, out, shown)
			}
			return nil
		})
	}
	r.expect(interrupt(), "Every check passed")
}
