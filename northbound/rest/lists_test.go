package rest

import (
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

func TestAListIsEncodedOnceForEachRevision(t *testing.T) {
	t.Parallel()
	db := state.New()
	if err := db.Replace(1, []model.Object{&model.Node{Hostname: "gw", Type: model.NodeGateway}, &model.Router{Name: "r"}}); err != nil {
		t.Fatal(err)
	}
	cache := &listCache{limit: maxCachedLists}
	list := func(snap state.Snapshot, k model.Kind, want string) []byte {
		t.Helper()
		text, err := cache.of(snap, k)
		if err != nil || !strings.Contains(string(text), want) {
			t.Fatalf("%s, %v; want it to have %s", text, err, want)
		}
		return text
	}
	old := db.Snapshot()
	first := list(old, model.KindNode, `"state":"INIT"`)
	if again := list(old, model.KindNode, ""); &again[0] != &first[0] {
		t.Error("the list was encoded twice")
	}
	cache.limit = len(first)
	if list(old, model.KindRouter, `"name":"r"`); len(cache.lists) != 1 {
		t.Errorf("%d lists are cached, and one fits", len(cache.lists))
	}

	cache.limit = maxCachedLists
	if err := db.Apply(2, []state.Event{{Kind: model.KindNodeStatus, Key: "gw", Object: &model.NodeStatus{Hostname: "gw", State: model.NodeComplete}}}); err != nil {
		t.Fatal(err)
	}
	list(db.Snapshot(), model.KindRouter, "")
	cache.put(old.Revision(), model.KindNode, first) // as a slow request does
	list(db.Snapshot(), model.KindNode, `"state":"COMPLETE"`)
	list(old, model.KindNode, `"state":"INIT"`)
}
