package changes

import (
	"flag"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/internal/test/testenv"
)

var (
	seeds     = flag.String("seed", "1", "the seeds of the changes, with commas; each gets its own lab")
	count     = flag.Int("changes", 0, "how many changes to make for each seed (default 100, or 20 with -short)")
	only      = flag.String("kinds", "", "make only the kinds of changes that match this regular expression")
	except    = flag.String("except", "^$", "make none of the kinds of changes that match this regular expression")
	snooping  = flag.Bool("snooping", true, "the external switch snoops MLD")
	deadline  = flag.Duration("deadline", harness.Timeout, "how long a disagreement may last")
	keepGoing = flag.Bool("keep-going", false, "after a disagreement, boot all guests, start all flows anew, and continue")
	verbose   = flag.Bool("log-changes", false, "log each change, and each disagreement that lasts a second")
)

const shownChanges, shownDisagreements = 15, 12

// brief shortens a list of disagreements.
func brief(err error, most int) string {
	lines := strings.Split(err.Error(), "\n")
	if len(lines) > most {
		lines = append(lines[:most], fmt.Sprintf("and %d more", len(lines)-most))
	}
	return strings.Join(lines, "\n")
}

func TestChanges(t *testing.T) {
	testenv.Repeat(t, testenv.RaceDetector, testenv.Short)
	n := *count
	if n == 0 {
		if n = 100; testing.Short() {
			n = 20
		}
	}
	for text := range strings.SplitSeq(*seeds, ",") {
		seed, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("-seed: %v", err)
		}
		t.Run("seed "+text, func(t *testing.T) {
			t.Parallel()
			run(t, seed, n)
		})
	}
}

func run(t *testing.T, seed uint64, n int) {
	decks := newDecks(t, seed)
	s := newSite(t, seed)
	s.updateExpectations()
	if err := s.settle(); err != nil {
		t.Fatalf("-seed %d: before any change:\n%s", seed, brief(err, shownDisagreements))
	}
	var history []string
	began := time.Now()
	for len(history) < n {
		start := time.Now()
		history = append(history, fmt.Sprintf("%d %s", len(history)+1, decks.play(s)))
		s.write()
		s.updateExpectations()
		if len(history) < n && s.random.IntN(8) == 0 { // users do not always wait
			history[len(history)-1] += ", and at once:"
			if *verbose {
				t.Log(history[len(history)-1])
			}
			continue
		}
		err := s.settle()
		if *verbose {
			t.Logf("%s (%s)", history[len(history)-1], time.Since(start).Round(time.Millisecond))
		}
		if err == nil {
			continue
		}
		t.Errorf("-seed %d: the last changes:\n%s\nstill after %s:\n%v",
			seed, strings.Join(history[max(0, len(history)-shownChanges):], "\n"), *deadline, brief(err, shownDisagreements))
		if !*keepGoing {
			return
		}
		if err := s.startAnew(); err != nil {
			t.Logf("a fresh start does not help:\n%s", brief(err, shownDisagreements))
		}
	}
	t.Logf("%d changes in %s", n, time.Since(began).Round(time.Second))
	s.requireDecisions()
	s.requirePeeredFlows()
}

// startAnew leaves nothing that guests and flows remember.
func (s *site) startAnew() error {
	for _, v := range s.vms() {
		v.booted = false
	}
	s.forgetNeighbours(nil)
	s.restartFlows()
	return s.settle()
}
