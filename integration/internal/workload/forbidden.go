package workload

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"
)

// leakTimeout is how long a check waits for a packet that must not arrive.
const leakTimeout = 500 * time.Millisecond

// forbiddenStream is DeniedUDP or RevokedUDP.
type forbiddenStream struct {
	*channel
	interval    time.Duration
	serverSends atomic.Bool
	reported    int
}

func (p servedPath) openForbidden(ctx context.Context, kind Kind) (*forbiddenStream, error) {
	c, err := p.newChannel(kind)
	if err != nil {
		return nil, err
	}
	s := &forbiddenStream{channel: c, interval: p.interval()}
	if kind == RevokedUDP {
		s.serverSends.Store(true)
		err = c.greet(ctx)
	}
	return s, err
}

func (s *forbiddenStream) run(ctx context.Context) {
	for tick(ctx, s.interval) {
		// The server comes first, so that a node without the conntrack entry takes it for the client.
		if s.serverSends.Load() {
			s.sendToClient(0)
		}
		s.sendToServer(0)
	}
}

// expired silences the server, whose next datagram would rightly open a flow in the other direction.
func (s *forbiddenStream) expired(context.Context) { s.serverSends.Store(false) }

func (s *forbiddenStream) check(ctx context.Context, _ time.Duration) (Counts, error) {
	sleep(ctx, leakTimeout)
	leaked := s.atClient.count() + s.atServer.count() - s.reported
	s.reported += leaked
	if leaked > 0 {
		return Counts{}, fmt.Errorf("%d datagrams have arrived", leaked)
	}
	return Counts{}, nil
}

func (p servedPath) checkDeniedTCP(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, leakTimeout)
	defer cancel()
	conn, err := p.Client.Dial(ctx, "tcp", p.To.String())
	if err == nil {
		return errors.Join(errors.New("it connects"), conn.Close())
	}
	if failure, ok := errors.AsType[net.Error](err); ok && failure.Timeout() {
		return nil
	}
	return err
}

func checkRevokedTCP(ctx context.Context, c *Connection) error {
	before := c.arrived.Load()
	for _, end := range []net.Conn{c.sender, c.receiver} {
		c.send(end)
		sleep(ctx, leakTimeout)
		if c.arrived.Load() > before {
			return fmt.Errorf("data from %s has arrived", end.LocalAddr())
		}
	}
	return nil
}
