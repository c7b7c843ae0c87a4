package rest

import (
	"context"
	"errors"

	"github.com/gin-gonic/gin"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/api/lint"
	"kvnet/northbound/diagnosis"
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
	if t := trialOf(c); t != nil && t.staged {
		t.written = &w
		return
	}
	warnOf(c, diagnosis.Written(w))
}

func warnAll(c *gin.Context, messages []string) {
	for _, message := range messages {
		warn(c, message)
	}
}

// create stores obj, which was made from body, and returns it with what was allocated.
// Without the parameter allocate, a network is never refused for a conflict, as in ONOS.
func (s *Server) create(ctx context.Context, c *gin.Context, body api.Object, obj model.Object) (model.Object, int64, error) {
	if api.Unallocated(body) != nil || obj.Kind() == model.KindNetwork && c.Query("allocate") == "true" {
		return s.store.PutAllocating(ctx, store.Write{New: obj})
	}
	revision, err := s.store.Create(ctx, obj)
	return obj, revision, err
}

// errUnallocated ends an update whose object needs a value from the allocator.
var errUnallocated = errors.New("the object lacks an allocated value")

// update replaces a stored object by body, and returns the new version. check may refuse that.
func (s *Server) update(ctx context.Context, c *gin.Context, kind model.Kind, body api.Object, check func(next, old model.Object) error) (model.Object, int64, error) {
	var w store.Write
	apply := func(old model.Object) (_ model.Object, err error) {
		if err := checkIfMatch(c, old); err != nil {
			return nil, err
		}
		db := s.db.Snapshot()
		complete := api.KeepAllocated(body, old, db.Network)
		w = store.Write{Old: old, New: complete.Apply(old)}
		if err := check(w.New, old); err != nil {
			return nil, err
		}
		if w.New, err = leaveToTeam(db, old, w.New); err == nil && api.Unallocated(complete) != nil {
			err = errUnallocated
		}
		return w.New, err
	}
	for attempt := 1; ; attempt++ {
		revision, err := s.store.Update(ctx, kind, body.Key(), apply)
		if !errors.Is(err, errUnallocated) {
			return w.New, revision, err
		}
		stored, revision, err := s.store.PutAllocating(ctx, w)
		if _, taken := errors.AsType[*store.TakenError](err); taken || !errors.Is(err, store.ErrConflict) || attempt == putAttempts {
			return stored, revision, err
		}
	}
}
