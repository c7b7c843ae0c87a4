package probe

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
)

// HasConnection reports whether the service has an open connection with a client.
func (s *Service) HasConnection(client netip.AddrPort) bool { return s.connectionWith(client) != nil }

// Reset ends the connection with a client by a reset.
func (s *Service) Reset(client netip.AddrPort) error {
	conn := s.connectionWith(client)
	if conn == nil {
		return fmt.Errorf("service %s has no connection with %s", s.Address, client)
	}
	return errors.Join(conn.SetLinger(0), conn.Close())
}

// Linger keeps the connection with a client open, for HasConnection, until the client has acknowledged the service's FIN.
func (s *Service) Linger(client netip.AddrPort) error {
	const seconds = 60
	conn := s.connectionWith(client)
	if conn == nil {
		return fmt.Errorf("service %s has no connection with %s", s.Address, client)
	}
	return conn.SetLinger(seconds)
}

func (s *Service) connectionWith(client netip.AddrPort) *net.TCPConn {
	s.mu.Lock()
	defer s.mu.Unlock()
	for conn := range s.conns {
		if tcp, ok := conn.(*net.TCPConn); ok && tcp.RemoteAddr().String() == client.String() {
			return tcp
		}
	}
	return nil
}
