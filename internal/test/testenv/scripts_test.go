package testenv

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestTheReleaseSuiteRepeatsThePartsThatHaveNotPassedWithTheSameFiles(t *testing.T) {
	NeedPrograms(t, "bash", "git", "make")
	dir := t.TempDir()
	const makefile = "release-%:\n\t@echo $* >>ran; test $* != '$(BROKEN)'\n"
	for name, text := range map[string]string{"Makefile": makefile, ".gitignore": "bin\nran\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, step := range []struct {
		what, before, variables, ran string
		passes                       bool
	}{
		{"a part fails", "git init -q", "BROKEN=a", "a b c", false},
		{"a selection passes", "", "PARTS=a TESTFLAGS=-short", "a", true},
		{"a part that has passed is named, and fails", "", "PARTS=c BROKEN=c", "c", false},
		{"an unknown part", "", "PARTS=d", "", false},
		{"the failed parts pass", "", "", "a c", true},
		{"nothing has changed", "", "", "", true},
		{"one part passes after a fix", "echo >fix", "PARTS=b", "b", true},
		{"the others have passed only before it", "", "", "a c", true},
	} {
		cmd := exec.CommandContext(t.Context(), "bash", "-c", step.before+"\n"+`: >ran; exec "$0" a b c`, Repository(t)+"/.ci/parts")
		cmd.Dir = dir
		cmd.Env = append(strings.Fields(step.variables), "PATH="+os.Getenv("PATH"))
		out, failure := cmd.CombinedOutput()
		ran, err := os.ReadFile(filepath.Join(dir, "ran"))
		if err != nil || !slices.Equal(strings.Fields(string(ran)), strings.Fields(step.ran)) || (failure == nil) != step.passes {
			t.Fatalf("%s: %q ran (%v), and the result is %v; want %q, passing: %t\n%s", step.what, ran, err, failure, step.ran, step.passes, out)
		}
	}
}

func TestTheWorkflowsRunEveryPart(t *testing.T) {
	find := func(file, pattern string) string {
		text, err := os.ReadFile(filepath.Join(Repository(t), file))
		match := regexp.MustCompile(pattern).FindSubmatch(text)
		if match == nil {
			t.Fatalf("%s lacks %s (%v)", file, pattern, err)
		}
		return strings.ReplaceAll(string(match[1]), ",", "")
	}
	for workflow, want := range map[string]string{
		"ci":      find(".ci/run", `for job in \$\{\*:-(.*)\}`),
		"release": find(".ci/suites.mk", `RELEASE_PARTS := (.*)`),
	} {
		if got := find(".github/workflows/"+workflow+".yaml", `part: \[(.*)\]`); got != want {
			t.Errorf("the workflow %s runs %q, want %q", workflow, got, want)
		}
	}
}

func TestMakeNamesWhatTheMachineLacksBeforeItBuilds(t *testing.T) {
	NeedRoot(t)
	NeedPrograms(t, "make", "mount", "setpriv", "unshare")
	oldGo := filepath.Join(t.TempDir(), "go")
	const script = "#!/bin/sh\ncase $2 in GOVERSION) echo go1.19.8 ;; -m) echo invalid go version >&2; exit 1 ;; esac\n"
	if err := os.WriteFile(oldGo, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	// With GO=true nothing would be built if a check passed by mistake.
	for command, want := range map[string]string{
		"make $0 GO=missing-go": "is not in the PATH",
		"make $0 GO=" + oldGo:   "this is go1.19.8",
		"setpriv --reuid 65534 --inh-caps +dac_read_search --ambient-caps +dac_read_search make $0 GO=true": "needs root",
		"setpriv --bounding-set -sys_admin --inh-caps -all make $0 GO=true":                                 "--privileged",
		"setpriv --bounding-set -net_admin --inh-caps -all make $0 GO=true":                                 "--privileged",
		`unshare --mount sh -c "mount -t tmpfs none /dev/net && make $0 GO=true"`:                           "needs /dev/net/tun",
	} {
		for _, target := range []string{"demo", "test"} {
			cmd := exec.CommandContext(t.Context(), "sh", "-c", command, target)
			cmd.Dir = Repository(t)
			cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
			out, err := cmd.CombinedOutput()
			if lines := strings.Count(string(out), "\n"); err == nil || !strings.Contains(string(out), want) || lines > 3 {
				t.Errorf("%s for %s: %v, want only a message with %q:\n%s", command, target, err, want, out)
			}
		}
	}
}

func TestResultsAreReusedUntilAnInputOfAChildProcessChanges(t *testing.T) {
	NeedPrograms(t, "bash")
	programs := t.TempDir()
	isCachedWith := func(version string) bool {
		// The directory makes the version one that no earlier run has seen.
		script := "#!/bin/sh\necho " + programs + version + "\n"
		if err := os.WriteFile(filepath.Join(programs, "ovs-vswitchd"), []byte(script), 0o700); err != nil {
			t.Fatal(err)
		}
		cmd := exec.CommandContext(t.Context(), Repository(t)+"/.ci/test", "unit", "./internal/test/testenv/verdict/testdata/sample")
		cmd.Env = append(os.Environ(), "PATH="+programs+":"+os.Getenv("PATH"), "RESULTS="+t.TempDir(), "RACE=0", "CGO_ENABLED=0")
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return strings.Contains(string(out), "(cached)")
	}
	if isCachedWith("1") || !isCachedWith("1") || isCachedWith("2") {
		t.Error("want a cached result for the second run with a version of Open vSwitch, and for no other")
	}
}
