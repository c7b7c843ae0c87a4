package duty

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"kvnet/agent/host/ovs"
	"kvnet/agent/host/preflight"
	"kvnet/internal/pause"
	"kvnet/southbound/externalids"
	"kvnet/southbound/ovsdb"
)

// Interval is how often a loop runs when nothing is known to have changed.
const Interval = 3 * time.Second

// Loop applies its duties in order, and then writes their part of the host report. One failure stops no other duty.
type Loop struct {
	LoopConfig
	Duties []Duty
	woken  chan struct{}
}

// LoopConfig says how a loop differs from the others.
type LoopConfig struct {
	// Main is for one loop. It reports the problems of all, and deletes the keys that no duty declares. It may be slow, so
	// changes of OVSDB wake only the others.
	Main bool
	// Throttled keeps frequent changes from taking more than about a fifth of the time.
	Throttled bool
	// Transaction is the task that fails if the loop cannot write to OVSDB. It may be zero.
	Transaction Task
}

// NewLoop returns a row of a Table.
func NewLoop(c LoopConfig, duties ...Duty) *Loop {
	return &Loop{LoopConfig: c, Duties: duties, woken: make(chan struct{}, 1)}
}

func (l *Loop) wake() { pause.Wake(l.woken) }

func (l *Loop) run(ctx context.Context, env Env, input func() Input, declared []string) {
	if l.Main {
		<-env.Database.Tried() // or each start would report a failure
	}
	for ctx.Err() == nil {
		started := time.Now()
		l.round(ctx, env, input(), declared)
		if l.Throttled {
			pause.For(ctx, min(4*time.Since(started), time.Second))
		}
		select {
		case <-ctx.Done():
		case <-l.woken:
		case <-time.After(Interval):
		}
	}
}

// round applies each duty once.
func (l *Loop) round(ctx context.Context, env Env, in Input, declared []string) {
	var results []Result
	var transactionErr error // is recorded after the commit
	var ran bool
	for _, d := range l.Duties {
		// The previous duty may have taken long. But if it had no database, those that rely on its work get none either.
		if in.OVSDB.Err == nil {
			in.OVSDB = preflight.Usable(env.Database.Snapshot())
		}
		result := d.Apply(ctx, in)
		if ctx.Err() != nil {
			return
		}
		for task, err := range result.Errors {
			if task == l.Transaction {
				transactionErr = err
				ran = true
			} else {
				env.Status.Record(task, err)
			}
		}
		env.Status.setProblems(d, result.Problems)
		results = append(results, result)
	}
	if in.OVSDB.Err == nil {
		if l.Main && in.IsNode() {
			report := ClearReport(in.OVSDB.Root, declared...)
			report[externalids.AgentProblems] = strings.Join(env.Status.problems(), "\n")
			results = append(results, Result{Report: report})
		}
		transactionErr = errors.Join(transactionErr, commit(ctx, env.Database, in.OVSDB.Root, results))
	}
	switch {
	case ctx.Err() != nil:
	case ran:
		env.Status.Record(l.Transaction, transactionErr)
	case transactionErr != nil:
		env.Log.Debug("can't write the host report; retrying", "error", transactionErr)
	}
}

// commit writes the results of one round. No earlier value is repeated, because the leader deletes outdated ones.
func commit(ctx context.Context, db *ovs.Database, root *ovsdb.Record, results []Result) error {
	var ops []ovsdb.Operation
	for _, r := range results {
		ops = slices.Concat(ops, ReportOperations(root, r.Report), r.Operations)
	}
	if err := db.Transact(ctx, ops...); err != nil {
		return err
	}
	for _, r := range results {
		if r.Committed != nil {
			r.Committed()
		}
	}
	return nil
}
