package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
)

func TestOnlyAPlainPodWithoutAPortGetsAnEvent(t *testing.T) {
	s := openSession(t, Config{DB: state.New()}, source.NewCache(), nil, nil)
	port := &model.Port{MAC: model.MAC{2, 0, 0, 0, 0, 1}, NetworkID: "app", InterfaceIDs: []string{"uid-2/net1"}}
	if err := s.inputs.DB.Replace(1, []model.Object{port}); err != nil {
		t.Fatal(err)
	}
	for n, pod := range []string{"blue/plain/net1", "blue/virt-launcher-web-1-abcde/net1", "red/with-a-port/net1", "", "red/net1"} {
		i := &model.Interface{Hostname: "w1", Name: fmt.Sprint("kv", n), ID: fmt.Sprintf("uid-%d/net1", n), Plugin: true, Pod: pod}
		for _, version := range []model.Object{i, new(*i), nil} {
			if err := s.inputs.DB.Apply(1, []state.Event{{Kind: i.Kind(), Key: i.Key(), Object: version}}); err != nil {
				t.Fatal(err)
			}
			s.takeChanges()
		}
	}
	var got []string
	for _, e := range s.events.Queued() {
		got = append(got, fmt.Sprintf("%s %s/%s %s: %s", e.Kind, e.Namespace, e.Name, e.UID, e.Text))
	}
	wantEqual(t, "events", got, "[Pod blue/plain uid-0: interface net1 passes no traffic: "+
		"a pod needs the chart value attachPods, and a Network or ProviderNetwork. Recreate the pod when it has both]")
}

func TestAPodLearnsThatAttachPodsWasTurnedOff(t *testing.T) {
	for attachPods, want := range map[bool]string{true: "[]", false: "[web: true]"} {
		s := openSession(t, Config{DB: state.New(), AttachPods: attachPods}, source.NewCache(), nil, nil)
		port := &model.Port{MAC: model.MAC{2, 0, 0, 0, 0, 1}, NetworkID: "blue/app", VMName: "pod:web"}
		port.Origin = model.Origin{Kind: model.OriginPod, Namespace: "blue", Name: "web", UID: "uid", Part: "net1"}
		for i, objects := range [][]model.Object{{port}, nil} {
			if err := s.inputs.DB.Replace(int64(i+1), objects); err != nil {
				t.Fatal(err)
			}
			s.takeChanges()
		}
		var got []string
		for _, e := range s.events.Queued() {
			got = append(got, fmt.Sprintf("%s: %t", e.Name, strings.Contains(e.Text, "attachPods was turned off")))
		}
		wantEqual(t, "events", got, want)
	}
}
