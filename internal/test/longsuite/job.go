package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"kvnet/internal/test/testenv"
)

const (
	// outputDir has a directory for each running job. That of a failed one stays. The shipped stack can write nowhere else.
	outputDir = "bin/failed-labs"
	// testTimeout makes a test print its goroutines, and jobTimeout ends one whose virtual clock has stopped.
	testTimeout = 90 * time.Minute
	jobTimeout  = testTimeout + 5*time.Minute
	// stopTimeout is how long a process may take to end before it is killed.
	stopTimeout = 10 * time.Second
)

// lowestPriority begins a command that must not delay a test on the real clock.
var lowestPriority = []string{"nice", "-n", "19"}

// job is one process, which runs entries of one package under equal conditions.
type job struct {
	entries []entry
	inputs  inputs
	results chan<- result

	// These are set when run returns.
	err       error   // the tests could not be run
	unreached []entry // another test has ended the process before them
	summary   string
}

func (j *job) run(ctx context.Context, binaries *binaries) {
	if err := j.runTests(ctx, binaries); ctx.Err() == nil {
		j.err = err
	}
}

func (j *job) runTests(ctx context.Context, binaries *binaries) error {
	first := j.entries[0]
	if err := os.MkdirAll(outputDir, 0o755); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(outputDir, filepath.Base(first.Package)+"-"+first.function()+"-")
	if err != nil {
		return err
	}
	p := newProgress(j.entries, j.inputs, filepath.Join(dir, "output"))
	defer func() {
		if !p.hasFailure() {
			_ = os.RemoveAll(dir) // the next run does not need it gone
		}
	}()

	limited, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	openedFiles := filepath.Join(dir, "opened")
	cmd, err := j.command(limited, binaries, openedFiles)
	if err != nil {
		return err
	}
	began := time.Now()
	succeeded, err := watch(limited, cmd, p.outputFile, func(e event) {
		// A test that the suite has stopped may fail for that reason.
		if ctx.Err() != nil {
			return
		}
		if r, ended := p.observe(e); ended {
			j.results <- r
		}
	})
	if err != nil || ctx.Err() != nil {
		return err
	}

	results, unreached := p.conclude(succeeded)
	opened := j.inputs
	if p.finished {
		opened = opened.openedIn(openedFiles)
	}
	for _, r := range results {
		r.Inputs = opened
		if len(j.entries) == 1 { // the test's own time may be virtual, and lacks that of parallel subtests
			r.Seconds = time.Since(began).Seconds()
		}
		j.results <- r
	}
	j.unreached, j.summary = unreached, summarize(results, time.Since(began))
	return nil
}

func (j *job) command(ctx context.Context, binaries *binaries, openedFiles string) (*exec.Cmd, error) {
	first := j.entries[0]
	race := first.has(testenv.RaceDetector)
	tests, err := binaries.path(ctx, binary{first.Package, race})
	if err != nil {
		return nil, err
	}
	programs, err := binaries.path(ctx, binary{race: race && first.isLab()})
	if err != nil {
		return nil, err
	}
	root, err := os.Getwd()
	if err != nil {
		return nil, err
	}

	args := []string{tests, "-test.v=test2json", "-test.run=" + pattern(j.entries), "-test.testlogfile=" + filepath.Join(root, openedFiles)}
	for _, c := range first.conditions() {
		if c.IsFlag() {
			args = append(args, string(c))
		}
	}
	env := []string{"KVNET_TEST_MODE=all", "KVNET_BINARY=" + filepath.Join(programs, "kvnet"), "OVS_DATAPATH=netdev", "KUBERNETES="}
	if !first.Repetition {
		env = append(env, testenv.EntryVariable+"="+first.Test)
	}
	if first.runsAlone() || first.hasOwnClock() {
		env = append(env, testenv.IdleVariable+"=1")
	}
	if first.inMachine() {
		// The machine has one processor, and its hours can pass in minutes.
		args = slices.Concat([]string{filepath.Join(root, "integration/kernel/run")}, args, []string{"-test.parallel=1", "-test.timeout=10h"})
		env = append(env, "CLOCK="+first.clock())
		if !first.has(testenv.ImageUserspace) {
			env = append(env, "OVS_DATAPATH=system")
		}
	} else {
		args = append(args, "-test.parallel=2", "-test.timeout="+testTimeout.String())
	}
	if first.hasOwnClock() {
		args = slices.Concat(lowestPriority, args)
	}

	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = first.Package
	// The suite's own test runs a suite.
	inherited := slices.DeleteFunc(cmd.Environ(), func(variable string) bool { return strings.HasPrefix(variable, "KVNET_TEST_") })
	cmd.Env = slices.Concat(inherited, env)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	cmd.WaitDelay = stopTimeout
	return cmd, nil
}

// pattern returns the value of -run that selects exactly the entries.
func pattern(entries []entry) string {
	var alternatives []string
	for _, e := range entries {
		alternatives = append(alternatives, "^"+strings.ReplaceAll(regexp.QuoteMeta(e.Test), "/", "$/^")+"$")
	}
	return strings.Join(alternatives, "|")
}

// watch runs a test binary, saves its output, and calls observe for each of its events.
func watch(ctx context.Context, tests *exec.Cmd, outputFile string, observe func(event)) (succeeded bool, err error) {
	saved, err := os.Create(outputFile)
	if err != nil {
		return false, err
	}
	defer saved.Close()
	converter := exec.CommandContext(ctx, "go", "tool", "test2json")
	text, textErr := converter.StdinPipe()
	events, eventsErr := converter.StdoutPipe()
	if err := errors.Join(textErr, eventsErr, converter.Start()); err != nil {
		return false, fmt.Errorf("start test2json: %w", err)
	}

	tests.Stdout, tests.Stderr = text, text
	exited := make(chan error, 1)
	go func() {
		defer text.Close()
		exited <- tests.Run()
	}()
	var writeErr error
	for decoder := json.NewDecoder(events); ; {
		var e event
		if decoder.Decode(&e) != nil {
			break // the converter's exit status has the reason
		}
		if _, err := io.WriteString(saved, e.Output); err != nil {
			writeErr = err
		}
		observe(e)
	}
	exit, converted := <-exited, converter.Wait()
	if exit != nil {
		fmt.Fprintln(saved, exit)
	}
	if ctx.Err() != nil {
		return false, nil
	}
	return exit == nil, errors.Join(converted, writeErr)
}

// openedIn drops the kinds of files that a process has not opened, by the log that Go's test cache reads too.
func (in inputs) openedIn(logFile string) inputs {
	log, err := os.ReadFile(logFile)
	if err != nil {
		return in
	}
	if !strings.Contains(string(log), ".md\n") {
		in.Manual = ""
	}
	if !strings.Contains(string(log), ".go\n") {
		in.Sources = ""
	}
	return in
}

// summarize has a line for each test that has not passed, and one for the others.
func summarize(results []result, took time.Duration) (lines string) {
	var good []entry
	for _, r := range results {
		if r.Outcome == passed {
			good = append(good, r.entry)
		} else if !r.isGood() {
			lines += fmt.Sprintf("%-7s %s: %s\n", strings.ToUpper(string(r.Outcome)), r.entry, r.Detail)
		}
	}
	if len(good) == 0 {
		return lines
	}
	if len(good) > 1 {
		good[0].Test = fmt.Sprint(len(good), " tests")
	}
	return lines + fmt.Sprintf("%-7s %s in %s\n", "ok", good[0], took.Round(time.Second))
}
