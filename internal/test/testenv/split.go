package testenv

import (
	"flag"
	"strings"
	"sync"
)

// Split deals the cases of a long table out to two labs, which run at once. Each lab runs its cases one at a time and
// in order, so the first case has a new lab, and nothing follows the last. run must do its work in a subtest.
//
// With -parallel 1, or if -run selects subtests, one lab runs all cases.
func Split[Lab, Case any](cases []Case, newLab func() Lab, run func(Lab, Case)) {
	labs := []Lab{newLab()}
	if testFlag("parallel") != "1" && !strings.Contains(testFlag("run"), "/") {
		labs = append(labs, newLab())
	}
	var running sync.WaitGroup
	for first, lab := range labs {
		running.Go(func() {
			for i := first; i < len(cases); i += len(labs) {
				run(lab, cases[i])
			}
		})
	}
	running.Wait()
}

func testFlag(name string) string { return flag.Lookup("test." + name).Value.String() }
