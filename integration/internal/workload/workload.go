// Package workload is the traffic that tests keep running while they disturb a lab. This process has both ends of each flow.
//
//	w, err := workload.Start(ctx, workload.Config{}, paths...)
//	defer w.Stop()
//	migrate()
//	err = w.Check(workload.Allowance{Gap: time.Second}).Err()
package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"kvnet/integration/ovs"
)

const (
	startTimeout = time.Minute
	// checkTimeout allows for retransmissions. It is the streams of datagrams that report loss.
	checkTimeout = 15 * time.Second
)

// Config has the settings for all paths.
type Config struct {
	// Checks is how often Check will be called; by default, once. A packet can repair the state of its connection, so
	// each check needs idle connections and silent hosts of its own.
	Checks int
	// Listening is called when the servers listen, before any flow opens.
	Listening func()
	// Revoke forbids the open flows of RevokedTCP and RevokedUDP, and returns when that is in force.
	Revoke func()
}

// Workload is running traffic. Its methods are for one goroutine.
type Workload struct {
	ctx      context.Context
	cancel   context.CancelFunc
	pause    context.CancelFunc
	senders  sync.WaitGroup
	services *Services
	flows    []flow
}

// flow is one kind of traffic on one path.
type flow struct {
	kind Kind
	path string
	checker
}

// checker is what every kind implements.
type checker interface {
	// check reports on the time since the last check.
	check(ctx context.Context, gap time.Duration) (Counts, error)
}

// sender is a checker that also sends between checks, until ctx ends.
type sender interface{ run(ctx context.Context) }

// expirer is a checker whose conntrack entry does not outlast a pause.
type expirer interface{ expired(ctx context.Context) }

// Start returns when everything flows. The caller must call Stop, unless there is an error.
func Start(ctx context.Context, c Config, paths ...Path) (*Workload, error) {
	w := &Workload{services: NewServices()}
	w.ctx, w.cancel = context.WithCancel(ctx)
	if err := w.open(paths, c); err != nil {
		w.Stop()
		return nil, err
	}
	if c.Revoke != nil {
		c.Revoke()
	}
	w.send()
	return w, nil
}

func (w *Workload) open(paths []Path, config Config) error {
	for _, p := range paths {
		for _, server := range p.Servers {
			if err := w.services.Serve(server, p.listenAddress()); err != nil {
				return fmt.Errorf("%s: %w", p.Name, err)
			}
		}
	}
	if config.Listening != nil {
		config.Listening()
	}
	ctx, cancel := context.WithTimeout(w.ctx, ovs.Patience(startTimeout))
	defer cancel()
	flows := make([][]flow, len(paths))
	open := func(i int) error {
		p := servedPath{Path: paths[i], services: w.services, checks: cmp.Or(config.Checks, 1), usedPorts: new(atomic.Int32)}
		for _, kind := range p.Kinds {
			c, err := p.open(ctx, kind)
			if err != nil {
				return fmt.Errorf("start %s on %q: %w", kind, p.Name, err)
			}
			flows[i] = append(flows[i], flow{kind, p.Name, c})
		}
		return nil
	}
	var opening errgroup.Group
	var inOrder error
	for i, p := range paths {
		if p.FirstSourcePort == 0 {
			opening.Go(func() error { return open(i) })
		} else if inOrder == nil {
			inOrder = open(i)
		}
	}
	err := errors.Join(inOrder, opening.Wait())
	w.flows = slices.Concat(flows...)
	return err
}

func (w *Workload) send() {
	ctx, pause := context.WithCancel(w.ctx)
	w.pause = pause
	for _, f := range w.flows {
		if s, ok := f.checker.(sender); ok {
			w.senders.Go(func() { s.run(ctx) })
		}
	}
}

// Check reports what has become of each flow since the last check. The traffic goes on.
func (w *Workload) Check(a Allowance) Report {
	report := make(Report, len(w.flows))
	// The steady flows come first, because they wait for the end of the gap.
	for _, steady := range []bool{true, false} {
		// TCP's backoff can double a gap.
		ctx, cancel := context.WithTimeout(w.ctx, ovs.Patience(checkTimeout)+2*a.Gap)
		var checks sync.WaitGroup
		for i, f := range w.flows {
			if f.kind.steady() == steady {
				checks.Go(func() {
					counts, err := f.check(ctx, a.Gap)
					report[i] = Result{Kind: f.kind, Path: f.path, Counts: counts, Err: err}
				})
			}
		}
		checks.Wait()
		cancel()
	}
	for i, f := range w.flows {
		if s, ok := f.checker.(*stream); ok && s.kind == Subscription && report[i].Err != nil {
			w.renew(s)
		}
	}
	return a.apply(report)
}

// Pause stops sending, so that caches and conntrack entries with short timeouts can expire.
func (w *Workload) Pause() { w.pause() }

// Resume ends a pause.
func (w *Workload) Resume() {
	for _, f := range w.flows {
		if e, ok := f.checker.(expirer); ok {
			w.renew(e)
		}
	}
	w.send()
}

func (w *Workload) renew(e expirer) {
	ctx, cancel := context.WithTimeout(w.ctx, ovs.Patience(lateArrival))
	defer cancel()
	e.expired(ctx)
}

// Stop ends the traffic and closes all sockets. It may be called again.
func (w *Workload) Stop() {
	w.cancel()
	w.services.Close()
	w.senders.Wait()
}
