package store

import (
	"slices"
	"testing"

	"kvnet/internal/test/testsample"
	"kvnet/model"
)

func openSample[T any](t *testing.T, name string) (o T) {
	t.Helper()
	if err := decodeValue(testsample.Read(t, "testdata/"+name), &o); err != nil {
		t.Fatal(err)
	}
	return o
}

func TestStoredRulesKeepTheirPeers(t *testing.T) {
	g := openSample[model.SecurityGroup](t, "format-26-security-group.json")
	if want := (model.PeerSelector{Namespaces: "env=prod", VMs: "app in (api,web)"}); g.Rules[0].Peer != want || g.PeerGeneration != 3 {
		t.Errorf("the group opens as %+v", g)
	}
	p := openSample[model.FirewallPolicy](t, "format-26-firewall-policy.json")
	if want := []model.PeerSelector{{Namespaces: model.SameNamespace}, {Namespaces: model.AllNamespaces}}; !slices.Equal(p.PeerSelectors(), want) {
		t.Errorf("the policy opens as %+v", p)
	}
	if versionOf(&g) <= OldestRulesVersion || versionOf(&p) <= OldestRulesVersion {
		t.Error("v0.11.0 would read a rule with a peer as one for everybody")
	}
}

func TestWhatSelectorsSeeIsStoredSoThatTheLastReleaseReadsIt(t *testing.T) {
	p := openSample[model.Port](t, "format-1-labels.json")
	if want := (&model.PortLabels{Namespace: model.Labels{}, Instance: model.Labels{"app": "web"}}); !p.Labels.Equal(want) {
		t.Errorf("the labels open as %#v", p.Labels)
	}
	n := openSample[model.Network](t, "format-1-shared-network.json")
	r := openSample[model.Router](t, "format-1-discoverable.json")
	if !n.Shared || !r.Peerings[0].Discoverable {
		t.Errorf("the samples open as %+v and %+v", n, r)
	}
	if version := max(versionOf(&p), versionOf(&n), versionOf(&r)); version != schemaVersion {
		t.Errorf("one of them is stored at version %d", version)
	}
}
