package workload

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"

	"kvnet/integration/netns"
	"kvnet/integration/probe"
)

// lastID numbers connections and channels. A client sends its id, by which the server's end finds it behind any NAT.
var lastID atomic.Uint32

// Services are the servers of all flows, and own all sockets.
type Services struct {
	serving map[endpoint]bool
	readers sync.WaitGroup

	mu       sync.Mutex
	dialing  map[uint32]chan net.Conn
	channels map[uint32]*channel
	sockets  []io.Closer
	closed   bool
}

type endpoint struct {
	namespace string
	address   netip.AddrPort
}

// NewServices returns services that listen nowhere yet.
func NewServices() *Services {
	return &Services{serving: map[endpoint]bool{}, dialing: map[uint32]chan net.Conn{}, channels: map[uint32]*channel{}}
}

// Serve listens at an address by TCP and UDP, unless it does already. It is for one goroutine.
func (s *Services) Serve(ns *netns.NS, at netip.AddrPort) error {
	key := endpoint{ns.Name, at}
	if s.serving[key] {
		return nil
	}
	s.serving[key] = true
	if err := ns.Bind(func() error { return s.serveTCP(at) }); err != nil {
		return err
	}
	return ns.Bind(func() error { return s.serveUDP(at) })
}

// serveTCP listens in the namespace of the calling thread.
func (s *Services) serveTCP(at netip.AddrPort) error {
	// Keepalives would send on an idle connection.
	config := net.ListenConfig{KeepAlive: -1}
	config.SetMultipathTCP(false)
	listener, err := config.Listen(context.Background(), byFamily(at, "tcp4", "tcp6"), at.String())
	if err != nil {
		return err
	}
	s.own(listener)
	s.readers.Go(func() { s.accept(listener) })
	return nil
}

func (s *Services) accept(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		s.own(conn)
		s.readers.Go(func() { s.identify(conn) })
	}
}

// identify hands the server's end of a connection to the call of Open that waits for it.
func (s *Services) identify(conn net.Conn) {
	var id uint32
	_ = binary.Read(conn, binary.BigEndian, &id) // nobody waits for id 0
	s.mu.Lock()
	accepted := s.dialing[id]
	s.mu.Unlock()
	select {
	case accepted <- conn:
	default:
		_ = conn.Close()
	}
}

// Open connects to a service, and waits until data has passed in both directions. With port 0 the kernel chooses the source port.
func (s *Services) Open(ctx context.Context, kind Kind, from *netns.NS, port int, to netip.AddrPort) (*Connection, error) {
	id := lastID.Add(1)
	accepted := make(chan net.Conn, 1)
	s.mu.Lock()
	s.dialing[id] = accepted
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.dialing, id)
	}()
	dialer := net.Dialer{KeepAlive: -1}
	if port != 0 {
		dialer.LocalAddr = &net.TCPAddr{Port: port}
		dialer.Control = probe.ReuseAddress
	}
	var client net.Conn
	if err := from.Do(func() (err error) {
		client, err = dialer.DialContext(ctx, "tcp", to.String())
		return err
	}); err != nil {
		return nil, err
	}
	s.own(client)
	if err := binary.Write(client, binary.BigEndian, id); err != nil {
		return nil, err
	}
	select {
	case server := <-accepted:
		c := newConnection(kind, client, server)
		if err := c.exchange(ctx); err != nil {
			return nil, err
		}
		return c, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("%s to %s: no data reaches the server", client.LocalAddr(), to)
	}
}

// own has Close close a socket.
func (s *Services) own(socket io.Closer) {
	s.mu.Lock()
	closed := s.closed
	s.sockets = append(s.sockets, socket)
	s.mu.Unlock()
	if closed {
		_ = socket.Close()
	}
}

// Close closes all sockets, and so ends all connections.
func (s *Services) Close() {
	s.mu.Lock()
	s.closed = true
	sockets := s.sockets
	s.mu.Unlock()
	for _, socket := range sockets {
		_ = socket.Close() // it may be closed already
	}
	s.readers.Wait()
}
