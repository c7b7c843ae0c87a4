package handlers_test

import (
	"crypto/sha256"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// versionsFile has a line for each version of the rules: its number, and a hash of the
// rules of the states that other tests use as examples.
const versionsFile = "testdata/rules-versions.txt"

func TestOtherRulesHaveAnotherVersion(t *testing.T) {
	var lines []string
	for _, db := range []state.Snapshot{wholeState(t).DB.Snapshot(), pageState(t).DB.Snapshot(), guardedPageState(t).DB.Snapshot()} {
		desired.Compute(db.View, func(_ flow.Owner, set flow.Set) {
			for _, r := range set.Rules {
				lines = append(lines, fmt.Sprint(r.Switch, r))
			}
			for _, g := range set.Groups {
				lines = append(lines, fmt.Sprint(g.Switch, g))
			}
		}, all.Handlers()...)
	}
	slices.Sort(lines)
	sum := sha256.Sum256([]byte(strings.Join(lines, "\n")))
	want := fmt.Sprintf("%d %x", handlers.RulesVersion, sum[:8])

	text, err := os.ReadFile(versionsFile)
	if err != nil {
		t.Fatal(err)
	}
	known := strings.Split(strings.TrimSpace(string(text)), "\n")
	if last := known[len(known)-1]; last != want {
		t.Errorf("the last line of %s is %q, the rules of this version are %q: if handlers compute other rules than on the main branch, "+
			"raise handlers.RulesVersion by one and add the line that this test then wants", versionsFile, last, want)
	}
}
