package source

import (
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
)

func TestAFailedListIsRepeatedWithinTwoSeconds(t *testing.T) {
	backoff := listBackoff
	for i := range 100 {
		if wait := backoff.Step(); wait > 2*time.Second || i > 2 && wait < time.Second {
			t.Fatalf("pause %d lasts %s", i, wait)
		}
	}
}

// refusingServer responds to every request with a status, and counts those for policies.
type refusingServer struct {
	status   int
	requests atomic.Int32
}

func (s *refusingServer) RoundTrip(r *http.Request) (*http.Response, error) {
	if strings.HasSuffix(r.URL.Path, "/firewallpolicies") {
		s.requests.Add(1)
	}
	return &http.Response{StatusCode: s.status, Body: http.NoBody}, nil
}

func TestAKindWithoutCRDOrPermissionCostsFewRequests(t *testing.T) {
	// client-go limits the rate of errors with a global time, which is outside the test's clock.
	handlers := utilruntime.ErrorHandlers
	utilruntime.ErrorHandlers = nil
	t.Cleanup(func() { utilruntime.ErrorHandlers = handlers })
	for status, want := range map[int]struct{ least, most int32 }{
		http.StatusNotFound:           {5, 12},
		http.StatusForbidden:          {5, 12},
		http.StatusServiceUnavailable: {30, 80},
	} {
		synctest.Test(t, func(t *testing.T) {
			server := &refusingServer{status: status}
			client, err := rest.UnversionedRESTClientFor(dynamic.ConfigFor(&rest.Config{Host: "localhost", QPS: -1, Transport: server}))
			if err != nil {
				t.Fatal(err)
			}
			go NewInformers(client, NewCache(), Options{}, slog.New(slog.DiscardHandler)).Run(t.Context())
			time.Sleep(5 * time.Second)
			if n := server.requests.Swap(0); n <= quickRetries {
				t.Errorf("status %d: only %d requests at first", status, n)
			}
			time.Sleep(time.Minute)
			if n := server.requests.Load(); n < want.least || n > want.most {
				t.Errorf("status %d: %d requests in a minute, want %+v", status, n, want)
			}
		})
	}
}
