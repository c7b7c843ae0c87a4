// Package traffic reads the traffic and drop counters of objects from the switches, on demand.
package traffic

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis"
	"kvnet/southbound/openflow"
	"kvnet/southbound/reconcile"
)

const (
	parallelSwitches = 16
	switchTimeout    = 3 * time.Second
	readTimeout      = 8 * time.Second // below Prometheus's default for a scrape
)

// Sources are what the leader knows.
type Sources struct {
	DB     state.Snapshot
	Engine *reconcile.Engine
	// Session returns nil for a switch that is not connected.
	Session func(model.DPID) *openflow.Session
}

// Read returns the counters of objects of api.TrafficKinds, in their order. It reads each switch once.
func Read(ctx context.Context, s Sources, objects []model.Object) []api.Traffic {
	out, plans := make([]api.Traffic, len(objects)), make([]plan, len(objects))
	db, readings := s.DB.CacheFacts(), map[model.DPID]reading{}
	for i, o := range objects {
		plans[i] = plan{db: db, engine: s.Engine, out: &out[i]}
		plans[i].object(o)
		for t := range plans[i].terms {
			if readings[t.sw] == nil {
				readings[t.sw] = reading{}
			}
			readings[t.sw][t.counter] = api.TrafficCounter{}
		}
	}
	now := time.Now()
	unread := s.readSwitches(ctx, readings)
	for _, p := range plans {
		p.out.Time = now
		for t := range p.terms {
			if name, failed := unread[t.sw]; !failed {
				t.add(readings[t.sw][t.counter])
			} else if !slices.Contains(p.out.Unread, name) {
				p.out.Unread = append(p.out.Unread, name)
			}
		}
		slices.Sort(p.out.Unread)
	}
	return out
}

// readSwitches fills the readings, and returns the names of the switches for which that failed.
func (s Sources) readSwitches(ctx context.Context, readings map[model.DPID]reading) map[model.DPID]string {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	switches := slices.Collect(maps.Keys(readings))
	read := make([]bool, len(switches))
	var g errgroup.Group
	g.SetLimit(parallelSwitches)
	for i, sw := range switches {
		if session := s.Session(sw); session != nil && diagnosis.Uncontrolled(s.DB.Switch(sw)) == "" {
			g.Go(func() error {
				ctx, cancel := context.WithTimeout(ctx, switchTimeout)
				defer cancel()
				read[i] = readings[sw].fill(ctx, session) == nil
				return nil
			})
		}
	}
	_ = g.Wait() // failures are in read

	unread := map[model.DPID]string{}
	bridges := sync.OnceValue(func() map[model.DPID]handlers.Bridge { return handlers.Bridges(s.DB.View) })
	for i, sw := range switches {
		if !read[i] {
			unread[sw] = sw.String()
			if b, ok := bridges()[sw]; ok {
				unread[sw] = fmt.Sprintf("%s/%s", b.Node, b.Name)
			}
		}
	}
	return unread
}
