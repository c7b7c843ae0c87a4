package connections

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"
)

// place runs a function where it makes its sockets, for example in a network namespace.
type place func(func() error) error

// services accept connections, and bring together the two ends of each.
type services struct {
	mu        sync.Mutex
	last      uint64
	expected  map[uint64]chan net.Conn // the server's ends, by what the client says first
	listeners []net.Listener
}

func newServices() *services { return &services{expected: map[uint64]chan net.Conn{}} }

// serve accepts connections at an address.
func (s *services) serve(in place, at netip.AddrPort) error {
	var l net.Listener
	if err := in(func() (err error) {
		// Without keepalives, which would speak on an idle connection.
		l, err = (&net.ListenConfig{KeepAlive: -1}).Listen(context.Background(), "tcp4", at.String())
		return err
	}); err != nil {
		return fmt.Errorf("serve at %s: %w", at, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.listeners = append(s.listeners, l)
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go s.accept(conn)
		}
	}()
	return nil
}

func (s *services) accept(conn net.Conn) {
	_ = conn.SetReadDeadline(time.Now().Add(time.Minute))
	var id [8]byte
	_, err := io.ReadFull(conn, id[:])
	_ = conn.SetReadDeadline(time.Time{})
	s.mu.Lock()
	defer s.mu.Unlock()
	if ch := s.expected[binary.BigEndian.Uint64(id[:])]; ch != nil && err == nil {
		ch <- conn // has room for one
	} else {
		_ = conn.Close()
	}
}

// open connects from a place to a service and returns both ends.
func (s *services) open(ctx context.Context, from place, to netip.AddrPort) (client, server net.Conn, err error) {
	accepted := make(chan net.Conn, 1)
	s.mu.Lock()
	s.last++
	id := s.last
	s.expected[id] = accepted
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.expected, id)
	}()
	if err := from(func() (err error) {
		client, err = (&net.Dialer{KeepAlive: -1}).DialContext(ctx, "tcp4", to.String())
		return err
	}); err != nil {
		return nil, nil, err
	}
	if _, err = client.Write(binary.BigEndian.AppendUint64(nil, id)); err == nil {
		select {
		case server = <-accepted:
			return client, server, nil
		case <-ctx.Done():
			err = errors.New("the server hears nothing")
		}
	}
	return nil, nil, errors.Join(fmt.Errorf("connect to %s: %w", to, err), client.Close())
}

func (s *services) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.listeners {
		_ = l.Close()
	}
}
