package connections

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"kvnet/agent/host/conntrack"
	"kvnet/internal/pause"
)

// pollInterval is the time between two readings of the userspace datapath, which has no events. It keeps a closed connection for longer.
const pollInterval = time.Second

// snatReader feeds a snatLog from conntrack. Without a logged router it does nothing, so the kernel makes no events for it.
type snatReader struct {
	log     *snatLog
	vswitch conntrack.Switch
	report  func(error)
	// changed is signalled with new sources.
	changed chan struct{}
}

// errNoRouters ends a reading that is no longer needed.
var errNoRouters = errors.New("no router is logged")

func (r *snatReader) zones() []uint16 { return slices.Sorted(maps.Keys(r.log.sources().Routers)) }

// run reads until ctx ends.
func (r *snatReader) run(ctx context.Context) {
	for r.waitChange(ctx) == nil {
		err := r.read(ctx)
		if ctx.Err() != nil || errors.Is(err, errNoRouters) {
			r.report(nil)
			continue
		}
		r.report(err)
		r.log.output.mark(loss{Reason: ofSNAT})
		pause.For(ctx, interval)
		pause.Wake(r.changed)
	}
}

func (r *snatReader) waitChange(ctx context.Context) error {
	select {
	case <-ctx.Done():
	case <-r.changed:
	}
	return ctx.Err()
}

func (r *snatReader) read(ctx context.Context) error {
	if len(r.zones()) == 0 {
		return errNoRouters
	}
	switch datapaths, err := r.vswitch.Datapaths(ctx); {
	case err != nil:
		return err
	case slices.ContainsFunc(datapaths, conntrack.InKernel):
		return r.readEvents(ctx)
	}
	return r.poll(ctx)
}

func (r *snatReader) readEvents(ctx context.Context) error {
	events, err := conntrack.OpenEvents()
	if err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	context.AfterFunc(ctx, events.Close)
	g.Go(func() error { return r.watchZones(ctx, events) })
	g.Go(func() error {
		for {
			if err := events.Next(r.log.add); errors.Is(err, conntrack.ErrEventsLost) {
				r.log.output.mark(loss{Reason: ofSNAT})
			} else if err != nil {
				return err
			}
		}
	})
	return g.Wait()
}

// watchZones also logs what a new zone has already, because a router's rules may arrive before its sources.
func (r *snatReader) watchZones(ctx context.Context, events *conntrack.Events) error {
	var watched []uint16
	for {
		zones := r.zones()
		if len(zones) == 0 {
			return errNoRouters
		}
		if err := events.Watch(zones); err != nil {
			return err
		}
		if added := slices.DeleteFunc(slices.Clone(zones), func(z uint16) bool { return slices.Contains(watched, z) }); len(added) > 0 {
			if err := conntrack.EachTranslation(added, r.log.add); err != nil {
				return err
			}
		}
		watched = zones
		r.report(nil)
		if err := r.waitChange(ctx); err != nil {
			return err
		}
	}
}

func (r *snatReader) poll(ctx context.Context) error {
	var known map[conntrack.Translation]bool
	for zones := r.zones(); len(zones) > 0; zones = r.zones() {
		present := map[conntrack.Translation]bool{}
		for _, zone := range zones {
			all, err := r.vswitch.Translations(ctx, zone)
			if err != nil {
				return err
			}
			for _, t := range all {
				if !known[t] && !present[t] {
					r.log.add(t)
				}
				present[t] = true
			}
		}
		known = present
		r.report(nil)
		if !pause.For(ctx, pollInterval) {
			return ctx.Err()
		}
	}
	return errNoRouters
}
