package kubernetes

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"testing"

	"kvnet/internal/test/testenv"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// A server is removed from the quorum if LookUpNode finds no Node.
func TestANodeIsMissingOnlyIfTheAPIServerSaysSo(t *testing.T) {
	expect := func(kubeconfig, name string, wantMissing, wantError bool) {
		t.Helper()
		uid, err := LookUpNode(t.Context(), kubeconfig, nil, name)
		if missing := err == nil && uid == ""; missing != wantMissing || (err != nil) != wantError {
			t.Errorf("%s is missing: %t, %v; want %t, and an error: %t", name, missing, err, wantMissing, wantError)
		}
	}
	expect("", "a", false, true)

	s := newAPIServer(t)
	s.apply("{kind: Node, metadata: {name: a}}\n---\n{kind: Node, metadata: {name: b}}")
	kubeconfig := s.kubeconfig()
	w := watching(t, kubeconfig)
	testenv.Until(t, "the watch has both Nodes", func() bool { return w.NodeUID("a") != "" && w.NodeUID("b") != "" })
	expect(kubeconfig, "a", false, false)

	s.delete(source.Nodes, "a")
	testenv.Until(t, "the watch has lost a", func() bool { return w.NodeUID("a") == "" })
	expect(kubeconfig, "a", true, false)
	expect(kubeconfig, "b", false, false)

	s.mu.Lock()
	s.objects[folder(source.Nodes)+"/a"] = map[string]any{"apiVersion": "v1", "kind": "Node", "metadata": map[string]any{"name": "a", "uid": "later"}} // no watch sees it
	s.mu.Unlock()
	expect(kubeconfig, "a", false, false)

	for _, status := range []int{http.StatusForbidden, http.StatusNotFound, http.StatusInternalServerError} {
		s.answer(status)
		expect(kubeconfig, "c", false, true)
	}
}

func TestAStoreThatMayBeACopyGetsOnlyNodesAndWritesNothing(t *testing.T) {
	s := newAPIServer(t)
	s.intercept = func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method != http.MethodGet {
			t.Errorf("%s %s", r.Method, r.URL)
		}
		return false
	}
	const node = "{kind: Node, metadata: {name: %s}, status: {addresses: [{type: InternalIP, address: 192.0.2.%d}]}}"
	s.applyIn("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}"))
	s.apply("{kind: Node, metadata: {name: invalid}}")
	newCluster(t) // empties the store
	w := New(Config{Kubeconfig: s.kubeconfig(), DB: engine.db, Store: engine, Term: engine.term, Logger: slog.New(slog.DiscardHandler)})
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- w.StoreNodes(ctx) }()
	for i, name := range []string{"a", "b"} {
		s.apply(fmt.Sprintf(node, name, 1+i))
		until(t, "the node", func(db state.Snapshot) bool { return db.Node(name) != nil })
	}
	stop()
	if err := <-ended; err != nil || engine.db.Snapshot().Len(model.KindNetwork) > 0 {
		t.Errorf("it ends with %v and %d networks", err, engine.db.Snapshot().Len(model.KindNetwork))
	}
}
