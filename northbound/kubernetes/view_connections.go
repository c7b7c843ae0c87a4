package kubernetes

import (
	"context"
	"slices"
	"sync"
	"time"

	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/connlog"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// connectionInterval is how often the connections in a Port may change. Traffic must not be able to load the API server.
const connectionInterval = time.Minute

// connectionViews samples the recent connections of each port, for its Port.
type connectionViews struct {
	recent  *connlog.Recent
	tracker *tracker
	// began is when the session started. A server that has just started gets the connections within connectionInterval.
	began time.Time

	mu      sync.Mutex
	samples map[connlog.PortID]connectionSample
	// complete says that a port without a sample has no connections.
	complete bool
}

type connectionSample struct {
	connections []connlog.Connection
	taken       time.Time
}

func newConnectionViews(recent *connlog.Recent, t *tracker) *connectionViews {
	v := &connectionViews{recent: recent, tracker: t, began: time.Now(), samples: map[connlog.PortID]connectionSample{}}
	for id, connections := range recent.All() { // an earlier session may have taken their changes
		v.samples[id] = connectionSample{connections, v.began}
	}
	return v
}

// connectionsRef names the sample of a port for state.View.ReadInput, or connectionViews.complete for "".
func connectionsRef(mac string) model.Ref { return model.Ref{Kind: "connections", Key: mac} }

// run samples until ctx is done.
func (v *connectionViews) run(ctx context.Context) {
	for pause.For(ctx, pause.Aligned(reportInterval)) {
		v.sample(time.Now())
	}
}

// sample queues the Ports whose connections have changed, and may be written again.
func (v *connectionViews) sample(now time.Time) {
	changed := v.update(now)
	for _, mac := range changed {
		v.tracker.Touch(connectionsRef(mac))
	}
	if len(changed) > 0 {
		v.tracker.Advance()
	}
}

func (v *connectionViews) update(now time.Time) (changed []string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, id := range v.recent.TakeChanged() {
		if _, ok := v.samples[id]; !ok {
			v.samples[id] = connectionSample{}
		}
	}
	for id, last := range v.samples {
		if now.Sub(last.taken) < connectionInterval {
			continue
		}
		switch latest := v.recent.Of(id); {
		case !slices.Equal(last.connections, latest):
			v.samples[id] = connectionSample{latest, now}
			changed = append(changed, id.MAC)
		case len(latest) == 0:
			delete(v.samples, id)
		}
	}
	if !v.complete && now.Sub(v.began) > connectionInterval {
		v.complete = true
		changed = append(changed, "")
	}
	return changed
}

// shown returns the connections for the Port of a VM's port.
func (v *connectionViews) shown(in source.Input, vm *source.Object, p *model.Port) []team.Connection {
	in.DB.ReadInput(connectionsRef(p.Key()))
	v.mu.Lock()
	defer v.mu.Unlock()
	if sample, ok := v.samples[connlog.PortID{MAC: p.Key(), Created: p.Created}]; ok || v.complete {
		// A port that has migrated to another VM may have connections from its time in another namespace.
		own := slices.DeleteFunc(slices.Clone(sample.connections), func(c connlog.Connection) bool { return c.Time.Before(vm.CreationTimestamp.Time) })
		return team.ShownConnections(p, own)
	}
	present := in.ShownPort(vm, source.PortViewName(vm.Name, p.Origin.Part)).Connections
	if len(present) > 0 {
		in.DB.ReadInput(connectionsRef(""))
	}
	return present
}
