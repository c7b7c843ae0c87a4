// Command verdict finds the tests that a suite has left out, in the recorded output of "go test -json".
//
//	verdict DIR NAME…
//
// It fails for a name, in the form of -run, that matches no test that has passed.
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
	if len(args) < 2 {
		return errors.New("usage: verdict DIR NAME…")
	}
	tests, err := readResults(args[0])
	if err != nil {
		return err
	}
	var errs []error
	for _, name := range args[1:] {
		errs = append(errs, tests.checkPassed(name))
	}
	return errors.Join(errs...)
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
