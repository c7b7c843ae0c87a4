package kubernetes

import (
	"fmt"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

func TestOnlyAPlainPodWithoutAPortGetsAnEvent(t *testing.T) {
	s := newCluster(t).newSession()
	s.db = state.New()
	port := &model.Port{MAC: model.MAC{2, 0, 0, 0, 0, 1}, NetworkID: "app", InterfaceIDs: []string{"uid-2/net1"}}
	if err := s.db.Replace(1, []model.Object{port}); err != nil {
		t.Fatal(err)
	}
	for n, pod := range []string{"blue/plain/net1", "blue/virt-launcher-web-1-abcde/net1", "red/with-a-port/net1", "", "red/net1"} {
		i := &model.Interface{Hostname: "w1", Name: fmt.Sprint("kv", n), ID: fmt.Sprintf("uid-%d/net1", n), Plugin: true, Pod: pod}
		for _, c := range []model.Change{{New: i}, {Old: i, New: i}, {Old: i}} {
			c.Kind, c.Key = i.Kind(), i.Key()
			s.stateChanged(c)
		}
	}
	var got []string
	for _, e := range s.events.Queued() {
		got = append(got, fmt.Sprintf("%s %s/%s %s: %s", e.Kind, e.Namespace, e.Name, e.UID, e.Text))
	}
	wantEqual(t, "events", got, "[Pod blue/plain uid-0: interface net1 passes no traffic: only VMs can attach to a kvnet network]")
}
