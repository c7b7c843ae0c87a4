package ovsdb

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"
)

// Config says how a Session works. Zero values mean the defaults.
type Config struct {
	// Database is the name of the database (Open_vSwitch).
	Database string
	// TLS gives the settings for remotes with the method ssl. See NewTLS.
	TLS func() *tls.Config
	// CallTimeout bounds the time for connecting, and that for each call (10 s).
	CallTimeout time.Duration
	// ProbeInterval is how long the server may be silent before it is asked for a sign
	// of life, and then again until the session ends (5 s).
	ProbeInterval time.Duration
	// MaxMessage bounds the size of a message of the server (16 MiB), MaxReplica
	// that of a replica in memory (64 MiB).
	MaxMessage, MaxReplica int
	// Dial, if not nil, is called in place of the function Dial, with this field cleared. It
	// may connect to another remote of the same host, or with other TLS settings.
	Dial func(context.Context, Remote, Config) (*Session, error)
}

func (c *Config) complete() {
	c.Database = cmp.Or(c.Database, "Open_vSwitch")
	c.CallTimeout = cmp.Or(c.CallTimeout, 10*time.Second)
	c.ProbeInterval = cmp.Or(c.ProbeInterval, 5*time.Second)
	c.MaxMessage = cmp.Or(c.MaxMessage, 16<<20)
	c.MaxReplica = cmp.Or(c.MaxReplica, 64<<20)
}

// Bounds of the queues of a session. Callers wait for room in the first; the server
// has to read its answers before the second is full.
const (
	queuedCalls = 16
	queuedEchos = 16
)

// server is what errors call the database server.
const server = "ovsdb"

// ErrClosed says that Close ended the session.
var ErrClosed = errors.New("the session is closed")

// Session is a connection to a database server. Its methods may be called at any
// time from any goroutine.
type Session struct {
	remote Remote
	cfg    Config
	conn   net.Conn
	schema schema

	calls, echos chan []byte
	done         chan struct{} // closed after err is set
	ended        sync.WaitGroup

	mu       sync.Mutex
	err      error
	lastID   int64
	waiting  map[int64]*call
	replicas map[string]*Replica
}

// call is a request that the server hasn't answered.
type call struct {
	// take handles the answer in the reader's goroutine, so before the messages that
	// follow it. Its error is the caller's.
	take func(json.RawMessage) error
	done chan error // has room for the answer
}

// Dial connects to a database server and reads its schema. Errors are of type *Error.
func Dial(ctx context.Context, r Remote, cfg Config) (*Session, error) {
	if dial := cfg.Dial; dial != nil {
		cfg.Dial = nil
		return dial(ctx, r, cfg)
	}
	cfg.complete()
	conn, err := r.Connect(ctx, server, cfg)
	if err != nil {
		return nil, err
	}
	return start(ctx, r, cfg, conn)
}

// DialUnix is Dial for a Unix socket, with the default settings. A program that uses only this one
// links no TLS.
func DialUnix(ctx context.Context, path string) (*Session, error) {
	r := Remote{Method: "unix", Address: path}
	conn, err := new(net.Dialer).DialContext(ctx, r.Method, path)
	if err != nil {
		return nil, &Error{server, r, err}
	}
	var cfg Config
	cfg.complete()
	return start(ctx, r, cfg, conn)
}

// start begins a session on a connection.
func start(ctx context.Context, r Remote, cfg Config, conn net.Conn) (*Session, error) {
	s := &Session{
		remote: r, cfg: cfg, conn: conn,
		calls: make(chan []byte, queuedCalls), echos: make(chan []byte, queuedEchos),
		done: make(chan struct{}), waiting: map[int64]*call{}, replicas: map[string]*Replica{},
	}
	s.ended.Go(s.write)
	s.ended.Go(s.read)
	if err := s.call(ctx, "get_schema", []any{cfg.Database}, func(b json.RawMessage) (err error) {
		if s.schema, err = parseSchema(b); err != nil {
			return fmt.Errorf("its schema: %w", err)
		}
		return nil
	}); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// Close ends the session and waits for its goroutines.
func (s *Session) Close() { s.CloseFor(ErrClosed) }

// CloseFor is Close with a reason, which Err returns.
func (s *Session) CloseFor(reason error) {
	s.fail(reason)
	s.ended.Wait()
}

// Peer returns the remote and the settings with which the session was connected.
func (s *Session) Peer() (Remote, Config) { return s.remote, s.cfg }

// Done is closed when the session has ended.
func (s *Session) Done() <-chan struct{} { return s.done }

// Err says why the session has ended; it is nil before.
func (s *Session) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// fail ends the session, for the first reason that is given.
func (s *Session) fail(err error) {
	s.mu.Lock()
	first := s.err == nil
	if first {
		s.err = &Error{server, s.remote, err}
		close(s.done)
	}
	s.mu.Unlock()
	if first {
		// The handshake is over, so a TLS connection has nothing to wait for but the
		// peer, whom closing must not wait for.
		if t, ok := s.conn.(interface{ NetConn() net.Conn }); ok {
			t.NetConn().Close()
			return
		}
		s.conn.Close()
	}
}

// Transact runs operations as one transaction. If the server refuses it the error is
// a *RefusedError. After any other error it isn't known whether the transaction is in
// force; the session has ended then, or ctx.
func (s *Session) Transact(ctx context.Context, ops ...Operation) ([]Result, error) {
	params := make([]any, 0, len(ops)+1)
	params = append(params, s.cfg.Database)
	for _, o := range ops {
		params = append(params, o)
	}
	var results []Result
	err := s.call(ctx, "transact", params, func(b json.RawMessage) (err error) {
		results, err = decodeResults(b, ops)
		return err
	})
	if err != nil {
		return nil, err // the reader may be writing results now
	}
	return results, nil
}

// call sends a request and waits until take has handled the answer.
func (s *Session) call(ctx context.Context, method string, params any, take func(json.RawMessage) error) error {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.CallTimeout)
	defer cancel()
	if ctx.Err() != nil {
		return &Error{server, s.remote, fmt.Errorf("%s: %w", method, ctx.Err())}
	}
	c := &call{take: take, done: make(chan error, 1)}
	s.mu.Lock()
	s.lastID++
	id := s.lastID
	s.waiting[id] = c
	s.mu.Unlock()
	// An answer that comes after this is dropped.
	defer func() {
		s.mu.Lock()
		delete(s.waiting, id)
		s.mu.Unlock()
	}()
	b, err := json.Marshal(request{Method: method, Params: params, ID: id})
	if err != nil {
		return fmt.Errorf("encode %s: %w", method, err)
	}
	select {
	case s.calls <- b:
	case <-s.done:
		return s.Err()
	case <-ctx.Done():
		return &Error{server, s.remote, fmt.Errorf("%s: %w", method, ctx.Err())}
	}
	select {
	case err := <-c.done:
		return err
	case <-s.done:
		return s.Err()
	case <-ctx.Done():
		return &Error{server, s.remote, fmt.Errorf("%s: %w", method, ctx.Err())}
	}
}

// write sends what is queued. It owns the writing side of the connection.
func (s *Session) write() {
	for {
		var b []byte
		select {
		case b = <-s.echos:
		case b = <-s.calls:
		case <-s.done:
			return
		}
		if err := s.conn.SetWriteDeadline(time.Now().Add(s.cfg.CallTimeout)); err != nil {
			s.fail(err)
			return
		}
		if _, err := s.conn.Write(b); err != nil {
			s.fail(err)
			return
		}
	}
}
