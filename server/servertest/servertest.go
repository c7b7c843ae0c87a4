// Package servertest has helpers for tests that run a server on loopback.
package servertest

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"kvnet/internal/test/freeport"
	"kvnet/internal/test/testenv"
)

// FreePort returns an unused loopback address.
func FreePort(t *testing.T) string {
	t.Helper()
	at, err := freeport.Address()
	if err != nil {
		t.Fatal(err)
	}
	return at
}

// Eventually polls ok, and fails the test if it is still false after a minute.
func Eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	testenv.Until(t, what, ok)
}

// Call sends a REST request as the default admin and returns the status and the body.
func Call(t *testing.T, addr, method, path, body string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+addr+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.SetBasicAuth("onos", "rocks")
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(b)
}

// Start calls run in the background and waits until the server at restAddr is ready. The
// server stops when the test ends.
func Start(t *testing.T, restAddr string, run func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("the server ended with: %v", err)
		}
	})
	Eventually(t, "ready", func() bool {
		if len(ended) > 0 {
			t.Fatal("the server ended before it was ready")
		}
		resp, err := http.Get("http://" + restAddr + "/readyz")
		if err != nil {
			return false
		}
		defer func() { _ = resp.Body.Close() }()
		return resp.StatusCode == http.StatusOK
	})
}
