package rest

import (
	"context"
	"net/http"
	"net/netip"

	"github.com/gin-gonic/gin"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/internal/diagnosis"
	"kvnet/northbound/internal/lint"
)

// decodeBody reads the body of a request, and adds a Warning header for each part that it ignores or changes.
func decodeBody[T any, E interface {
	*T
	api.Body
}](c *gin.Context) (E, error) {
	return decodeWith(c, api.Read[T, E])
}

func decodeWith[B any](c *gin.Context, read func([]byte, api.Options) (B, []string, error)) (body B, err error) {
	var options api.Options
	switch v := c.Query("allocate"); v {
	case "true":
		options.Allocate = true
	case "", "false":
	default:
		return body, badRequest("allocate %q is neither true nor false", model.Shown(v))
	}
	body, warnings, err := read(bodyOf(c), options)
	warnAll(c, warnings)
	return body, err
}

func warnOf(c *gin.Context, findings lint.Findings) { warnAll(c, findings.Strings()) }

// warnOfWrite adds the warnings about a write that has just been stored.
func (s *Server) warnOfWrite(c *gin.Context, w diagnosis.Write) {
	w.After = s.db.Snapshot()
	warnOfReadOnly(c, w)
	warnOf(c, diagnosis.Written(w))
}

func warnAll(c *gin.Context, messages []string) {
	for _, message := range messages {
		warn(c, message)
	}
}

// allocator is a Store that fills in the segment id, MAC or address that an object lacks.
type allocator interface {
	PutAllocating(ctx context.Context, w store.Write) (model.Object, int64, error)
}

func (s *Server) allocate(ctx context.Context, w store.Write) (model.Object, int64, error) {
	a, ok := s.store.(allocator)
	if !ok {
		return nil, 0, refuse(http.StatusNotImplemented, "this server's store does not allocate")
	}
	return a.PutAllocating(ctx, w)
}

// create stores obj, which was made from body, and returns it with what was allocated.
func (s *Server) create(ctx context.Context, body api.Object, obj model.Object) (model.Object, int64, error) {
	if api.Unallocated(body) != nil {
		return s.allocate(ctx, store.Write{New: obj})
	}
	revision, err := s.store.Create(ctx, obj)
	return obj, revision, err
}

// dropChosenAddress takes from a port in a plain network the address that kvnet has chosen, unless the body asks for one.
// In other networks, a body without ipAddress keeps it or gets another.
func (s *Server) dropChosenAddress(body api.Object, next model.Object) {
	written, ok := body.(*api.Port)
	if !ok || written.IP != nil {
		return
	}
	if p := next.(*model.Port); s.db.Snapshot().Network(p.NetworkID).IsPlain() {
		p.IP = netip.Addr{}
		p.IPGiven = false
	}
}

// update replaces a stored object by body, and returns the new version. check may refuse that.
func (s *Server) update(ctx context.Context, kind model.Kind, body api.Object, check func(next, old model.Object) error) (next model.Object, revision int64, err error) {
	apply := func(old model.Object) (model.Object, error) {
		next = body.Apply(old)
		s.dropChosenAddress(body, next)
		return next, check(next, old)
	}
	if api.Unallocated(body) == nil {
		revision, err = s.store.Update(ctx, kind, body.Key(), apply)
		return next, revision, err
	}
	old, err := s.store.Get(ctx, kind, body.Key())
	if err != nil {
		return nil, 0, err
	}
	if _, err := apply(old); err != nil {
		return nil, 0, err
	}
	return s.allocate(ctx, store.Write{Old: old, New: next})
}
