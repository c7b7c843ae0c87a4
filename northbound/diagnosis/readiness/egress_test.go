package readiness

import (
	"slices"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

func TestARouterSaysThatItsHostHasNoWayOut(t *testing.T) {
	db := state.New()
	r := &model.Router{Created: 1, Name: "edge", MAC: model.MAC{2}, External: &model.External{NetworkID: "egress"}}
	err := db.Replace(1, []model.Object{
		r,
		&model.RouterStatus{Name: r.Name, Life: 1, Gateway: "w1"},
		&model.Node{Hostname: "w1", Type: model.NodeWorker, EnableGateway: true, PhysIntfs: []model.PhysicalIntf{{Network: model.NodeEgress, Intf: "egress"}}},
		&model.Network{ID: "egress", Type: model.NetworkFLAT, PhysicalNetwork: model.NodeEgress},
	})
	if err != nil {
		t.Fatal(err)
	}
	says := func(p *model.Problem) bool { return p.Message == "VMs have no way out through gateway w1: no route" }
	for _, fault := range []model.EgressFault{{Cause: "no route"}, {}} {
		db.HostsObserved([]state.Observation{{Hostname: "w1", Host: &model.Host{Hostname: "w1", EgressFault: fault}}})
		if result := (Site{DB: db.Snapshot()}).Of(r); slices.ContainsFunc(result.Notes, says) == fault.IsZero() {
			t.Errorf("with the fault %q: %+v", fault.Cause, result)
		}
	}
}
