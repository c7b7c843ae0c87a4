package bench

import (
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/server"
)

// These cases wait for particular rules, so a change of the pipeline can break them.
func TestCasesThatWaitForRulesComplete(t *testing.T) {
	harness.Long(t)
	harness.NeedRoot(t)
	binary, err := server.Binary()
	if err != nil {
		t.Fatal(err)
	}
	const cases = "klmopv"
	var out strings.Builder
	if err := (&Bench{Out: &out, Binary: binary, Workers: 3}).Run(harness.Context(t, 10*time.Minute), cases); err != nil {
		t.Fatal(err)
	}
	for _, c := range cases {
		if !strings.Contains(out.String(), "("+string(c)+") ") {
			t.Errorf("case %c has no result in:\n%s", c, &out)
		}
	}
}
