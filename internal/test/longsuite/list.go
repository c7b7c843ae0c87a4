package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"kvnet/internal/test/testenv"
)

// suite is the list of tests. It begins with each test function, and grows by what their results ask for.
type suite struct {
	tree   *tree
	record *record
}

// item is an entry with what the record says of it.
type item struct {
	entry
	last result
	// current is set if the last result is for today's inputs.
	current bool
	// confirmed is set unless only an outdated result has asked for the entry.
	confirmed bool
	// rank is the best among the entry and those that it has asked for, because these wait for it.
	rank rank
}

func (i item) isDone() bool { return i.confirmed && i.current && i.last.isGood() }

// rank orders the tests that are not done.
type rank struct {
	failed   bool
	lastPass time.Time
	// lot orders the tests that have never passed: labs first, because CI runs the others, and else by chance.
	// So short runs without a record take other tests at each commit.
	lot string
}

func (a rank) compare(b rank) int {
	if a.failed != b.failed {
		if a.failed {
			return -1
		}
		return 1
	}
	return cmp.Or(a.lastPass.Compare(b.lastPass), strings.Compare(a.lot, b.lot))
}

func (s *suite) list() (items []item) {
	seen := map[entry]bool{}
	var add func(e entry, confirmed bool) (ranks []rank)
	add = func(e entry, confirmed bool) (ranks []rank) {
		if seen[e] {
			return nil
		}
		seen[e] = true
		i := s.itemOf(e, confirmed)
		for _, next := range s.following(i.last) {
			ranks = append(ranks, add(next, confirmed && i.current)...)
		}
		if !i.isDone() {
			ranks = append(ranks, i.rank)
			i.rank = slices.MinFunc(ranks, rank.compare)
		}
		items = append(items, i)
		return ranks
	}
	for dir, p := range s.tree.packages {
		for _, test := range p.tests {
			e := entry{Package: dir, Test: test}
			if p.shipped && e.isLab() {
				e = e.with(testenv.KernelDatapath)
			}
			add(e, true)
		}
	}
	return items
}

func (s *suite) itemOf(e entry, confirmed bool) item {
	today := s.tree.packages[e.Package].inputs
	last, hasRun := s.record.results[e]
	group := "1"
	if e.isLab() {
		group = "0"
	}
	return item{
		entry: e, last: last, current: last.Inputs.match(today), confirmed: confirmed,
		rank: rank{failed: hasRun && !last.isGood(), lastPass: last.LastPass, lot: group + checksum(today.Build, e.function())},
	}
}

// following returns the entries that a result adds to the list. Beside those that the test has asked for, the product's
// short tests also run with the race detector, and those that send packets on the shipped stack.
func (s *suite) following(r result) []entry {
	next := slices.Clone(r.Next)
	if r.Outcome == "" || r.Outcome == elsewhere || r.Repetition || r.Test != r.function() || r.inMachine() || r.isLab() {
		return next
	}
	next = append(next, r.repeatedWith(testenv.RaceDetector, testenv.Short))
	if s.tree.packages[r.Package].shipped {
		next = append(next, r.repeatedWith(testenv.KernelDatapath, testenv.Short))
	}
	return next
}

// report prints the state of the list. It returns how many tests are left, and an error if any has not passed at its first try.
func (s *suite) report(out io.Writer) (left int, err error) {
	var problems []string
	var good int
	var took time.Duration
	for _, i := range s.list() {
		switch {
		case !i.confirmed || !i.current:
			left++
		case !i.last.isGood():
			problems = append(problems, fmt.Sprintf("%s has %s: %s", i.entry, i.last.Outcome, i.last.Detail))
		case i.last.FailedWith.match(s.tree.packages[i.Package].inputs):
			problems = append(problems, fmt.Sprintf("%s has failed, and then passed with equal inputs", i.entry))
		case i.last.Outcome == passed:
			good++
			took += time.Duration(i.last.Seconds * float64(time.Second))
		}
	}
	fmt.Fprintf(out, "\n%d tests have passed with the current inputs. One after the other they took %s.\n", good, took.Round(time.Second))
	if left > 0 {
		fmt.Fprintf(out, "%d are left. A test can add more at its first run.\n", left)
	}
	if len(problems) == 0 {
		return left, nil
	}
	slices.Sort(problems)
	return left, errors.New(strings.Join(problems, "\n"))
}
