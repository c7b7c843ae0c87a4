package cli

import (
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvnet/northbound/client"
)

const testURL = "http://kvnet.test"

// memoryTransport serves requests without a socket, so it works with a fake clock.
type memoryTransport struct{ http.Handler }

func (m memoryTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	m.ServeHTTP(w, r)
	resp := w.Result()
	resp.Request = r
	return resp, nil
}

// sessionWith returns a session that h serves, and its output. The test must not be parallel.
// h need not select objects: a selection gets all that h lists.
func sessionWith(t *testing.T, h http.HandlerFunc) (Session, *strings.Builder) {
	t.Helper()
	return sessionWithSelections(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/kvnet/v1/objects" && r.URL.Query().Has("kind") {
			selectAll(t, w, r)
			return
		}
		h(w, r)
	})
}

// selectAll responds to a selection with all objects of its kind.
func selectAll(t *testing.T, w http.ResponseWriter, r *http.Request) {
	t.Helper()
	kind := r.URL.Query().Get("kind")
	listed, err := kindNamed(kind).store.list(r.Context(), client.Client{URL: testURL})
	if refused, ok := errors.AsType[*client.Refusal](err); ok {
		w.WriteHeader(refused.Status)
		return
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	var objects []map[string]any
	for _, key := range slices.Sorted(maps.Keys(listed)) {
		objects = append(objects, map[string]any{"kind": kind, "key": key, "etag": `"1"`, "object": listed[key]})
	}
	if err := json.NewEncoder(w).Encode(map[string]any{"objects": objects}); err != nil {
		t.Error(err)
	}
}

// sessionWithSelections is sessionWith for an h that gets all requests.
func sessionWithSelections(t *testing.T, h http.HandlerFunc) (Session, *strings.Builder) {
	t.Helper()
	http.DefaultClient.Transport = memoryTransport{h}
	t.Cleanup(func() { http.DefaultClient.Transport = nil })
	out := new(strings.Builder)
	return Session{Client: client.Client{URL: testURL}, Out: out, Err: out}, out
}

func TestClientDoesNotDependOnTheServer(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", ".", "../northbound/client").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	server := regexp.MustCompile(`(?m)^(kvnet/(northbound/rest|cluster|handlers|southbound)|github.com/gin-gonic|go.etcd.io|k8s.io).*`)
	if found := server.FindAll(out, -1); found != nil {
		t.Errorf("the client depends on %s", found)
	}
}
