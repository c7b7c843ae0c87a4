package main

import (
	"fmt"
	"slices"
	"strings"

	"kvnet/internal/test/testenv"
)

// entry is a line of the suite's list: a test or subtest, and where it runs.
type entry struct {
	Package string // its directory
	Test    string
	// Conditions are sorted, and separated by spaces.
	Conditions string `json:",omitzero"`
	// Repetition is set for a test's further runs. Their subtests may skip, because the first run has them all.
	Repetition bool `json:",omitzero"`
}

func (e entry) String() string {
	if e.Conditions == "" {
		return e.Package + " " + e.Test
	}
	return fmt.Sprintf("%s %s (%s)", e.Package, e.Test, e.Conditions)
}

// function is the name of the test's function.
func (e entry) function() string {
	name, _, _ := strings.Cut(e.Test, "/")
	return name
}

func (e entry) conditions() (all []testenv.Condition) {
	for word := range strings.FieldsSeq(e.Conditions) {
		all = append(all, testenv.Condition(word))
	}
	return all
}

func (e entry) has(c testenv.Condition) bool { return slices.Contains(e.conditions(), c) }

// with returns e with more conditions. One that this machine provides better takes it off the shipped stack,
// unless it comes together with KernelDatapath.
func (e entry) with(conditions ...testenv.Condition) entry {
	var added []string
	for _, c := range conditions {
		added = append(added, strings.Fields(string(c))...)
	}
	words := strings.Fields(e.Conditions)
	for _, c := range []testenv.Condition{testenv.HostSwitch, testenv.RealClock, testenv.RaceDetector} {
		if slices.Contains(added, string(c)) {
			words = slices.DeleteFunc(words, func(word string) bool { return word == string(testenv.KernelDatapath) })
		}
	}
	words = append(words, added...)
	slices.Sort(words)
	e.Conditions = strings.Join(slices.Compact(words), " ")
	return e
}

func (e entry) repeatedWith(conditions ...testenv.Condition) entry {
	e.Repetition = true
	return e.with(conditions...)
}

// isLab is true for the tests with switches and servers, which take from seconds to minutes each.
func (e entry) isLab() bool { return strings.HasPrefix(e.Package+"/", "integration/") }

// inMachine is true for the tests that run in the machine of the shipped stack.
func (e entry) inMachine() bool {
	return e.has(testenv.KernelDatapath) || e.has(testenv.VirtualClock) || e.has(testenv.ImageUserspace)
}

// clock is the CLOCK of that machine.
func (e entry) clock() string {
	switch {
	case e.has(testenv.RealClock):
		return "real"
	case e.has(testenv.APIServer):
		return "preemptive" // kube-apiserver spins while it starts
	}
	return "virtual"
}

// hasOwnClock is true for a test on a virtual clock, which no other test can delay.
func (e entry) hasOwnClock() bool { return e.inMachine() && !e.has(testenv.RealClock) }

func (e entry) runsAlone() bool { return e.has(testenv.IdleMachine) && !e.hasOwnClock() }

// sharesProcessWith reports whether two tests are quick ones of one package, for which a process each would double the time.
func (e entry) sharesProcessWith(other entry) bool {
	if e.isLab() || e.Test != e.function() || other.Test != other.function() {
		return e == other
	}
	other.Test = e.Test
	return e == other
}
