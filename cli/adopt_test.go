package cli

import (
	"bytes"
	"strings"
	"testing"

	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

func TestAdoptNamesWhoStillWaits(t *testing.T) {
	var out bytes.Buffer
	err := showAdoption(&out, client.Adoption{}, api.AdoptReport{
		Switches: []api.AdoptView{{ID: "of:1", Error: "the switch refuses it"}, {ID: "of:2"}},
		Waiting:  []api.WaitingView{{Owner: "snat/r1", For: "the MAC of the peer"}},
	})
	if err == nil || !strings.Contains(err.Error(), "1 of 2") || !strings.Contains(out.String(), "snat/r1 waits for the MAC") {
		t.Errorf("%v\n%s", err, out.String())
	}
}

func TestAdoptShowsTheRulesThatGo(t *testing.T) {
	report := api.AdoptReport{Switches: []api.AdoptView{{ID: "of:1", RemovedRules: []api.RemovedRule{
		{Rule: "table=31,actions=drop"}, {Rule: "table=40,actions=drop", Unsupported: "an unknown purpose"},
	}}}}
	for _, c := range []struct {
		call client.Adoption
		want []string
	}{
		{client.Adoption{Cookie: "1", DryRun: true}, []string{"To be removed from of:1", "  table=40,actions=drop  <- an unknown purpose", "  table=31,actions=drop", "unless you pass --remove-unsupported", "dry run"}},
		{client.Adoption{Cookie: "1", RemoveUnsupported: true}, []string{"Removed from of:1", "<- an unknown purpose", "table=31"}},
	} {
		var out bytes.Buffer
		if err := showAdoption(&out, c.call, report); err != nil {
			t.Error(err)
		}
		rest := out.String()
		for _, w := range c.want {
			_, after, ok := strings.Cut(rest, w)
			if !ok {
				t.Fatalf("%+v: no %q in its place:\n%s", c.call, w, out.String())
			}
			rest = after
		}
	}
}
