package rest

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"

	"github.com/gin-gonic/gin"

	"kvnet/cluster/store"
	"kvnet/model"
)

// etagOf is the revision of an object's last write. Its status is stored apart from it, and so does not count.
func etagOf(o model.Object) string {
	return `"` + strconv.FormatInt(o.Revisions().Modified, 10) + `"`
}

func isConditional(c *gin.Context) bool { return len(c.Request.Header.Values("If-Match")) > 0 }

// checkIfMatch evaluates a request's If-Match header (RFC 9110, section 13.1.1). The transaction that follows must require
// the revision of stored.
func checkIfMatch(c *gin.Context, stored model.Object) error {
	if !isConditional(c) {
		return nil
	}
	for tag := range strings.SplitSeq(strings.Join(c.Request.Header.Values("If-Match"), ","), ",") {
		if tag = strings.TrimSpace(tag); tag == "*" || tag == etagOf(stored) {
			return nil
		}
	}
	return refuse(http.StatusPreconditionFailed, "%s has changed since it was read: its ETag is now %s", model.RefOf(stored), etagOf(stored))
}

// delete deletes an object, if it matches the request's If-Match header.
func (s *Server) delete(ctx context.Context, c *gin.Context, kind model.Kind, key string) (int64, error) {
	if !isConditional(c) {
		return s.store.Delete(ctx, kind, key)
	}
	for attempt := 1; ; attempt++ {
		stored, err := s.store.Get(ctx, kind, key)
		if err != nil {
			return 0, err
		}
		if err := checkIfMatch(c, stored); err != nil {
			return 0, err
		}
		revision, err := s.store.Put(ctx, []store.Write{{Old: stored}})
		if !errors.Is(err, store.ErrConflict) || attempt == putAttempts {
			return revision, err
		}
	}
}
