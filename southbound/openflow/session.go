package openflow

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"kvnet/model"
	"kvnet/southbound/openflow/wire"
)

// Session is the connection of a switch. One goroutine reads, and calls Events;
// one writes; one calls Observer. Its methods may be called from any goroutine.
type Session struct {
	srv  *Server
	cfg  *Config
	conn net.Conn
	log  *slog.Logger
	dpid model.DPID // set before the session is registered

	authorize Authorizer // nil: the session may have any datapath id
	// successor takes the switch over without Observer being told of a disconnection.
	successor atomic.Pointer[Session]
	// inherited says that Observer knows the switch as connected from the predecessor.
	inherited atomic.Bool

	out      outbox
	reports  reports
	calls    calls
	lastRead atomic.Int64 // Unix nanoseconds
	// listening is when the reader began to wait for the next message, in Unix nanoseconds; 0: it is handling one.
	listening atomic.Int64
	silent    atomic.Bool // the switch counts as unresponsive

	done    chan struct{} // closed when the session ends
	gone    chan struct{} // closed after the last callback
	endOnce sync.Once
	endErr  error // set before done is closed

	// Only the reader uses what follows.
	stage   stage
	refusal error  // in stageRefused
	xid     uint32 // of the request of the present stage
	ports   map[uint32]model.SwitchPort
	version string // of the switch's software
	// predecessorGone is the channel gone of the session that this one replaces, or nil.
	predecessorGone <-chan struct{}

	roles  roles
	leases leases
}

func newSession(srv *Server, conn net.Conn) *Session {
	s := &Session{
		srv: srv, cfg: &srv.cfg, conn: conn,
		log:  srv.cfg.Logger.With("address", conn.RemoteAddr().String()),
		out:  newOutbox(srv.cfg.QueueLen),
		done: make(chan struct{}), gone: make(chan struct{}),
		ports: map[uint32]model.SwitchPort{},
	}
	s.reports = newReports(srv.cfg.QueueLen)
	s.roles.role = model.RoleEqual
	s.calls.waiting = map[uint32]*call{}
	s.lastRead.Store(time.Now().UnixNano())
	return s
}

// DPID is the datapath id of the switch.
func (s *Session) DPID() model.DPID { return s.dpid }

// RemoteAddr is the address of the switch, host:port.
func (s *Session) RemoteAddr() string { return s.conn.RemoteAddr().String() }

// LocalAddr is the address at which the switch has reached this server.
func (s *Session) LocalAddr() string { return s.conn.LocalAddr().String() }

// LastHeard is when the switch last sent something.
func (s *Session) LastHeard() time.Time { return time.Unix(0, s.lastRead.Load()) }

// silentSince returns when the switch's silence began. While the reader handles a message, which can take seconds on an
// overloaded server, the switch's responses wait unread. So that time does not count.
func (s *Session) silentSince(now time.Time) time.Time {
	if since := s.listening.Load(); since != 0 {
		return time.Unix(0, since)
	}
	return now
}

// Authorized reports whether the session came through ServeAuthorized.
func (s *Session) Authorized() bool { return s.authorize != nil }

// Certificate returns the verified certificate of an Authorized session, and nil for any other.
func (s *Session) Certificate() *x509.Certificate {
	if !s.Authorized() {
		return nil
	}
	return s.conn.(*tls.Conn).ConnectionState().PeerCertificates[0]
}

// overTLS reports whether the connection is over TLS.
func (s *Session) overTLS() bool {
	_, ok := s.conn.(*tls.Conn)
	return ok
}

// transport names the way in which the switch is connected, as in "TLS 1.3".
func (s *Session) transport() string {
	if t, ok := s.conn.(*tls.Conn); ok {
		return tls.VersionName(t.ConnectionState().Version)
	}
	return "TCP"
}

// Done is closed when the session ends.
func (s *Session) Done() <-chan struct{} { return s.done }

// Close ends the session. The switch will connect again.
func (s *Session) Close(reason string) { s.close(errors.New(reason)) }

func (s *Session) close(err error) {
	s.endOnce.Do(func() {
		s.endErr = err
		close(s.done)
		conn := s.conn
		if t, ok := conn.(*tls.Conn); ok {
			// Closing the TLS connection would wait for a peer that reads.
			conn = t.NetConn()
		}
		conn.Close()
	})
}

func (s *Session) ended() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

// closedErr is the error for whoever waits for a session that ended.
func (s *Session) closedErr() error {
	return fmt.Errorf("switch %s: %w: %w", s.dpid, ErrClosed, s.endErr)
}

// run reads until the session ends and then tidies up.
func (s *Session) run() {
	defer close(s.gone)
	var writer, reporter sync.WaitGroup
	writer.Go(s.writeLoop)
	reporter.Go(s.reportLoop)
	err := s.readLoop()
	s.close(err)
	writer.Wait()
	close(s.reports.queue)
	reporter.Wait()
	if s.predecessorGone != nil {
		// Even a session that has given up waiting stays registered, or the next one would not wait for the predecessor.
		<-s.predecessorGone
	}
	s.finish()
}

func (s *Session) readLoop() error {
	if err := s.conn.SetReadDeadline(time.Now().Add(s.cfg.HandshakeTimeout)); err != nil {
		return err
	}
	s.out.urgent <- hello(s.calls.newXID())
	r := wire.NewReader(s.conn)
	r.Check = s.check
	for {
		s.listening.Store(time.Now().UnixNano())
		h, msg, err := r.Next()
		if err != nil {
			return fmt.Errorf("read from the switch: %w", err)
		}
		s.listening.Store(0)
		s.lastRead.Store(time.Now().UnixNano())
		if err := s.handle(h, msg); err != nil {
			return err
		}
	}
}

// finish tells everybody that the session is over.
func (s *Session) finish() {
	if s.dpid == 0 {
		s.log.Warn("connection ended before the switch was known", "error", s.endErr)
		return
	}
	if s.stage == stageRefused {
		level := slog.LevelDebug
		if s.srv.refused.add(host(s.conn)+" "+s.dpid.String(), s.endErr.Error()) {
			level = slog.LevelWarn // once, though the switch retries every second
		}
		s.log.Log(context.Background(), level, "switch refused", "switch", s.dpid.String(), "error", s.endErr)
		return
	}
	s.log.Info("switch disconnected", "reason", s.endErr)
	if s.roles.announced || s.inherited.Load() {
		if next := s.successor.Load(); next != nil && !next.ended() {
			next.inherited.Store(true)
		} else {
			s.cfg.Observer.SwitchDisconnected(s.dpid, s.endErr.Error())
		}
	}
	s.cfg.Events.SessionDown(s, s.endErr)
	// Only now: a new session of the switch waits for one that is registered, so
	// that nobody hears of the end of the old one after the beginning of the new.
	s.srv.unregister(s)
}

// withDeadline gives ctx a deadline if it has none, so that nothing waits for
// ever for a switch.
func withDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, 30*time.Second)
}
