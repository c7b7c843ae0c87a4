package openflow

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvnet/internal/pause"
	"kvnet/internal/unwind"
	"kvnet/model"
)

// Server accepts the connections of switches.
type Server struct {
	cfg  Config
	role atomic.Pointer[Role] // nil until SetRole

	refused     complaints
	strays      strays
	tlsFailures atomic.Uint64

	// mu guards both maps. It is held over memory operations only.
	mu       sync.Mutex
	sessions map[model.DPID]*Session // identified ones, the newest of a datapath id
	// unauthorized has those of sessions that are not Authorized.
	unauthorized map[model.DPID]*Session
}

// NewServer makes a Server that has no role yet: its sessions stay EQUAL, write
// nothing and ignore packets.
func NewServer(c Config) *Server {
	c.EchoInterval = cmp.Or(c.EchoInterval, 5*time.Second)
	c.EchoTimeout = cmp.Or(c.EchoTimeout, 10*time.Second)
	c.SilentAfter = cmp.Or(c.SilentAfter, 2*time.Second)
	c.WriteTimeout = cmp.Or(c.WriteTimeout, 10*time.Second)
	c.HandshakeTimeout = cmp.Or(c.HandshakeTimeout, 10*time.Second)
	c.QueueLen = cmp.Or(c.QueueLen, 1024)
	if c.Attend == nil {
		c.Attend = func(model.DPID) bool { return false }
	}
	if c.AtNode == nil {
		c.AtNode = func(model.DPID, netip.Addr) bool { return false }
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return &Server{
		cfg: c, sessions: map[model.DPID]*Session{}, unauthorized: map[model.DPID]*Session{},
		strays: strays{all: map[strayKey]*stray{}},
	}
}

// Serve accepts connections from ln until ctx ends, which ends all sessions that
// came from it. It may be called for several listeners at once; it closes ln. With
// a listener of crypto/tls (see NewTLS) a session begins after the TLS handshake.
func (s *Server) Serve(ctx context.Context, ln net.Listener) error {
	return s.accept(ctx, ln, nil)
}

// Authorizer returns an error unless the holder of a verified certificate may use a datapath id.
type Authorizer func(*x509.Certificate, model.DPID) error

// ServeAuthorized is Serve over TLS, for switches that authorize accepts. config must
// require client certificates. An authorized session replaces any unauthorized one of its switch,
// and only another authorized one replaces it.
func (s *Server) ServeAuthorized(ctx context.Context, ln net.Listener, config *tls.Config, authorize Authorizer) error {
	return s.accept(ctx, tls.NewListener(ln, config), authorize)
}

func (s *Server) accept(ctx context.Context, ln net.Listener, authorize Authorizer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { ln.Close() })
	defer stop()
	var sessions sync.WaitGroup
	defer unwind.Wait(sessions.Wait)
	defer cancel()
	for {
		conn, err := ln.Accept()
		switch {
		case ctx.Err() != nil:
			if conn != nil {
				conn.Close()
			}
			return nil
		case err == nil:
			sessions.Go(func() { s.serve(ctx, conn, authorize) })
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("accept connections of switches on %s: %w", ln.Addr(), err)
		default:
			// Too many open files, a connection reset before it was accepted:
			// nothing that ends a listener.
			s.cfg.Logger.Warn("can't accept a switch's connection", "listener", ln.Addr().String(), "error", err)
			if !pause.For(ctx, 100*time.Millisecond) {
				return nil
			}
		}
	}
}

// serve runs one connection to its end.
func (s *Server) serve(ctx context.Context, conn net.Conn, authorize Authorizer) {
	if t, ok := conn.(*tls.Conn); ok && !s.secure(ctx, t) {
		return
	}
	ses := newSession(s, conn)
	ses.authorize = authorize
	stop := context.AfterFunc(ctx, func() { ses.close(errors.New("this server is shutting down")) })
	defer stop()
	ses.run()
}

// SetRole asks all switches, present and future ones, for a role.
func (s *Server) SetRole(r Role) {
	s.role.Store(&r)
	for _, ses := range s.all() {
		ses.requestRole()
	}
}

// Session returns the session with a switch, or nil if there is none or its
// ports aren't known yet.
func (s *Server) Session(d model.DPID) *Session {
	s.mu.Lock()
	ses := s.sessions[d]
	s.mu.Unlock()
	if ses == nil || !ses.ready() {
		return nil
	}
	return ses
}

// Sessions lists the sessions whose ports are known, in the order of their
// datapath ids.
func (s *Server) Sessions() []*Session {
	return slices.DeleteFunc(s.all(), func(ses *Session) bool { return !ses.ready() })
}

// UnauthorizedSessions lists those of Sessions that are not Authorized, in any order. Its cost does not grow with the others.
func (s *Server) UnauthorizedSessions() []*Session {
	s.mu.Lock()
	out := slices.Collect(maps.Values(s.unauthorized))
	s.mu.Unlock()
	return slices.DeleteFunc(out, func(ses *Session) bool { return !ses.ready() })
}

func (s *Server) all() []*Session {
	s.mu.Lock()
	out := slices.Collect(maps.Values(s.sessions))
	s.mu.Unlock()
	slices.SortFunc(out, func(a, b *Session) int {
		if a.dpid < b.dpid {
			return -1
		}
		return 1
	})
	return out
}

// register makes ses the session of its datapath id. A living session of the
// same datapath id from another address stays, and ses is refused; one from the
// same address is a connection that the switch has given up, and is replaced. It
// is returned: ses has to wait until it is gone. See ServeAuthorized and Config.AtNode for the exceptions.
func (s *Server) register(ses *Session) (replaced *Session, err error) {
	if cert := ses.Certificate(); cert != nil {
		if err := ses.authorize(cert, ses.dpid); err != nil {
			if errors.Is(err, ErrUnknownNode) {
				s.strays.addOrphan(ses, cert.Subject.CommonName)
			} else {
				s.strays.remove(ses)
			}
			return nil, err
		}
	}
	atNode := func(x *Session) bool { return s.cfg.AtNode(x.dpid, x.remoteIP()) }
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.sessions[ses.dpid]
	switch {
	case old == nil || old.ended():
		if s.strays.isCopy(ses) && !atNode(ses) {
			return nil, fmt.Errorf("switch %s is a copy of its node's", ses.dpid)
		}
	case ses.Authorized() && !old.Authorized():
		// A move to TLS must not look like a failure of the node.
		old.successor.Store(ses)
	case old.Authorized() && !ses.Authorized():
		return nil, fmt.Errorf("switch %s is connected with its node's certificate already", ses.dpid)
	case host(old.conn) == host(ses.conn):
	case atNode(ses) && (ses.Authorized() || !atNode(old)):
	default:
		s.strays.addDuplicate(ses, old, atNode(old) && !atNode(ses))
		return nil, fmt.Errorf("switch %s is connected from %s already", ses.dpid, old.RemoteAddr())
	}
	s.strays.remove(ses)
	s.sessions[ses.dpid] = ses
	if ses.Authorized() {
		delete(s.unauthorized, ses.dpid)
	} else {
		s.unauthorized[ses.dpid] = ses
	}
	return old, nil
}

func (s *Server) unregister(ses *Session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sessions[ses.dpid] == ses {
		delete(s.sessions, ses.dpid)
		delete(s.unauthorized, ses.dpid)
	}
}

// host is the remote address of a connection without its port.
func host(c net.Conn) string {
	a := c.RemoteAddr().String()
	if h, _, err := net.SplitHostPort(a); err == nil {
		return h
	}
	return a
}
