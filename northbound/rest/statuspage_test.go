package rest

import (
	"net/http"
	"strings"
	"testing"
)

func TestTheStatusPageIsPublicAndHasAStrictPolicy(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	if r := l.send("GET", "/ui", nil, nil); r.status != http.StatusTemporaryRedirect || r.header.Get("Location") != "ui/" {
		t.Errorf("without the slash: %d to %q, want 307 to ui/", r.status, r.header.Get("Location"))
	}
	for _, path := range []string{"/ui/", "/ui/main.js", "/ui/page.css"} {
		r := l.send("GET", path, nil, nil)
		policy := r.header.Get("Content-Security-Policy")
		if r.status != http.StatusOK || !strings.Contains(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") {
			t.Errorf("%s: %d with the policy %q", path, r.status, policy)
		}
		if again := l.send("GET", path, map[string]string{"If-None-Match": r.header.Get("ETag")}, nil); again.status != http.StatusNotModified {
			t.Errorf("%s again: %d, want 304", path, again.status)
		}
	}
	for _, path := range []string{"/ui/absent.js", "/ui/..%2Fstatuspage.go", "/ui/%2E"} {
		if r := l.send("GET", path, nil, nil); r.status != http.StatusNotFound {
			t.Errorf("%s: %d, want 404", path, r.status)
		}
	}
}

func TestTheDataOfTheStatusPageNeedsAnAccountAndValidParameters(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.must(http.StatusCreated, "POST", networkingPath+"/router", `{"name":"blue/edge","mac":"fa:00:00:00:00:01","enableSnat":false}`)
	for _, c := range []struct {
		path   string
		status int
		part   string
	}{
		{"/inventory", 200, `"namespaces":["blue"]`},
		{"/search?q=EDGE", 200, `"key":"blue/edge"`},
		{"/search?offset=5", 200, `{"total":1,"objects":[]}`},
		{"/search?limit=1001", 400, "limit: "},
		{"/search?offset=-1", 400, "offset: "},
		{"/search?kind=api-config", 400, "kind: "},
		{"/topology?namespace=blue", 200, `"key":"blue/edge"`},
		{"/topology?router=edge", 404, "there is no router"},
		{"/topology", 400, "is required"},
		{"/topology?router=a&network=b", 400, "cannot be used together"},
	} {
		if r := l.call("GET", ownPath+c.path, ""); r.status != c.status || !strings.Contains(string(r.body), c.part) {
			t.Errorf("%s: %d %s, want %d with %s", c.path, r.status, r.body, c.status, c.part)
		}
		if r := l.send("GET", ownPath+c.path, nil, nil); r.status != http.StatusUnauthorized {
			t.Errorf("%s without an account: %d, want 401", c.path, r.status)
		}
	}
}
