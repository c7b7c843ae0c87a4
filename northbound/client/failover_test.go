package client

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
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
