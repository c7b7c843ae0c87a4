package workload

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"
)

func (p servedPath) connect(ctx context.Context, kind Kind) (*Connection, error) {
	port := 0
	if p.FirstSourcePort != 0 {
		port = int(p.FirstSourcePort) + int(p.usedPorts.Add(1)) - 1
	}
	return p.services.Open(ctx, kind, p.Client, port, p.To)
}

// connectWhenReady retries, because a new path may lack some of its rules.
func (p servedPath) connectWhenReady(ctx context.Context, kind Kind) (*Connection, error) {
	for {
		c, err := p.connect(ctx, kind)
		if err == nil || !sleep(ctx, retryInterval) {
			return c, err
		}
	}
}

type busyConnection struct {
	*Connection
	interval time.Duration
}

func (b busyConnection) run(ctx context.Context) {
	tick(ctx, b.interval)
	b.Run(ctx, b.interval)
}

func (b busyConnection) check(ctx context.Context, _ time.Duration) (Counts, error) {
	return Counts{}, b.Verify(ctx)
}

// openIdle opens a connection for each check.
func (p servedPath) openIdle(ctx context.Context, kind Kind, check func(context.Context, *Connection) error) (checkFunc, error) {
	var unused []*Connection
	for range p.checks {
		c, err := p.connectWhenReady(ctx, kind)
		if err != nil {
			return nil, err
		}
		unused = append(unused, c)
	}
	return func(ctx context.Context) error {
		if len(unused) == 0 {
			return errors.New("there are more checks than Config.Checks")
		}
		c := unused[0]
		unused = unused[1:]
		return check(ctx, c)
	}, nil
}

// checkIdle exchanges two messages, because the first may pass while the connection is still being recovered.
func checkIdle(ctx context.Context, c *Connection) error {
	for range 2 {
		if err := c.Verify(ctx); err != nil {
			return err
		}
	}
	return c.shutDown(ctx)
}

func checkReset(ctx context.Context, c *Connection) error {
	switch err := c.Verify(ctx); {
	case err == nil:
		return errors.New("its server still responds")
	case !errors.Is(err, syscall.ECONNRESET):
		return err
	}
	return nil
}

// newConnections keeps opening connections, so that a disturbance meets some of every age. The next check uses and closes them.
type newConnections struct {
	servedPath

	mu       sync.Mutex
	attempts []attempt
}

type attempt struct {
	connection *Connection
	err        error
}

func (n *newConnections) run(ctx context.Context) {
	for tick(ctx, n.interval()) {
		c, err := n.connect(ctx, ServerFirst)
		if ctx.Err() != nil {
			return
		}
		n.mu.Lock()
		n.attempts = append(n.attempts, attempt{c, err})
		n.mu.Unlock()
	}
}

func (n *newConnections) take() []attempt {
	n.mu.Lock()
	defer n.mu.Unlock()
	attempts := n.attempts
	n.attempts = nil
	return attempts
}

func (n *newConnections) check(ctx context.Context, _ time.Duration) (Counts, error) {
	attempts := n.take()
	earlier := len(attempts)
	if !until(ctx, func() bool {
		attempts = append(attempts, n.take()...)
		return len(attempts) > earlier
	}) {
		return Counts{}, errors.New("one hangs while it opens")
	}
	for i, a := range attempts {
		if a.err == nil {
			a.err = a.connection.Verify(ctx)
			a.connection.Close()
		}
		if a.err != nil {
			return Counts{}, fmt.Errorf("number %d of %d: %w", i+1, len(attempts), a.err)
		}
	}
	return Counts{}, nil
}

func (p servedPath) checkConnect(ctx context.Context) error {
	_, err := p.connect(ctx, ClientFirst)
	return err
}

func (p servedPath) checkPathMTU(ctx context.Context) error {
	for _, server := range p.Servers {
		if err := server.IP(ctx, byFamily(p.To, "-4", "-6"), "route", "flush", "cache"); err != nil {
			return err
		}
	}
	_, err := p.connect(ctx, Bulk)
	return err
}
