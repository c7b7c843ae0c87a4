// Command verdict finds the tests that a suite has left out, in the recorded output of "go test -json".
//
//	verdict skipped DIR        fails for a test that has skipped in all its runs, unless it is a release test
//	verdict passed DIR NAME…   fails for a name, in the form of -run, that matches no test that has passed
//
// It reads all files in the directories at or below DIR whose names end in "results".
package main

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) < 2 || args[0] != "skipped" && args[0] != "passed" {
		return errors.New("usage: verdict skipped DIR, or verdict passed DIR NAME…")
	}
	tests, err := readResults(args[1])
	if err != nil {
		return err
	}
	if args[0] == "skipped" {
		return tests.checkSkipped()
	}
	var errs []error
	for _, name := range args[2:] {
		errs = append(errs, tests.checkPassed(name))
	}
	return errors.Join(errs...)
}

func (r results) checkSkipped() error {
	var lines []string
	for id, o := range r {
		if o.skipped && !o.passed && !o.failed && !o.releaseOnly {
			lines = append(lines, fmt.Sprintf("  %s %s: %s", id.Package, id.Test, o.lastMessage))
		}
	}
	if len(lines) == 0 {
		return nil
	}
	slices.Sort(lines)
	return fmt.Errorf("these tests have skipped in all their runs; give each what it needs in .ci/suites.mk:\n%s", strings.Join(lines, "\n"))
}

func (r results) checkPassed(name string) error {
	var levels []*regexp.Regexp
	for level := range strings.SplitSeq(name, "/") {
		expression, err := regexp.Compile(level)
		if err != nil {
			return err
		}
		levels = append(levels, expression)
	}
	for id, o := range r {
		parts := strings.Split(id.Test, "/")
		matches := len(parts) >= len(levels) && slices.EqualFunc(levels, parts[:len(levels)], (*regexp.Regexp).MatchString)
		// A test also passes if all its subtests skip.
		if matches && o.passed && !o.hasSubtests {
			return nil
		}
	}
	return fmt.Errorf("no test that matches %s has passed: it has skipped, or has another name", name)
}
