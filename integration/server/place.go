package server

import (
	"context"
	"net"
	"time"
)

// DialOpenFlow connects to the server as a switch would, from its own namespace if
// it has one.
func (s *Server) DialOpenFlow() (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if s.NS == nil {
		return (&net.Dialer{}).DialContext(ctx, "tcp", s.OpenFlow)
	}
	return s.NS.Dial(ctx, "tcp", s.OpenFlow)
}
