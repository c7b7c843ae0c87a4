package rest

import (
	"net/http"
	"strings"
	"testing"
)

func TestTheMetricsPortTakesNoWrites(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	for path, want := range map[string]int{networksPath: 404, "/metrics": 405} {
		url := "http://" + l.server.MetricsAddr().String() + path
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(networkBody("n")))
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Authorization", adminAuth)
		request.Header.Set("Content-Type", jsonType)
		response, err := l.client.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		_ = response.Body.Close()
		if response.StatusCode != want {
			t.Errorf("POST %s: %s, want %d", path, response.Status, want)
		}
	}
}
