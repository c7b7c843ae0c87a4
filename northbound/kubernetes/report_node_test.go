package kubernetes

import (
	"slices"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/diagnosis/readiness"
)

func TestEachProblemOfAnAgentIsOneNodeEvent(t *testing.T) {
	for reason, want := range map[string][]string{
		"br-int is not connected": {"br-int is not connected", "old kernel", "closed port"},
		"old kernel":              {"old kernel", "closed port"},
	} {
		c := newCluster(t)
		node := nodeWith(t, "metadata: {name: w1}")
		c.inputs.Cache.Put(node)
		stored := node.Wanted.Apply(nil).(*model.Node)
		stored.Created = 1
		s := openSession(t, Config{DB: state.New()}, c.inputs.Cache, nil, c)
		if err := s.inputs.DB.Replace(1, []model.Object{stored, &model.NodeStatus{Hostname: "w1", Life: 1, Reason: reason}}); err != nil {
			t.Fatal(err)
		}
		s.inputs.DB.HostsObserved([]state.Observation{{Hostname: "w1", Host: &model.Host{
			Hostname: "w1", Agent: model.AgentReport{Version: "v1", Problems: []string{"old kernel", "closed port"}},
		}}})
		r := s.reporter
		r.round()
		for range 3 {
			r.update(t.Context(), statusKeyOf(node))
		}
		var got []string
		for _, n := range s.events.Queued() {
			got = append(got, n.Text)
		}
		if !slices.Equal(got, want) {
			t.Errorf("events %q, want %q", got, want)
		}
	}
}

func TestAFailoverShowsInTheNodesEventAndTheRoutersCondition(t *testing.T) {
	db, r := state.New(), &model.Router{Created: 1, Name: "blue/edge", MAC: model.MAC{2}}
	if err := db.Replace(1, []model.Object{r, &model.RouterStatus{Name: r.Name, Life: 1, Gateway: "gw2", FailedGateway: "gw1"}}); err != nil {
		t.Fatal(err)
	}
	if failed, other := failovers(db.Snapshot(), "gw1"), failovers(db.Snapshot(), "gw2"); failed != "; its routers moved to gw2" || other != "" {
		t.Errorf("the events end with %q and %q", failed, other)
	}
	if reason, message := condition(readiness.Site{DB: db.Snapshot()}.Of(r)); reason != reasonReady || message != "gateway gw1 has failed; the router moved to gw2" {
		t.Errorf("the condition is %s: %s", reason, message)
	}
}
