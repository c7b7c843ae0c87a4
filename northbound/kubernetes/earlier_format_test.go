package kubernetes

import (
	"encoding/json"
	"strings"
	"testing"

	"kvnet/internal/test/testsample"
	"kvnet/model"
)

// The sample has a team's manifests, and the annotations and objects that the controller of v0.6.0 has written for them.
// That release ignored the entries of the annotation interfaces whose network has a namespace, and gave a MAC that two
// VMs allow to one of them. Rules follow from the stored objects, so none changes if those stay.
func TestANewLeaderChangesNothingThatV060HasStored(t *testing.T) {
	var sample struct {
		Kubernetes []struct{ Manifest, Allocated string }
		Store      []struct {
			Kind  model.Kind
			Value json.RawMessage
		}
	}
	if err := json.Unmarshal(testsample.Read(t, "testdata/format-1/team-v0.6.0.json"), &sample); err != nil {
		t.Fatal(err)
	}
	l := newTeamLab(t)
	for _, stored := range sample.Store {
		o := model.New(stored.Kind)
		if err := json.Unmarshal(stored.Value, o); err != nil {
			t.Fatal(err)
		}
		l.byREST(o)
	}
	for _, o := range sample.Kubernetes {
		if o.Allocated != "" {
			o.Manifest = withRecord(o.Manifest, o.Allocated)
		}
		l.set(manifestIn(t, "blue", o.Manifest)[0])
	}
	before := l.dump("blue")
	l.restart()
	after := l.dump("blue")
	for key, stored := range before {
		if strings.HasPrefix(key, "port ") { // a port gets its labels, and nothing else
			stored, after[key] = withoutLabels(t, stored), withoutLabels(t, after[key])
		}
		if after[key] != stored {
			t.Errorf("%s was\n%s\nand is\n%s", key, stored, after[key])
		}
	}
	if len(before) == 0 || len(after) != len(before) {
		t.Errorf("the team had %d objects, and has %d", len(before), len(after))
	}
	l.refused(l.events(), "takes effect at the VM's next start")
}

// withoutLabels takes a port of teamLab.dump, and also leaves out its revisions.
func withoutLabels(t *testing.T, dumped string) string {
	var p model.Port
	_, value, _ := strings.Cut(dumped, "}")
	if err := json.Unmarshal([]byte(value), &p); err != nil {
		t.Fatal(err)
	}
	p.Labels = nil
	return asJSONText(t, p)
}
