package testsite

import (
	"net/http"
	"strings"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/unchecked"
	"kvnet/integration/server"
)

// WithConflicts returns the site for adding objects that take what others use. If the server refuses one for that reason, it
// is stored as by an earlier release, which restarts the server. Its warnings are then those of writing it back.
func (s *Site) WithConflicts() *Site {
	tolerant := *s
	tolerant.storesConflicts = true
	return &tolerant
}

// create returns the warnings about a new object.
func (s *Site) create(kind, key string, body testbed.Object) []string {
	s.T.Helper()
	r := s.Request(http.MethodPost, server.NetworkingPath+"/"+kind, body)
	if s.storesConflicts && r.Status == http.StatusConflict && strings.Contains(r.Body, "is in use by") {
		s.NoError(unchecked.Create(s.Ctx, s.Server, unchecked.Object{Kind: kind, Body: body}))
		s.HTTP.CloseIdleConnections()
		s.WaitHealthy(s.Ctx)
		return s.Send(http.MethodPut, server.ObjectPath(kind, key), body)
	}
	if r.Status/100 != 2 {
		s.T.Fatalf("create %s %s: %d %s", kind, key, r.Status, r.Body)
	}
	return r.Warnings
}
