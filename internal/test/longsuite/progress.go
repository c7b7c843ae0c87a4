package main

import (
	"strings"

	"kvnet/internal/test/testenv"
)

// event is a line of test2json's output.
type event struct {
	Action, Test string
	Output       string
	Key, Value   string // of an attribute
	Elapsed      float64
}

// progress turns the events of one process into results.
type progress struct {
	outputFile string
	entries    []entry
	runs       map[string]*testRun // by the name of the test's function
	// finished is set unless the process has crashed. Only then has it written its whole log of opened files.
	finished bool
}

// testRun is what one test function has reported.
type testRun struct {
	result
	began bool
	// selected is the outcome of the entry's own test or subtest.
	selected outcome
	// excused are the subtests that have said where they run.
	excused map[string]bool
	// skip names the first subtest that has skipped without that.
	skip        string
	lastMessage string
}

func newProgress(entries []entry, today inputs, outputFile string) *progress {
	p := &progress{outputFile: outputFile, entries: entries, runs: map[string]*testRun{}}
	for _, e := range entries {
		p.runs[e.function()] = &testRun{result: result{entry: e, Inputs: today}, excused: map[string]bool{}}
	}
	return p
}

// observe returns a result when a test function has ended.
func (p *progress) observe(e event) (_ result, ended bool) {
	r := p.runs[entry{Test: e.Test}.function()]
	if r == nil {
		p.finished = p.finished || e.Output == "PASS\n" || e.Output == "FAIL\n"
		return result{}, false
	}
	switch e.Action {
	case "run":
		r.began = true
	case "output":
		if strings.Contains(e.Output, ".go:") { // only the first line of a message has its source
			r.lastMessage = strings.TrimSpace(e.Output)
		}
	case "attr":
		r.noteAttribute(e)
	case "pass", "skip", "fail":
		r.noteEnd(e)
		if e.Test == r.function() {
			r.Seconds = e.Elapsed
			p.judge(r, e.Action == "fail")
			return r.result, true
		}
	}
	return result{}, false
}

func (r *testRun) noteAttribute(e event) {
	asked := r.with(testenv.Condition(e.Value))
	isParent := strings.HasPrefix(r.Test, e.Test+"/")
	if !isParent {
		asked.Test = e.Test
	}
	switch {
	case e.Key == testenv.ReleaseAttribute:
		r.excused[e.Test] = true
	case e.Key == testenv.RepeatAttribute && !isParent: // a parent's repetition has its subtests
		r.Next = append(r.Next, asked.repeatedWith())
	case e.Key == testenv.NeedsAttribute && asked != r.entry: // else the suite cannot give it what it needs
		r.excused[e.Test] = true
		r.Next = append(r.Next, asked)
	}
}

func (r *testRun) noteEnd(e event) {
	isSelected := e.Test == r.Test
	isSelectedOrParent := isSelected || strings.HasPrefix(r.Test, e.Test+"/")
	switch {
	case e.Action != "skip":
		if isSelected {
			r.selected = passed
		}
	case r.excused[e.Test] || r.Repetition:
		if isSelectedOrParent {
			r.selected = elsewhere
		}
	case r.skip == "":
		r.skip = e.Test + ": " + r.lastMessage
	}
}

func (p *progress) judge(r *testRun, hasFailed bool) {
	switch {
	case hasFailed:
		r.Outcome, r.Detail = failed, p.outputFile
	case r.skip != "":
		r.Outcome, r.Detail = skipped, r.skip
	case r.selected != "":
		r.Outcome = r.selected
	case r.Repetition: // a build tag can leave it out
		r.Outcome = elsewhere
	default:
		r.Outcome, r.Detail = skipped, "the test binary has run no test of that name"
	}
}

func (p *progress) hasFailure() bool {
	for _, r := range p.runs {
		if r.Outcome == failed {
			return true
		}
	}
	return false
}

// conclude returns all results once the process has ended, and the entries that a crash has kept from running.
func (p *progress) conclude(succeeded bool) (results []result, unreached []entry) {
	if !succeeded && !p.hasFailure() {
		p.blame()
	}
	for _, e := range p.entries {
		r := p.runs[e.function()]
		if r.Outcome == "" && succeeded {
			p.judge(r, false)
		}
		if r.Outcome == "" {
			unreached = append(unreached, e)
		} else {
			results = append(results, r.result)
		}
	}
	return results, unreached
}

// blame fails the tests that ran when the process crashed. If none did, as when TestMain finds a leak, it fails all.
func (p *progress) blame() {
	for _, r := range p.runs {
		if r.began && r.Outcome == "" {
			p.judge(r, true)
		}
	}
	if p.hasFailure() {
		return
	}
	for _, r := range p.runs {
		p.judge(r, true)
	}
}
