package main

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"kvnet/internal/test/testenv"
)

// asCommand makes this test binary the command.
const asCommand = "LONGSUITE_AS_COMMAND"

func TestMain(m *testing.M) {
	if os.Getenv(asCommand) != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

// project is a copy of the module in testdata, with the real package testenv. Its tests are labs, which take no race detector.
type project struct {
	t   *testing.T
	dir string
}

func newProject(t *testing.T) project {
	t.Parallel()
	testenv.NeedPrograms(t, "git")
	p := project{t, t.TempDir()}
	p.must(os.CopyFS(p.dir, os.DirFS("testdata")))
	for _, name := range []string{"alone.go", "conditions.go"} {
		source, err := os.ReadFile("../testenv/" + name)
		p.must(err)
		p.write("internal/test/testenv/"+name, string(source))
	}
	p.write("go.mod", "module kvnet\n\ngo 1.27\n")
	p.write(".gitignore", "/bin/\n")
	p.write("manual.md", "")
	p.write("bin/ran", "")
	p.must(exec.CommandContext(t.Context(), "git", "init", "--quiet", p.dir).Run())
	return p
}

func (p project) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p project) write(name, text string) {
	p.t.Helper()
	name = filepath.Join(p.dir, name)
	p.must(os.MkdirAll(filepath.Dir(name), 0o700))
	p.must(os.WriteFile(name, []byte(text), 0o600))
}

// command runs the suite. The sample's tests do what the words of behaviour say, such as "TestA:fails".
func (p project) command(behaviour string, args ...string) *exec.Cmd {
	p.t.Helper()
	self, err := os.Executable()
	p.must(err)
	p.write("bin/ran", "")
	cmd := exec.CommandContext(p.t.Context(), self, append([]string{"-jobs=1"}, args...)...)
	cmd.Dir = p.dir
	cmd.Env = append(cmd.Environ(), asCommand+"=1", "BEHAVIOUR="+behaviour, "RAN="+filepath.Join(p.dir, "bin/ran"))
	return cmd
}

// ran returns the tests that the last command has started, in their order.
func (p project) ran() []string {
	p.t.Helper()
	text, err := os.ReadFile(filepath.Join(p.dir, "bin/ran"))
	p.must(err)
	return strings.Fields(string(text))
}

type step struct {
	behaviour string
	args      string
	// ran are the tests that must start, in any order. fails is a part of the output of a run that must fail.
	ran, fails string
}

func (p project) expect(what string, r step) {
	p.t.Helper()
	out, err := p.command(r.behaviour, strings.Fields(r.args)...).CombinedOutput()
	got, want := slices.Sorted(slices.Values(p.ran())), slices.Sorted(strings.FieldsSeq(r.ran))
	if !slices.Equal(got, want) || (err != nil) != (r.fails != "") || !strings.Contains(string(out), r.fails) {
		p.t.Fatalf("%s: %q ran, and the result is %v; want %q, and the failure %q:\n%s", what, got, err, want, r.fails, out)
	}
}

const (
	basic      = "./integration/basic ./integration/manual"
	basicTests = "TestA TestB TestC TestManual"
)

func TestAResultCountsOnlyWithTodaysInputs(t *testing.T) {
	p := newProject(t)
	p.expect("the first run", step{args: basic, ran: basicTests})
	p.expect("without a change", step{args: basic})

	p.write("cmd/kvnet/more.go", "package main\n")
	p.expect("one package after a change to the product", step{args: "./integration/manual", ran: "TestManual"})
	p.expect("the others fail", step{args: basic, behaviour: "TestB:fails", ran: "TestA TestB TestC", fails: "TestB has failed"})
	p.write("cmd/kvnet/fix.go", "package main\n")
	p.expect("after the fix", step{args: basic, ran: basicTests})

	p.write("manual.md", "more")
	p.expect("after a change to the manual", step{args: basic, ran: "TestManual"})
	p.write("cmd/kvnet/more_test.go", "package main\n")
	p.write("integration/basic/more_test.go", "package basic\n")
	p.expect("after a change to some tests", step{args: basic, ran: "TestA TestB TestC"})
	p.write("script", "")
	p.expect("after a change to another file", step{args: basic, ran: basicTests})
	p.expect("on another stack", step{args: "-stack=new " + basic, ran: basicTests})
}

func TestATestThatFailsAndThenPassesFailsTheSuite(t *testing.T) {
	p := newProject(t)
	const flaky = "TestB has failed, and then passed"
	p.expect("the failure", step{args: basic, behaviour: "TestB:crashes", ran: basicTests, fails: "TestB has failed: bin/failed-labs/"})
	p.expect("the pass", step{args: basic, ran: "TestB", fails: flaky})
	p.expect("a later run", step{args: "-for=1h " + basic, fails: flaky})
}

func TestAKilledRunLosesNoResult(t *testing.T) {
	p := newProject(t)
	cmd := p.command("third:hangs", strings.Fields(basic)...)
	output, err := cmd.StdoutPipe()
	p.must(err)
	p.must(cmd.Start())
	lines := bufio.NewScanner(output)
	for range 2 {
		if !lines.Scan() {
			t.Fatal("the suite has ended")
		}
	}
	testenv.Until(t, "the third test has started", func() bool { return len(p.ran()) == 3 })
	p.must(cmd.Process.Signal(syscall.SIGKILL))
	if cmd.Wait() == nil {
		t.Fatal("the suite has passed")
	}
	done := p.ran()[:2]
	left := slices.DeleteFunc(strings.Fields(basicTests), func(test string) bool { return slices.Contains(done, test) })
	p.expect("the next run", step{args: basic, ran: strings.Join(left, " ")})
}

func TestFailedTestsRunFirstAndThenTheStalest(t *testing.T) {
	p := newProject(t)
	p.expect("the first run", step{args: basic, ran: basicTests})
	order := p.ran()
	p.write("script", "1")
	last := order[3]
	p.expect("a failure", step{args: basic, behaviour: last + ":fails", ran: basicTests, fails: last})
	if !slices.Equal(p.ran(), order) {
		t.Errorf("the tests ran as %q, want %q", p.ran(), order)
	}
	p.write("script", "2")
	p.expect("the fix", step{args: basic, ran: basicTests})
	if want := append([]string{last}, order[:3]...); !slices.Equal(p.ran(), want) {
		t.Errorf("the tests ran as %q, want %q", p.ran(), want)
	}
}

func TestALimitedRunSaysWhatIsLeftAndFailsOnlyForAFailure(t *testing.T) {
	p := newProject(t)
	out, err := p.command("", "-for=1ns", "./integration/basic").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "3 are left") {
		t.Errorf("%v:\n%s", err, out)
	}
}

func TestAnEditDuringARunFailsIt(t *testing.T) {
	p := newProject(t)
	p.expect("the edit", step{args: "./integration/manual", behaviour: "TestManual:edits", ran: "TestManual", fails: "edited has changed during the run"})
}

func TestEachTestRunsWhereItSays(t *testing.T) {
	p := newProject(t)
	const needs = "./integration/needs"
	const once = "TestAlone+idle TestTable/here TestTable/own_lab TestTable/flag(s)+flag TestRepeated TestRepeated+flag"
	p.expect("the first run", step{args: needs, ran: once})
	p.expect("without a change", step{args: needs})

	p.write("script", "")
	p.expect("a case skips without a reason", step{args: needs, behaviour: "TestTable/own_lab:skips", ran: once, fails: "TestTable/own_lab has skipped"})
	p.expect("only that case runs again", step{args: needs, ran: "TestTable/own_lab"})
}

func TestQuickTestsShareAProcessAndOutliveACrashInIt(t *testing.T) {
	entries := []entry{{Package: "p", Test: "TestA"}, {Package: "p", Test: "TestB"}, {Package: "p", Test: "TestC"}}
	if !entries[0].sharesProcessWith(entries[1]) || entries[0].sharesProcessWith(entries[1].with(testenv.RaceDetector)) {
		t.Error("want one process for the tests of a package that have equal conditions")
	}
	conclude := func(events ...event) (outcomes []outcome, unreached []entry) {
		p := newProgress(entries, inputs{}, "output")
		for _, e := range events {
			p.observe(e)
		}
		results, unreached := p.conclude(false)
		for _, r := range results {
			outcomes = append(outcomes, r.Outcome)
		}
		return outcomes, unreached
	}
	passes := func(test string) []event { return []event{{Action: "run", Test: test}, {Action: "pass", Test: test}} }

	outcomes, unreached := conclude(append(passes("TestA"), event{Action: "run", Test: "TestB"})...)
	if !slices.Equal(outcomes, []outcome{passed, failed}) || !slices.Equal(unreached, entries[2:]) {
		t.Errorf("after a crash in the second test: %q, and %v are left", outcomes, unreached)
	}
	outcomes, unreached = conclude(slices.Concat(passes("TestA"), passes("TestB"), passes("TestC"))...)
	if !slices.Equal(outcomes, []outcome{failed, failed, failed}) || unreached != nil {
		t.Errorf("after a failure in TestMain: %q, and %v are left", outcomes, unreached)
	}
}

func TestShortTestsAreRepeatedWithTheRaceDetectorOrOnTheShippedStack(t *testing.T) {
	s := &suite{tree: &tree{packages: map[string]testPackage{"integration/packets": {shipped: true}, "agent/host": {shipped: true}}}}
	for _, c := range []struct {
		ran  entry
		want string
	}{
		{entry{Package: "model", Test: "TestA"}, "-test.short race"},
		{entry{Package: "model", Test: "TestA", Conditions: "idle"}, "-test.short idle race"},
		{entry{Package: "model", Test: "TestA", Conditions: "race", Repetition: true}, ""},
		{entry{Package: "agent/host", Test: "TestA"}, "-test.short race; -test.short kernel"},
		{entry{Package: "agent/host", Test: "TestA/case"}, ""},
		{entry{Package: "integration/packets", Test: "TestA", Conditions: "host-switch"}, ""},
		{entry{Package: "integration/packets", Test: "TestA", Conditions: "kernel"}, ""},
		{entry{Package: "integration/faults", Test: "TestA"}, ""},
	} {
		var got []string
		for _, e := range s.following(result{entry: c.ran, Outcome: passed}) {
			got = append(got, e.Conditions)
		}
		if strings.Join(got, "; ") != c.want {
			t.Errorf("%s is repeated with %q, want %q", c.ran, got, c.want)
		}
	}
}

func TestAPacketLabRunsOnTheShippedStackUnlessItAsksForThisMachine(t *testing.T) {
	tests := []string{"TestA"}
	s := &suite{record: &record{}, tree: &tree{packages: map[string]testPackage{"integration/packets": {tests: tests, shipped: true}}}}
	first := s.list()[0].entry
	for asked, want := range map[testenv.Condition]string{
		"":                  "kernel",
		"-firewalls":        "-firewalls kernel",
		"host-switch":       "host-switch",
		"real-clock":        "real-clock",
		"race -test.short":  "-test.short race",
		"kernel real-clock": "kernel real-clock",
	} {
		if got := first.with(asked).Conditions; got != want {
			t.Errorf("a test that asks for %q runs with %q, want %q", asked, got, want)
		}
	}
}
