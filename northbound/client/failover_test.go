package client

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestFailOver(t *testing.T) {
	const nobody = "http://127.0.0.1:0"
	status := func(code int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) }
	}
	dies := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	for name, c := range map[string]struct {
		first   http.HandlerFunc // nil: nothing listens
		method  string
		movesOn bool
	}{
		"read, nothing listens":  {nil, http.MethodGet, true},
		"write, nothing listens": {nil, http.MethodPost, true},
		"read, unavailable":      {status(http.StatusServiceUnavailable), http.MethodGet, true},
		"read, server dies":      {dies, http.MethodGet, true},
		"write, unavailable":     {status(http.StatusServiceUnavailable), http.MethodPost, false},
		"write, server dies":     {dies, http.MethodPost, false},
		"wrong password":         {status(http.StatusUnauthorized), http.MethodGet, false},
	} {
		t.Run(name, func(t *testing.T) {
			var calls [2]atomic.Int32
			urls := []string{nobody, nobody}
			for i, h := range []http.HandlerFunc{c.first, status(http.StatusOK)} {
				if h != nil {
					s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
						if r.URL.Path == "/readyz" {
							return
						}
						calls[i].Add(1)
						h(w, r)
					}))
					defer s.Close()
					urls[i] = s.URL
				}
			}
			client := Client{}.WithServers(urls...)
			if _, err := client.Write(t.Context(), c.method, "/", nil); (err == nil) != c.movesOn || (calls[1].Load() == 1) != c.movesOn {
				t.Fatalf("%v after %d requests to the second server", err, calls[1].Load())
			}
			if c.movesOn {
				if _, err := client.Write(t.Context(), c.method, "/", nil); err != nil || calls[0].Load() > 1 {
					t.Errorf("the next request: %v after %d requests to the first server", err, calls[0].Load())
				}
			}
		})
	}
	_, err := Client{}.WithServers(nobody+"/a", nobody+"/b").Write(t.Context(), http.MethodGet, "/", nil)
	if err == nil || !strings.Contains(err.Error(), "/a/") || !strings.Contains(err.Error(), "/b/") {
		t.Errorf("the error must name each server: %v", err)
	}
}

func TestARequestThatCannotBeRepeatedAvoidsAServerThatHangsOrIsCutOff(t *testing.T) {
	for _, c := range []struct {
		servers []string
		want    int
	}{
		{[]string{"ready", "ready"}, 0},
		{[]string{"hangs", "ready"}, 1},
		{[]string{"cut off", "hangs", "ready"}, 2},
		{[]string{"hangs", "cut off", "hangs"}, 1},
	} {
		t.Run(strings.Join(c.servers, ", "), func(t *testing.T) {
			t.Parallel()
			posts := make([]atomic.Int32, len(c.servers))
			var urls []string
			for i, kind := range c.servers {
				s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if r.Method == http.MethodPost {
						posts[i].Add(1)
					}
					switch {
					case kind == "hangs":
						<-r.Context().Done()
					case kind == "cut off" && r.URL.Path == "/readyz":
						w.WriteHeader(http.StatusServiceUnavailable)
					default:
						_, _ = w.Write([]byte("{}"))
					}
				}))
				defer s.Close()
				urls = append(urls, s.URL)
			}
			client := Client{Timeout: 20 * time.Second}.WithServers(urls...)
			client.servers.responseTimeout = time.Second
			if _, err := client.Check(t.Context(), true, false); err != nil {
				t.Error(err)
			}
			for i := range posts {
				if got := posts[i].Load(); (got == 1) != (i == c.want) {
					t.Errorf("server %d has got %d requests, want one for server %d", i, got, c.want)
				}
			}
		})
	}
}
