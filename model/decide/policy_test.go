package decide_test

import (
	"testing"

	"kvnet/model"
	"kvnet/model/decide"
)

func TestTheDefaultsDoNotDependOnTheStoresAge(t *testing.T) {
	port := &model.Port{MAC: model.MAC{2, 0, 0, 0, 0, 1}}
	for name, stored := range map[string][]model.Object{
		"a new store":                  nil,
		"a store of v0.1.0":            {port},
		"one that was upgraded before": {port, &model.Policy{SecurityGroups: model.SecurityGroupsOn}},
	} {
		db := stateOf(t, stored...)
		if p := decide.Policy(db, "", true); !p.Enforced() || !p.Guarded() {
			t.Errorf("%s, with the defaults: %+v", name, p)
		}
		if p := decide.Policy(db, model.SecurityGroupsOff, false); p.Enforced() || p.Guarded() {
			t.Errorf("%s, with both turned off: %+v", name, p)
		}
	}
}
