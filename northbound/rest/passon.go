package rest

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"time"

	"github.com/gin-gonic/gin"

	"kvnet/northbound/rest/gate"
)

// Leader is the way to the leader, for calls that only it can answer.
type Leader interface {
	// Elsewhere reports whether another server leads and is alive. It must not block.
	Elsewhere() bool
	// Ask hands a request to AnswerPassed of that server.
	Ask(ctx context.Context, request []byte) ([]byte, error)
}

// answerer says which server answers a call.
type answerer int

const (
	anyServer     answerer = iota
	leaderOnly             // another server passes the call on
	leaderIfAsked          // it does so with leader=true
)

const (
	passTimeout = 50 * time.Second
	maxPassed   = 256 << 20 // bytes of a message when it is unpacked
)

// passedRequest is a request of a client that has signed in at another server. Servers trust each
// other, so the password stays there.
type passedRequest struct {
	Method, URI, From, User string
	Role                    gate.Role
	Body                    []byte
}

// passedAnswer is its answer.
type passedAnswer struct {
	Status  int
	Headers http.Header
	Body    []byte
}

func (a *passedAnswer) Header() http.Header    { return a.Headers }
func (a *passedAnswer) WriteHeader(status int) { a.Status = status }
func (a *passedAnswer) Write(b []byte) (int, error) {
	a.Body = append(a.Body, b...)
	return len(b), nil
}

type passedKey struct{}

// passedAccount returns the account of a request that another server has passed on, or nil.
func passedAccount(c *gin.Context) *gate.Account {
	a, _ := c.Request.Context().Value(passedKey{}).(*gate.Account)
	return a
}

const leaderIsSilent = "the request was forwarded to the leader, which did not respond"

// forwards reports whether a request that needs the leader must go to another server.
func (s *Server) forwards(c *gin.Context) bool {
	return s.leader != nil && passedAccount(c) == nil && s.leader.Elsewhere()
}

// passOn has the leader answer a request, if it is for the leader. No request is passed on twice.
func (s *Server) passOn(c *gin.Context, r *route) (passed bool, err error) {
	wanted := r.by == leaderOnly
	if r.by == leaderIfAsked {
		wanted, err = asked(c, "leader")
	}
	if !wanted || !s.forwards(c) {
		return false, err
	}
	ctx, cancel := context.WithTimeout(c.Request.Context(), passTimeout)
	defer cancel()
	answer, err := s.askLeader(ctx, c, r.method, c.Request.URL.RequestURI())
	if err != nil {
		return true, unavailable(leaderIsSilent, err)
	}
	maps.Copy(c.Writer.Header(), answer.Headers)
	return true, s.write(c, answer.Status, answer.Body)
}

// askLeader sends a request to the leader on behalf of c's client.
func (s *Server) askLeader(ctx context.Context, c *gin.Context, method, uri string) (passedAnswer, error) {
	var answer passedAnswer
	message, err := pack(passedRequest{method, uri, c.Request.RemoteAddr, accountOf(c).Name, accountOf(c).Role, bodyOf(c)})
	if err == nil {
		message, err = s.leader.Ask(ctx, message)
	}
	if err == nil {
		err = unpack(message, &answer)
	}
	return answer, err
}

// AnswerPassed answers a request that another server of the cluster has passed on.
func (s *Server) AnswerPassed(ctx context.Context, message []byte) ([]byte, error) {
	var p passedRequest
	if err := unpack(message, &p); err != nil {
		return nil, err
	}
	ctx = context.WithValue(ctx, passedKey{}, &gate.Account{Name: p.User, Role: p.Role})
	r, err := http.NewRequestWithContext(ctx, p.Method, p.URI, bytes.NewReader(p.Body))
	if err != nil {
		return nil, fmt.Errorf("read a request of another server: %w", err)
	}
	r.RemoteAddr = p.From
	r.Header.Set("Content-Type", jsonType)
	answer := &passedAnswer{Status: http.StatusOK, Headers: http.Header{}}
	s.handler.ServeHTTP(answer, r)
	return pack(answer)
}

// pack compresses, because messages between servers are short and lists of rules are not.
func pack(v any) ([]byte, error) {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	if err := errors.Join(gob.NewEncoder(z).Encode(v), z.Close()); err != nil {
		return nil, fmt.Errorf("write a message to another server: %w", err)
	}
	return b.Bytes(), nil
}

func unpack(message []byte, v any) error {
	z, err := gzip.NewReader(bytes.NewReader(message))
	if err == nil {
		err = gob.NewDecoder(io.LimitReader(z, maxPassed)).Decode(v)
	}
	if err != nil {
		return fmt.Errorf("read a message of another server: %w", err)
	}
	return nil
}
