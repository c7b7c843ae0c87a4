package rest

import (
	"context"
	"errors"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/api"
)

// namedServer is a Diagnoser that tells its name.
type namedServer string

func (namedServer) RulesOf(model.Kind, string) (api.FlowsReport, error) {
	return api.FlowsReport{}, nil
}
func (namedServer) Check(context.Context, bool, bool) []api.Finding { return nil }
func (n namedServer) Internals() (api.Internals, error)             { return api.Internals{Name: string(n)}, nil }
func (n namedServer) Trace(context.Context, api.TraceQuery) (api.Trace, error) {
	return api.Trace{Notes: []string{string(n)}}, nil
}

// remoteLeader is a Leader that is always another server.
type remoteLeader func(context.Context, []byte) ([]byte, error)

func (remoteLeader) Elsewhere() bool                                     { return true }
func (e remoteLeader) Ask(ctx context.Context, b []byte) ([]byte, error) { return e(ctx, b) }

func TestACallIsPassedOnOnceAndOnlyForWhoMayMakeIt(t *testing.T) {
	t.Parallel()
	second := newLab(t, func(c *Config) {
		c.Diagnoser, c.Leader = namedServer("second"), remoteLeader(func(context.Context, []byte) ([]byte, error) { return nil, errors.New("no way") })
	})
	first := newLab(t, func(c *Config) {
		c.Diagnoser, c.Leader = namedServer("first"), remoteLeader(second.server.AnswerPassed)
	})
	const trace = "/trace?from=a&to=b"
	for _, c := range []struct {
		at                    *lab
		method, path, account string
		status                int
		part                  string
	}{
		{first, "GET", trace, viewerAuth, 200, "second"},
		{first, "POST", trace, adminAuth, 200, "second"},
		{first, "POST", trace, viewerAuth, 403, "privilege"},
		{first, "GET", trace, "", 401, ""},
		{first, "GET", trace + "&tcp=65536", viewerAuth, 400, "not a port"},
		{first, "POST", "/internals", adminAuth, 200, "first"},
		{first, "POST", "/internals?leader=true", adminAuth, 200, "second"},
		{second, "GET", trace, adminAuth, 503, "no way"},
	} {
		r := c.at.send(c.method, ownPath+c.path, map[string]string{"Authorization": c.account}, nil)
		if r.status != c.status || !strings.Contains(string(r.body), c.part) {
			t.Errorf("%s %s: %d %s, want %d with %q", c.method, c.path, r.status, r.body, c.status, c.part)
		}
	}
	if _, err := first.server.AnswerPassed(t.Context(), []byte("garbage")); err == nil {
		t.Error("garbage is answered")
	}
}
