package handlers_test

import (
	"slices"
	"testing"

	"kvnet/handlers/all"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

func TestIPPacketsReachTheControllerOnlyThroughAMeter(t *testing.T) {
	metered := map[uint16]int{}
	desired.Compute(guardedPageState(t).DB.Snapshot().View, func(o flow.Owner, set flow.Set) {
		for _, r := range set.Rules {
			punts := slices.ContainsFunc(r.Actions, func(a flow.Action) bool {
				out, ok := a.(flow.Output)
				return ok && out.Port == flow.Controller
			})
			isIP := r.Match.EthType == flow.EthTypeIPv4 || r.Match.EthType == flow.EthTypeIPv6
			if !punts || !isIP || r.Match.InPort == flow.Controller {
				continue
			}
			if _, ok := r.Actions[0].(flow.Meter); !ok {
				t.Errorf("%s: %s", o, r)
			}
			metered[r.Match.EthType]++
		}
	}, all.Handlers()...)
	if len(metered) != 2 {
		t.Errorf("the example lacks such rules for a family: %v", metered)
	}
}
