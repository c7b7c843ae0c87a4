package rest

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/gin-gonic/gin"

	"kvnet/northbound/rest/gate"
)

// readBody reads the body of a request. Other requests don't wait for it: the
// request takes no place until its body is there. What it took of the budget goes
// back when the request is done.
func (s *Server) readBody(c *gin.Context, r *route) (taken int64, err error) {
	body, taken, err := s.bodies.Read(c.Request.Body, c.Request.ContentLength, s.bodyLimit(r))
	switch {
	case errors.Is(err, gate.ErrBodyTooLong):
		return taken, s.tooLarge(c, r)
	case errors.Is(err, gate.ErrBodiesFull):
		s.metrics.refused.WithLabelValues("bodies").Inc()
		c.Header("Connection", "close")
		return taken, &apiError{code: http.StatusServiceUnavailable, retryAfter: 1,
			message: "the server is receiving too much data at once"}
	case err != nil:
		c.Header("Connection", "close")
		return taken, &apiError{code: http.StatusBadRequest, message: "the request body is incomplete", cause: err}
	}
	callOf(c).body = body
	return taken, nil
}

// bulkBodies is how many bodies of the greatest length fit into that of a bulk route.
const bulkBodies = 16

func (s *Server) bodyLimit(r *route) int64 {
	if r.bulk {
		return bulkBodies * s.limits.Body
	}
	return s.limits.Body
}

func (s *Server) tooLarge(c *gin.Context, r *route) error {
	s.metrics.refused.WithLabelValues("body").Inc()
	c.Header("Connection", "close") // the rest isn't read
	return bodyTooLong(s.bodyLimit(r))
}

func bodyTooLong(limit int64) *apiError {
	return refuse(http.StatusRequestEntityTooLarge, "the body is longer than %d bytes", limit)
}

// turn waits for a place among the requests that are worked on. Reads and writes
// have places of their own, so that a store that doesn't answer stops no read.
func (s *Server) turn(c *gin.Context, places chan struct{}) error {
	err := s.takePlace(c.Request.Context(), places)
	if err == nil {
		callOf(c).places = places
	}
	return err
}

func (s *Server) takePlace(ctx context.Context, places chan struct{}) error {
	select {
	case places <- struct{}{}:
		return nil
	default:
	}
	t := time.NewTimer(s.limits.Wait)
	defer t.Stop()
	select {
	case places <- struct{}{}:
		return nil
	case <-t.C:
	case <-ctx.Done():
	}
	s.metrics.refused.WithLabelValues("concurrent").Inc()
	return &apiError{code: http.StatusServiceUnavailable, retryAfter: 1, message: "too many concurrent requests"}
}

// release gives the place of a request back. It happens before the answer is
// written: a client that reads slowly holds nobody up.
func release(c *gin.Context) {
	if x := callOf(c); x.places != nil {
		<-x.places
		x.places = nil
	}
}

// outboxFull is the refusal for want of room.
func (s *Server) outboxFull() error {
	s.metrics.refused.WithLabelValues("answers").Inc()
	return &apiError{code: http.StatusServiceUnavailable, retryAfter: 1,
		message: "too many large responses are waiting for slow clients"}
}
