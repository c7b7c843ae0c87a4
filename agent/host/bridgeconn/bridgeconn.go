// Package bridgeconn keeps an OpenFlow connection to each of some bridges of the host.
package bridgeconn

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"kvnet/internal/pause"
	"kvnet/internal/unwind"
	"kvnet/southbound/openflow"
)

const retryDelay = 700 * time.Millisecond

// Config configures a Set.
type Config struct {
	// RunDir has the management sockets of the bridges.
	RunDir string
	// ID selects the packets. A switch has a queue for each connection, so those for one id do not wait for another's.
	ID uint16
	// Backlog lets packets wait in the agent, with a limit for each port. It is for guests that can send faster than a busy host responds.
	Backlog bool
	// Open is called for each new connection.
	Open func(bridge string, conn *openflow.Local) Handler
	// Interval is the time between two calls of Handler.Tick. The second call may come sooner.
	Interval time.Duration
	// Report gets the failures of all bridges, or nil, whenever they may have changed.
	Report func(error)
}

// Handler serves one connection, which an error ends. Each function has its own goroutine.
type Handler struct {
	Tick   func() error
	Packet func(openflow.PacketIn) error
}

// Set is the connections with one id.
type Set struct {
	c       Config
	changed chan struct{}

	mu sync.Mutex
	// bridges has the last failure of each wanted bridge.
	bridges map[string]error
}

// New makes a Set without bridges.
func New(c Config) *Set { return &Set{c: c, changed: make(chan struct{}, 1)} }

// Want replaces the bridges.
func (s *Set) Want(names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	bridges := map[string]error{}
	for _, name := range names {
		bridges[name] = s.bridges[name]
	}
	s.bridges = bridges
	pause.Wake(s.changed)
}

// Run serves the bridges until ctx ends.
func (s *Set) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer unwind.Wait(wg.Wait)
	running := map[string]context.CancelFunc{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.changed:
		}
		s.mu.Lock()
		bridges := maps.Clone(s.bridges)
		s.mu.Unlock()
		for name, stop := range running {
			if _, wanted := bridges[name]; !wanted {
				stop()
				delete(running, name)
			}
		}
		var failures []error
		for _, name := range slices.Sorted(maps.Keys(bridges)) {
			failures = append(failures, bridges[name])
			if running[name] == nil {
				bridgeCtx, stop := context.WithCancel(ctx)
				running[name] = stop
				wg.Go(func() { s.serve(bridgeCtx, name) })
			}
		}
		s.c.Report(errors.Join(failures...))
	}
}

func (s *Set) setResult(bridge string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, wanted := s.bridges[bridge]; wanted {
		s.bridges[bridge] = err
		pause.Wake(s.changed)
	}
}

// serve connects to a bridge again and again, until ctx ends.
func (s *Set) serve(ctx context.Context, bridge string) {
	for first := true; ; first = false {
		conn, err := openflow.DialLocal(ctx, filepath.Join(s.c.RunDir, filepath.Base(bridge)+".mgmt"), s.c.ID)
		if err == nil {
			s.setResult(bridge, nil)
			err = s.handle(ctx, bridge, conn)
		}
		if ctx.Err() != nil {
			return
		}
		// The bridge may be just coming or going. Otherwise the next attempt fails too.
		if transient := errors.Is(err, io.EOF) || first && errors.Is(err, fs.ErrNotExist); !transient {
			s.setResult(bridge, fmt.Errorf("bridge %s: %w", bridge, err))
		}
		if !pause.For(ctx, retryDelay) {
			return
		}
	}
}

// handle calls a handler until the connection fails or ctx ends.
func (s *Set) handle(ctx context.Context, bridge string, conn *openflow.Local) error {
	h := s.c.Open(bridge, conn)
	g, ctx := errgroup.WithContext(ctx)
	var queue *backlog
	if s.c.Backlog {
		queue = newBacklog()
		g.Go(func() error { return queue.serve(ctx, h.Packet) })
	}
	g.Go(func() error {
		defer conn.Close()
		for {
			// Each time that ovs-vswitchd wakes, it visits all bridges. So all connections send at the same moment.
			if err := h.Tick(); err != nil || !pause.For(ctx, pause.Aligned(s.c.Interval)) {
				return err
			}
		}
	})
	g.Go(func() error {
		for {
			p, err := conn.Next()
			if _, refused := errors.AsType[*openflow.RefusedError](err); refused {
				continue // as when the port of a response has gone meanwhile
			}
			if err != nil {
				return err
			}
			if queue != nil {
				queue.add(p)
			} else if err := h.Packet(p); err != nil {
				return err
			}
		}
	})
	return g.Wait()
}
