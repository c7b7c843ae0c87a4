package kubernetes

import (
	"net/http"
	"testing"

	"kvnet/internal/test/testenv"
	"kvnet/northbound/kubernetes/internal/source"
)

// The leader removes a server from the quorum if LacksNode reports true.
func TestANodeIsMissingOnlyIfTheAPIServerSaysSo(t *testing.T) {
	expect := func(w *Watcher, name string, wantMissing, wantError bool) {
		t.Helper()
		if missing, err := w.LacksNode(t.Context(), name); missing != wantMissing || (err != nil) != wantError {
			t.Errorf("%s is missing: %t, %v; want %t, and an error: %t", name, missing, err, wantMissing, wantError)
		}
	}
	expect(New(Config{}), "a", false, true)

	s := newAPIServer(t)
	s.apply("{kind: Node, metadata: {name: a}}\n---\n{kind: Node, metadata: {name: b}}")
	w := watching(t, s.kubeconfig())
	testenv.Until(t, "the watch has both Nodes", func() bool { return w.HasNode("a") && w.HasNode("b") })
	expect(w, "a", false, false)

	s.delete(source.Nodes, "a")
	testenv.Until(t, "the watch has lost a", func() bool { return !w.HasNode("a") })
	expect(w, "a", true, false)
	expect(w, "b", false, false)

	s.mu.Lock()
	s.objects[folder(source.Nodes)+"/a"] = map[string]any{"apiVersion": "v1", "kind": "Node", "metadata": map[string]any{"name": "a"}} // no watch sees it
	s.mu.Unlock()
	expect(w, "a", false, false)

	for _, status := range []int{http.StatusForbidden, http.StatusNotFound, http.StatusInternalServerError} {
		s.answer(status)
		expect(w, "c", false, true)
	}
}
