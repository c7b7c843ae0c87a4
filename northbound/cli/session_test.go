package cli

import (
	"net/http"
	"net/http/httptest"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"kvnet/northbound/client"
)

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
// h need not select objects: commands then list their kind.
func sessionWith(t *testing.T, h http.HandlerFunc) (Session, *strings.Builder) {
	t.Helper()
	return sessionWithSelections(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/kvnet/v1/objects" && r.URL.Query().Has("kind") {
			http.NotFound(w, r)
			return
		}
		h(w, r)
	})
}

// sessionWithSelections is sessionWith for an h that gets all requests.
func sessionWithSelections(t *testing.T, h http.HandlerFunc) (Session, *strings.Builder) {
	t.Helper()
	http.DefaultClient.Transport = memoryTransport{h}
	t.Cleanup(func() { http.DefaultClient.Transport = nil })
	out := new(strings.Builder)
	return Session{Client: client.Client{URL: "http://kvnet.test"}, Out: out, Err: out}, out
}

func TestClientDoesNotDependOnTheServer(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", ".", "../client").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	server := regexp.MustCompile(`(?m)^(kvnet/(northbound/rest|cluster|handlers|southbound)|github.com/gin-gonic|go.etcd.io|k8s.io).*`)
	if found := server.FindAll(out, -1); found != nil {
		t.Errorf("the client depends on %s", found)
	}
}
