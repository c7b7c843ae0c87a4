package kubernetes

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"go.yaml.in/yaml/v4"

	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/sourcetest"
)

// apiServer speaks as much of Kubernetes' protocol as informers need.
type apiServer struct {
	t    testing.TB
	http *httptest.Server
	// intercept sees each request first, and reports whether it has handled it.
	intercept func(http.ResponseWriter, *http.Request) bool

	mu      sync.Mutex
	objects map[string]map[string]any // by URL path
	events  []event
	wake    chan struct{}
	refuse  int            // the status of all answers; 0: they are right
	late    *source.Kind   // that isn't answered for yet; nil: none
	old     bool           // the server knows lists only, and no watch that begins with what is there
	plain   bool           // objects have no status of their own
	patches map[string]int // how often a status was written, by URL path
}

type event struct {
	folder string
	Type   string         `json:"type"`
	Object map[string]any `json:"object"`
}

func newAPIServer(t testing.TB) *apiServer {
	s := &apiServer{t: t, objects: map[string]map[string]any{}, patches: map[string]int{}, wake: make(chan struct{})}
	s.http = httptest.NewServer(s)
	t.Cleanup(s.http.Close)
	for _, k := range source.Kinds {
		if k.Resource.Group != "" {
			s.define(k)
		}
	}
	return s
}

// kubeconfig is a file that leads to the server.
func (s *apiServer) kubeconfig() string {
	file := s.t.TempDir() + "/kubeconfig"
	text := fmt.Sprintf(`{"apiVersion": "v1", "kind": "Config", "current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c"}}],
		"clusters": [{"name": "c", "cluster": {"server": %q}}]}`, s.http.URL)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return file
}

func folder(k *source.Kind) string {
	if k.Resource.Group == "" {
		return "/api/v1/" + k.Resource.Resource
	}
	return "/apis/" + k.Resource.GroupVersion().String() + "/" + k.Resource.Resource
}

const definitionFolder = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"

func definitionPath(k *source.Kind) string {
	return definitionFolder + "/" + k.Resource.GroupResource().String()
}

func (s *apiServer) define(k *source.Kind) {
	s.put("ADDED", definitionPath(k), map[string]any{
		"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
		"metadata": map[string]any{"name": k.Resource.GroupResource().String(), "creationTimestamp": "2026-01-01T00:00:00Z"},
		"spec":     map[string]any{"versions": []any{map[string]any{"name": "v1", "subresources": map[string]any{"status": map[string]any{}}}}},
	})
}

// undefine deletes the definition of a kind, and with it all objects, as Kubernetes does.
func (s *apiServer) undefine(k *source.Kind) {
	s.mu.Lock()
	definition := s.objects[definitionPath(k)]
	definition["metadata"].(map[string]any)["deletionTimestamp"] = "2026-01-02T00:00:00Z"
	var all []string
	for p := range s.objects {
		if path.Dir(p) == folder(k) {
			all = append(all, p)
		}
	}
	s.mu.Unlock()
	for _, p := range all {
		s.put("DELETED", p, nil)
	}
}

// apply creates or changes the objects of a manifest.
func (s *apiServer) apply(text string) {
	for d := yaml.NewDecoder(strings.NewReader(text)); ; {
		var v map[string]any
		if d.Decode(&v) != nil {
			return
		}
		m := v["metadata"].(map[string]any)
		k := sourcetest.KindOf(s.t, v)
		namespace, _ := m["namespace"].(string)
		name := storedName(namespace, m["name"].(string))
		v["apiVersion"] = k.Resource.GroupVersion().String()
		m["uid"], m["creationTimestamp"] = fmt.Sprint("uid of ", k.OriginKind(), " ", name), "2026-01-01T00:00:00Z"
		s.put("ADDED", folder(k)+"/"+name, v)
	}
}

// storedName is the name under which the server's methods know an object: NAMESPACE:NAME outside of the
// default namespace.
func storedName(namespace, name string) string {
	if namespace == "" || namespace == "default" {
		return name
	}
	return namespace + ":" + name
}

var namespacedPath = regexp.MustCompile(`^(.*)/namespaces/([^/]+)/([^/]+)/([^/]+)(/status)?$`)

// storedPath returns the key in apiServer.objects for the URL path of an object.
func storedPath(url string) string {
	if m := namespacedPath.FindStringSubmatch(url); m != nil {
		return m[1] + "/" + m[3] + "/" + storedName(m[2], m[4]) + m[5]
	}
	return url
}

func (s *apiServer) delete(k *source.Kind, name string) { s.put("DELETED", folder(k)+"/"+name, nil) }

func (s *apiServer) put(kind, at string, o map[string]any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.store(kind, at, o)
}

// store is put with s.mu held.
func (s *apiServer) store(kind, at string, o map[string]any) {
	old := s.objects[at]
	if o == nil {
		o = old
		delete(s.objects, at)
	} else {
		if old != nil {
			kind = "MODIFIED"
		}
		s.objects[at] = o
	}
	o["metadata"].(map[string]any)["resourceVersion"] = strconv.Itoa(len(s.events) + 1)
	raw, _ := json.Marshal(o)
	var copied map[string]any
	_ = json.Unmarshal(raw, &copied)
	s.events = append(s.events, event{path.Dir(at), kind, copied})
	close(s.wake)
	s.wake = make(chan struct{})
}

// answer makes the server answer everything with that status; 0: as it should.
func (s *apiServer) answer(status int) {
	s.mu.Lock()
	s.refuse = status
	s.mu.Unlock()
	s.http.CloseClientConnections()
}

// answerAll makes the server answer for the kind that was late.
func (s *apiServer) answerAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.late = nil
}

func (s *apiServer) status(w http.ResponseWriter, code int, reason string) {
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(map[string]any{"kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": reason, "message": reason, "code": code})
}

func (s *apiServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	if s.intercept != nil && s.intercept(w, r) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	q := r.URL.Query()
	switch {
	case s.refuse != 0:
		s.status(w, s.refuse, http.StatusText(s.refuse))
	case s.late != nil && r.URL.Path == folder(s.late):
		s.status(w, http.StatusServiceUnavailable, "ServiceUnavailable")
	case r.Method == http.MethodPost:
		s.create(w, r)
	case r.Method == http.MethodPatch:
		s.patchStatus(w, r)
	case path.Dir(r.URL.Path) == definitionFolder:
		if o := s.objects[r.URL.Path]; o != nil {
			_ = json.NewEncoder(w).Encode(o)
		} else {
			s.status(w, http.StatusNotFound, "NotFound")
		}
	case q.Get("sendInitialEvents") != "" && s.old:
		s.status(w, http.StatusUnprocessableEntity, "Invalid")
	case q.Get("sendInitialEvents") != "":
		for p, o := range s.objects {
			if path.Dir(p) == r.URL.Path {
				_ = json.NewEncoder(w).Encode(event{Type: "ADDED", Object: o})
			}
		}
		_ = json.NewEncoder(w).Encode(event{Type: "BOOKMARK", Object: map[string]any{"kind": "Any", "apiVersion": "v1", "metadata": map[string]any{
			"resourceVersion": strconv.Itoa(len(s.events)), "annotations": map[string]any{"k8s.io/initial-events-end": "true"}}}})
		s.stream(w, r, len(s.events))
	case q.Get("watch") != "":
		from, _ := strconv.Atoi(q.Get("resourceVersion"))
		s.stream(w, r, from)
	default:
		items := []any{}
		name, byName := strings.CutPrefix(q.Get("fieldSelector"), "metadata.name=")
		for p, o := range s.objects {
			if path.Dir(p) == r.URL.Path && (!byName || path.Base(p) == name) {
				items = append(items, o)
			}
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"kind": "List", "apiVersion": "v1", "items": items,
			"metadata": map[string]any{"resourceVersion": strconv.Itoa(len(s.events))}})
	}
}

// create stores the object of a request. It is called with s.mu held.
func (s *apiServer) create(w http.ResponseWriter, r *http.Request) {
	var o map[string]any
	if err := json.NewDecoder(r.Body).Decode(&o); err != nil {
		s.status(w, http.StatusBadRequest, "BadRequest")
		return
	}
	at := r.URL.Path + "/" + o["metadata"].(map[string]any)["name"].(string)
	if s.objects[at] != nil {
		s.status(w, http.StatusConflict, "AlreadyExists")
		return
	}
	s.objects[at] = o
	w.WriteHeader(http.StatusCreated)
	_ = json.NewEncoder(w).Encode(o)
}

// patchStatus merges the body of a request into the status of an object, if the kind has one. It
// is called with s.mu held.
func (s *apiServer) patchStatus(w http.ResponseWriter, r *http.Request) {
	at, ok := strings.CutSuffix(storedPath(r.URL.Path), "/status")
	old := s.objects[at]
	if !ok || old == nil || s.plain {
		s.status(w, http.StatusNotFound, "NotFound")
		return
	}
	var patch struct {
		Metadata struct{ ResourceVersion string }
		Status   map[string]any
	}
	if err := json.NewDecoder(r.Body).Decode(&patch); err != nil {
		s.status(w, http.StatusBadRequest, "BadRequest")
		return
	}
	if patch.Metadata.ResourceVersion != old["metadata"].(map[string]any)["resourceVersion"] {
		s.status(w, http.StatusConflict, "Conflict")
		return
	}
	next := maps.Clone(old)
	next["metadata"], next["status"] = maps.Clone(old["metadata"].(map[string]any)), patch.Status
	s.patches[at]++
	s.store("MODIFIED", at, next)
	_ = json.NewEncoder(w).Encode(next)
}

// ready returns the condition of an object that says how it fares, in a line.
func (s *apiServer) ready(k *source.Kind, name string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.objects[folder(k)+"/"+name]
	raw, _ := json.Marshal(o["status"])
	var st source.Status
	_ = json.Unmarshal(raw, &st)
	for _, c := range st.Conditions {
		if c.Type == source.ConditionReady {
			return strings.TrimSpace(fmt.Sprintf("%s %s %s", c.Status, c.Reason, c.Message))
		}
	}
	return ""
}

// told are the texts of the events about an object.
func (s *apiServer) told(name string) (out []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for p, o := range s.objects {
		if about, _ := o["involvedObject"].(map[string]any); strings.Contains(p, "/events/") && about["name"] == name {
			out = append(out, o["message"].(string))
		}
	}
	return out
}

// stream sends events until the client has enough. It is called with s.mu held.
func (s *apiServer) stream(w http.ResponseWriter, r *http.Request, from int) {
	for {
		for ; from < len(s.events); from++ {
			if s.events[from].folder == r.URL.Path {
				_ = json.NewEncoder(w).Encode(s.events[from])
			}
		}
		wake := s.wake
		s.mu.Unlock()
		_ = http.NewResponseController(w).Flush()
		select {
		case <-wake:
		case <-r.Context().Done():
		}
		s.mu.Lock()
		if r.Context().Err() != nil {
			return
		}
	}
}
