package main

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-containerregistry/pkg/registry"
)

func TestAPublishedImageIsNotReplaced(t *testing.T) {
	var unreadable atomic.Bool
	backend := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if unreadable.Load() && r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/manifests/") {
			w.WriteHeader(http.StatusInsufficientStorage)
			return
		}
		backend.ServeHTTP(w, r)
	}))
	defer server.Close()
	t.Setenv("HOME", t.TempDir())
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	o := testOptions(t, server.Listener.Addr().String()+"/kvnet:v1", true)
	for i, step := range []struct {
		version               string
		immutable, unreadable bool
		want                  string
	}{
		{"first", true, false, ""},
		{"second", true, false, "another image"},
		{"second", true, true, "look for a published image"},
		{"first", true, false, ""}, // a rerun after a later step has failed
		{"second", false, false, ""},
	} {
		o.version = step.version
		o.immutable = step.immutable
		unreadable.Store(step.unreadable)
		if err := run(t.Context(), o); (err == nil) != (step.want == "") || err != nil && !strings.Contains(err.Error(), step.want) {
			t.Errorf("push %d: got %v, want %q", i, err, step.want)
		}
	}
}
