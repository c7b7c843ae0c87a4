package kubernetes

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
)

func TestAServerThatClosesEveryConnectionIsNotConnected(t *testing.T) {
	s := newAPIServer(t)
	var broken atomic.Bool
	s.http = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if broken.Load() {
			panic(http.ErrAbortHandler) // as a load balancer without backends does
		}
		s.ServeHTTP(w, r)
	}))
	t.Cleanup(s.http.Close)
	w := watching(t, s.kubeconfig())
	untilReason(t, w, "")
	broken.Store(true)
	s.http.CloseClientConnections()
	untilReason(t, w, "reading ")
	broken.Store(false)
	untilReason(t, w, "")
}
