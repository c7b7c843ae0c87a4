package handlers_test

import (
	"slices"
	"testing"

	"kvnet/handlers/all"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// Open vSwitch forgets its meters when it is restarted. What puts its rules back by ovs-ofctl goes
// through the tables in order, and ends at the first rule that is refused.
func TestRulesWithAMeterAreInTheLastTables(t *testing.T) {
	metered := 0
	desired.Compute(guardedPageState(t).DB.Snapshot().View, func(o flow.Owner, set flow.Set) {
		for _, r := range set.Rules {
			meter := slices.ContainsFunc(r.Actions, func(a flow.Action) bool { _, ok := a.(flow.Meter); return ok })
			if meter {
				metered++
			}
			if meter != (r.Table >= flow.TableGwMetered) {
				t.Errorf("%s: %s", o, r)
			}
		}
	}, all.Handlers()...)
	if metered == 0 {
		t.Error("no rule of the example has a meter")
	}
}
