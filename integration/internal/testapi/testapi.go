// Package testapi has an API server for tests of what kvnet stores. It lists and watches what the test writes, and only
// counts what kvnet writes. The real one, which package kubernetes runs, needs longer to start than such a test may take.
package testapi

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
)

// Server is a running API server.
type Server struct {
	// Kubeconfig is the path of a file that leads to it.
	Kubeconfig string
	// Writes counts the requests that are no reads.
	Writes atomic.Int64

	mu      sync.Mutex
	events  []watchEvent
	created map[types.UID]metav1.Time
	// changed is closed and replaced after each event.
	changed chan struct{}
}

type watchEvent struct {
	collection string
	Type       string          `json:"type"`
	Object     json.RawMessage `json:"object"`
}

var collections = map[string]string{
	"Namespace": "/api/v1/namespaces", "Service": "/api/v1/services", "VirtualMachine": "/apis/kubevirt.io/v1/virtualmachines",
	"ProviderNetwork": "/apis/kvnet.io/v1alpha1/providernetworks", "Network": "/apis/kvnet.io/v1alpha1/networks",
	"Router": "/apis/kvnet.io/v1alpha1/routers", "FloatingIP": "/apis/kvnet.io/v1alpha1/floatingips",
	"SecurityGroup": "/apis/kvnet.io/v1alpha1/securitygroups", "FirewallPolicy": "/apis/kvnet.io/v1alpha1/firewallpolicies",
}

// Start serves on a listener until the test ends.
func Start(t testing.TB, listener net.Listener) *Server {
	t.Helper()
	s := &Server{Kubeconfig: filepath.Join(t.TempDir(), "kubeconfig"), created: map[types.UID]metav1.Time{}, changed: make(chan struct{})}
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: s}}
	server.Config.BaseContext = func(net.Listener) context.Context { return t.Context() } // which ends the watches
	server.Start()
	t.Cleanup(server.Close)
	if err := os.WriteFile(s.Kubeconfig, fmt.Appendf(nil, `{apiVersion: v1, kind: Config, current-context: c,
  contexts: [{name: c, context: {cluster: c}}], clusters: [{name: c, cluster: {server: %q}}]}`, server.URL), 0o600); err != nil {
		t.Fatal(err)
	}
	return s
}

// Apply creates or replaces an object.
func (s *Server) Apply(o *unstructured.Unstructured) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	version := len(s.events) + 1
	uid := types.UID(strings.Join([]string{o.GetKind(), o.GetNamespace(), o.GetName()}, "."))
	event := watchEvent{collection: collections[o.GetKind()], Type: "MODIFIED"}
	if _, exists := s.created[uid]; !exists {
		s.created[uid] = metav1.NewTime(time.Date(2026, 1, 1, 0, 0, version, 0, time.UTC))
		event.Type = "ADDED"
	}
	o.SetUID(uid)
	o.SetCreationTimestamp(s.created[uid])
	o.SetGeneration(int64(version))
	o.SetResourceVersion(strconv.Itoa(version))
	var err error
	event.Object, err = o.MarshalJSON()
	s.events = append(s.events, event)
	close(s.changed)
	s.changed = make(chan struct{})
	return err
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	switch query := r.URL.Query(); {
	case r.Method != http.MethodGet:
		s.Writes.Add(1)
		_, _ = io.WriteString(w, `{"apiVersion": "v1", "kind": "Discarded"}`)
	case path.Base(path.Dir(r.URL.Path)) == "customresourcedefinitions":
		_, _ = io.WriteString(w, `{"apiVersion": "meta.k8s.io/v1", "kind": "PartialObjectMetadata", "metadata": {"creationTimestamp": "2026-01-01T00:00:00Z"}}`)
	case query.Has("sendInitialEvents"): // the client then lists
		w.WriteHeader(http.StatusUnprocessableEntity)
	case query.Has("watch"):
		from, _ := strconv.Atoi(query.Get("resourceVersion")) // none is the start
		s.watch(w, r, from)
	default:
		s.list(w, r.URL.Path)
	}
}

// list names each version of an object, and a client keeps the last.
func (s *Server) list(w io.Writer, collection string) {
	events, _ := s.since(0)
	items := []json.RawMessage{}
	for _, e := range events {
		if e.collection == collection {
			items = append(items, e.Object)
		}
	}
	text, _ := json.Marshal(items) // they are valid JSON
	_, _ = fmt.Fprintf(w, `{"apiVersion": "v1", "kind": "List", "metadata": {"resourceVersion": "%d"}, "items": %s}`, len(events), text)
}

func (s *Server) watch(w http.ResponseWriter, r *http.Request, from int) {
	for r.Context().Err() == nil {
		events, changed := s.since(from)
		from += len(events)
		for _, e := range events {
			if e.collection == r.URL.Path {
				_ = json.NewEncoder(w).Encode(e) // a client that is gone ends the context
			}
		}
		_ = http.NewResponseController(w).Flush()
		select {
		case <-changed:
		case <-r.Context().Done():
		}
	}
}

func (s *Server) since(version int) ([]watchEvent, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.events[version:], s.changed
}
