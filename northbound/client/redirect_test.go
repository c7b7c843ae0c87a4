package client

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
)

func TestRedirectNeverChangesTheMethod(t *testing.T) {
	// Each numeric path segment redirects, with that status, to the rest of the path.
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		first, rest, _ := strings.Cut(r.URL.Path[1:], "/")
		if status, err := strconv.Atoi(first); err == nil {
			http.Redirect(w, r, "/"+rest, status)
			return
		}
		if r.Referer() != "" {
			t.Errorf("%s was redirected with a Referer, which fails the server's origin check", r.Method)
		}
		body, _ := io.ReadAll(r.Body)
		user, _, _ := r.BasicAuth()
		_ = json.NewEncoder(w).Encode(r.Method + " " + user + " " + string(body))
	}))
	defer server.Close()
	c := Client{URL: server.URL, User: "admin"}
	for path, refusal := range map[string]int{"/301": 301, "/302": 302, "/303": 303, "/307": 0, "/308": 0, "/308/302": 302} {
		for method, body := range map[string][]byte{"GET": nil, "DELETE": nil, "POST": []byte("{}"), "PUT": []byte("{}")} {
			var got string
			err := c.Ask(t.Context(), method, path+"/target", body, &got)
			if method == "GET" || refusal == 0 {
				if want := method + " admin " + string(body); err != nil || got != want {
					t.Errorf("%s %s: %q, %v; want %q", method, path, got, err, want)
				}
			} else if !Refused(err, refusal) || !strings.Contains(err.Error(), server.URL+"/target") {
				t.Errorf("%s %s: %q, %v; want a refusal with the location", method, path, got, err)
			}
		}
	}
	if err := c.Get(t.Context(), strings.Repeat("/307", 20), new(string)); err == nil || !strings.Contains(err.Error(), "10 redirects") {
		t.Errorf("a long chain of redirects: %v", err)
	}
}
