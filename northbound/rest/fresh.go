package rest

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"kvnet/internal/pause"
	"kvnet/model"

	"github.com/gin-gonic/gin"
)

const (
	// revisionHeader names the revision of the store that an answer is about: a
	// read contains it, and a write is in force at it.
	revisionHeader = "X-Kvnet-Revision"
	// consistentParam asks for an answer with all that was acknowledged before.
	consistentParam = "consistent"
	// freshTimeout bounds how long a read waits for that.
	freshTimeout = 3 * time.Second
	// planPollInterval is how often it asks whether the rules are computed.
	planPollInterval = 5 * time.Millisecond
)

func showRevision(c *gin.Context, revision int64) {
	c.Header(revisionHeader, strconv.FormatInt(revision, 10))
}

// freshen says which revision the answer to a read contains at least. A client
// that wants it waits until that is everything which any server had acknowledged
// when it asked.
func (s *Server) freshen(c *gin.Context, r *route) error {
	defer func() {
		if db := s.db.Snapshot(); db.Complete() {
			showRevision(c, db.Revision())
		}
	}()
	readsStore := !r.stateless && !r.writes()
	if !readsStore && !r.readsRules || c.Request.URL.RawQuery == "" {
		return nil
	}
	if want, err := asked(c, consistentParam); err != nil || !want {
		return err
	}
	if !s.db.Snapshot().Complete() {
		return s.notYetFor(c)
	}
	ctx, cancel := context.WithTimeout(c.Request.Context(), s.withGrace(freshTimeout))
	defer cancel()
	revision, err := s.catchUp(ctx)
	if err != nil {
		return err
	}
	if r.readsRules {
		return s.waitForRules(ctx, revision)
	}
	return nil
}

// catchUp waits until the snapshots include every acknowledged write, and returns their revision.
func (s *Server) catchUp(ctx context.Context) (int64, error) {
	revision, err := s.store.Linearizable(ctx)
	if err == nil {
		err = s.db.WaitRevision(ctx, revision)
	}
	if err != nil {
		return 0, &apiError{code: http.StatusServiceUnavailable, retryAfter: 1, cause: err,
			message: "this server cannot confirm that it is up to date; try another server"}
	}
	return revision, nil
}

// waitForRules waits until the desired rules include a revision. A follower does not wait, because it forwards the request.
func (s *Server) waitForRules(ctx context.Context, revision int64) error {
	for s.inspector.IsPlanning(revision) {
		if !pause.For(ctx, planPollInterval) {
			return &apiError{code: http.StatusServiceUnavailable, retryAfter: 1,
				message: "the leader is still computing the rules of an earlier write; retry, or omit consistent=true"}
		}
	}
	return nil
}

// asked reports whether a parameter of the query is true.
func asked(c *gin.Context, name string) (bool, error) {
	text, given := c.GetQuery(name)
	if !given {
		return false, nil
	}
	yes, err := strconv.ParseBool(text)
	if err != nil {
		return false, badRequest("%s: %q is neither true nor false", name, model.Shown(text))
	}
	return yes, nil
}
