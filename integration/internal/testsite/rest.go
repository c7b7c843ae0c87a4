package testsite

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/server"
)

// Response is the response to a REST request.
type Response struct {
	Status   int
	Warnings []string
	Body     string
}

// Request sends a REST request, which may fail.
func (s *Site) Request(method, path string, body any) Response {
	s.T.Helper()
	var encoded bytes.Buffer
	if body != nil {
		s.NoError(json.NewEncoder(&encoded).Encode(body))
	}
	request, err := http.NewRequestWithContext(s.Within(Timeout), method, "http://"+s.REST+path, &encoded)
	s.NoError(err)
	request.SetBasicAuth("onos", "rocks")
	r, err := s.HTTP.Do(request)
	s.NoError(err)
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	s.NoError(err)
	return Response{r.StatusCode, r.Header.Values("Warning"), string(text)}
}

// Send sends a request that must succeed, and returns its warnings.
func (s *Site) Send(method, path string, body any) []string {
	s.T.Helper()
	r := s.Request(method, path, body)
	if r.Status/100 != 2 {
		s.T.Fatalf("%s %s: %d %s", method, path, r.Status, r.Body)
	}
	return r.Warnings
}

// Add creates an object that lasts until the test ends, and returns the warnings.
func (s *Site) Add(kind, key string, body testbed.Object) []string {
	s.T.Helper()
	warnings := s.create(kind, key, body)
	s.undo(func() {
		if r := s.Request(http.MethodDelete, server.ObjectPath(kind, key), nil); r.Status/100 != 2 && r.Status != http.StatusNotFound {
			s.T.Errorf("delete %s %s: %d %s", kind, key, r.Status, r.Body)
		}
	})
	return warnings
}

// Update replaces an object.
func (s *Site) Update(kind, key string, body testbed.Object) {
	s.T.Helper()
	s.Must(s.Ctx, http.MethodPut, server.ObjectPath(kind, key), body)
}

// Delete deletes an object.
func (s *Site) Delete(kind, key string) {
	s.T.Helper()
	s.Must(s.Ctx, http.MethodDelete, server.ObjectPath(kind, key), nil)
}

// ExpectWarning checks that one of the warnings contains a text.
func (s *Site) ExpectWarning(what string, warnings []string, text string) {
	s.T.Helper()
	if !slices.ContainsFunc(warnings, func(w string) bool { return strings.Contains(w, text) }) {
		s.T.Errorf("%s: warnings %q, want one that names %s", what, warnings, text)
	}
}

// ExpectNoWarning checks that there are no warnings.
func (s *Site) ExpectNoWarning(what string, warnings []string) {
	s.T.Helper()
	if len(warnings) > 0 {
		s.T.Errorf("%s: warnings %q, want none", what, warnings)
	}
}

// Client returns a client command, such as "check", that talks to a server.
func (s *Site) Client(to *server.Server, args ...string) *exec.Cmd {
	cmd := to.NS.Command(s.Ctx, s.Binary, args...)
	cmd.Env = append(os.Environ(), "KVNET_URL=http://"+to.REST, "KVNET_USER=onos", "KVNET_PASSWORD=rocks")
	return cmd
}
