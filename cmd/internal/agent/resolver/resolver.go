// Package resolver answers the DNS queries of a host's VMs for local names, on each bridge that the servers name.
package resolver

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"kvnet/cmd/internal/agent/protocol"
	"kvnet/handlers/dns"
	"kvnet/internal/localdns"
	"kvnet/internal/pause"
	"kvnet/southbound/desired"
	"kvnet/southbound/openflow"
)

// Config configures a Resolver.
type Config struct {
	// RunDir has the management sockets of the bridges.
	RunDir string
	// Local and Forwarded count queries.
	Local, Forwarded prometheus.Counter
	// Report gets the failures of all bridges, or nil, whenever they may have changed.
	Report func(error)
}

// Resolver holds no lease, and so gets no query, before its first Update.
type Resolver struct {
	c       Config
	names   atomic.Pointer[localdns.Directory]
	stale   atomic.Bool
	changed chan struct{}

	mu sync.Mutex
	// bridges has the last failure of each bridge on which to answer.
	bridges map[string]error
}

// New makes a Resolver.
func New(c Config) *Resolver {
	return &Resolver{c: c, changed: make(chan struct{}, 1), bridges: map[string]error{}}
}

// Update takes in a line of a server's stream. The first replaces all names.
func (r *Resolver) Update(n protocol.Names, first bool) {
	names := r.names.Load()
	if first {
		names = new(localdns.Directory)
	}
	names.Apply(n.Update)
	r.names.Store(names)
	r.stale.Store(false)

	r.mu.Lock()
	defer r.mu.Unlock()
	bridges := map[string]error{}
	for _, name := range n.Bridges {
		bridges[name] = r.bridges[name]
	}
	r.bridges = bridges
	pause.Wake(r.changed)
}

// Names returns the sum of all updates, of which there must have been one.
func (r *Resolver) Names() protocol.Names {
	all := r.names.Load().All()
	r.mu.Lock()
	defer r.mu.Unlock()
	return protocol.Names{Update: all, Bridges: slices.Sorted(maps.Keys(r.bridges))}
}

// SetStale says that the stream has ended. The names are still used where no leader answers.
func (r *Resolver) SetStale() { r.stale.Store(true) }

// Run serves the bridges until ctx ends.
func (r *Resolver) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	running := map[string]context.CancelFunc{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.changed:
		}
		r.mu.Lock()
		bridges := maps.Clone(r.bridges)
		r.mu.Unlock()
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
				wg.Go(func() { r.serve(bridgeCtx, name) })
			}
		}
		r.c.Report(errors.Join(failures...))
	}
}

func (r *Resolver) setResult(bridge string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, wanted := r.bridges[bridge]; wanted {
		r.bridges[bridge] = err
		pause.Wake(r.changed)
	}
}

// serve connects to a bridge again and again, until ctx ends.
func (r *Resolver) serve(ctx context.Context, bridge string) {
	for {
		conn, err := openflow.DialLocal(ctx, filepath.Join(r.c.RunDir, filepath.Base(bridge)+".mgmt"), dns.AgentID)
		if err == nil {
			r.setResult(bridge, nil)
			err = r.answer(ctx, conn)
		}
		if ctx.Err() != nil {
			return
		}
		r.setResult(bridge, fmt.Errorf("bridge %s: %w", bridge, err))
		if !pause.For(ctx, dns.RenewInterval) {
			return
		}
	}
}

// answer holds the lease and reacts to queries until the connection fails or ctx ends.
func (r *Resolver) answer(ctx context.Context, conn *openflow.Local) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		defer conn.Close()
		for {
			lease := dns.AgentLease
			if r.stale.Load() {
				lease = dns.StaleAgentLease
			}
			if err := conn.Hold(lease); err != nil || !pause.For(ctx, dns.RenewInterval) {
				return err
			}
		}
	})
	g.Go(func() error {
		for {
			p, err := conn.Next()
			if _, refused := errors.AsType[*openflow.RefusedError](err); refused {
				continue // the port of a query has gone meanwhile
			}
			if err == nil {
				err = r.react(conn, p)
			}
			if err != nil {
				return err
			}
		}
	})
	return g.Wait()
}

func (r *Resolver) react(conn *openflow.Local, p openflow.PacketIn) error {
	reaction := dns.React(r.names.Load(), desired.Packet{InPort: p.InPort, Frame: p.Data, Register: p.Address})
	if reaction.Local {
		r.c.Local.Inc()
	} else {
		r.c.Forwarded.Inc()
	}
	m, err := openflow.PacketFrom(p.InPort, reaction.Actions, reaction.Frame)
	if errors.Is(err, openflow.ErrTooLarge) { // a guest must not be able to end the connection
		return nil
	}
	if err != nil {
		return err
	}
	return conn.Send(m)
}
