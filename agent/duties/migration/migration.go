// Package migration copies the conntrack entries of a migrating VM to its new node, through the servers.
//
// An entry says who has opened a connection. Without it, the target would take the next packet for the request, and apply
// the rules of the wrong direction. The source sends snapshots while the VM's memory is copied, and a last one after the
// handover. The migration waits for none of them.
package migration

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"kvnet/agent/duty"
	"kvnet/agent/feed"
	"kvnet/agent/host/conntrack"
	"kvnet/agentapi"
	"kvnet/internal/pause"
	"kvnet/internal/unwind"
	"kvnet/southbound/externalids"
)

var task = duty.Task{Name: "migration", Goal: "copy the connections of a migrating VM"}

// Duty does this node's part in all moves.
type Duty struct {
	duty.NoCleanup
	env     duty.Env
	client  *feed.Client
	guard   *conntrack.Guard
	moves   atomic.Pointer[agentapi.Moves]
	changed chan struct{}
}

// New returns the duty. The guard knows each zone's share.
func New(env duty.Env, client *feed.Client, guard *conntrack.Guard) *Duty {
	return &Duty{env: env, client: client, guard: guard, changed: make(chan struct{}, 1)}
}

// Info implements duty.Duty.
func (*Duty) Info() duty.Info {
	return duty.Info{Tasks: []duty.Task{task}, Keys: []string{externalids.AgentCopies}}
}

// Apply hands the moves to Run.
func (d *Duty) Apply(_ context.Context, in duty.Input) duty.Result {
	if d.moves.Swap(in.Stream.Moves) != in.Stream.Moves {
		pause.Wake(d.changed)
	}
	if !in.IsNode() {
		return duty.Result{}
	}
	return duty.Result{Report: map[string]string{externalids.AgentCopies: "true"}}
}

// Run does one job at a time, so that a last snapshot precedes all that could change its entries.
func (d *Duty) Run(ctx context.Context, _ func()) {
	servers := &relay{client: d.client, log: d.env.Log, downloads: semaphore.NewWeighted(downloadBudget)}
	defer unwind.Wait(servers.running.Wait)
	w := worker{relay: servers, guard: d.guard, log: d.env.Log, wake: d.changed, transfers: map[string]*transfer{}}
	for ctx.Err() == nil {
		w.follow(ctx, d.moves.Load())
		d.env.Status.Record(task, w.failure())
		var due <-chan time.Time
		if next, ok := w.nextJob(time.Now()); ok {
			wait := time.Until(next.due)
			if wait <= 0 {
				w.run(next)
				continue
			}
			due = time.After(wait)
		}
		select {
		case <-ctx.Done():
		case <-d.changed:
		case <-due:
		}
	}
}
