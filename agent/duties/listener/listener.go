// Package listener opens the host's OVSDB to the servers, over TLS. It touches no bridge.
package listener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"kvnet/agent/duty"
	"kvnet/agent/feed"
	"kvnet/agent/host/ovs"
	"kvnet/agent/host/preflight"
	"kvnet/agent/statedir"
	"kvnet/agentapi"
	"kvnet/internal/pause"
	"kvnet/southbound/externalids"
	"kvnet/southbound/ovsdb"
)

// Task fails for as long as the servers cannot use OVSDB.
var Task = duty.Task{Name: "ovsdb", Goal: "configure Open vSwitch", Readiness: duty.MustPass}

// Duty owns the agent's rows in the tables Manager and SSL.
type Duty struct {
	env            duty.Env
	client         *feed.Client
	tlsDir         func() (statedir.Dir, error)
	managerChanged time.Time
}

// New returns the duty. tlsDir returns the directory with the credentials, or why none has them.
func New(env duty.Env, client *feed.Client, tlsDir func() (statedir.Dir, error)) *Duty {
	return &Duty{env: env, client: client, tlsDir: tlsDir}
}

// Info implements duty.Duty.
func (*Duty) Info() duty.Info { return duty.Info{Tasks: []duty.Task{Task}} }

// ManagerChanged returns when Apply last changed the manager, to a duty of the same loop.
func (d *Duty) ManagerChanged() time.Time { return d.managerChanged }

// Apply points Open vSwitch at the certificate, opens the port, and closes the plaintext one when it is no longer needed.
func (d *Duty) Apply(_ context.Context, in duty.Input) duty.Result {
	if !in.Enrolled() {
		return duty.Result{}
	}
	if !in.IsNode() {
		return Task.Result(nil)
	}
	dir, dirErr := d.tlsDir()
	if err := cmp.Or(in.OVSDB.Err, dirErr); err != nil {
		return Task.Result(err)
	}
	s := in.Settings
	tables := in.OVSDB.Tables
	ssl, err := sslOperations(tables, dir)
	result := Task.Result(err)
	if err != nil {
		// With another's CA, the port would admit that CA's clients.
		result.Operations = managerOperations(tables, "")
		return result
	}
	managers := managerOperations(tables, listenTarget(s.OVSDBPort, s.ManagementIP))
	if len(managers) > 0 {
		d.managerChanged = time.Now()
	}
	plaintext, closed := plaintextOperations(tables, s)
	result.Operations = slices.Concat(ssl, managers, plaintext)
	if len(closed) > 0 {
		result.Committed = func() { d.env.Log.Info("plaintext OVSDB port closed", "managers", closed) }
	}
	return result
}

// Run tells all servers why OVSDB is closed, for as long as it is.
func (d *Duty) Run(ctx context.Context, _ func()) {
	for delay := time.Second; pause.For(ctx, delay); {
		delay = time.Second
		failure := d.failure()
		if failure == nil {
			continue
		}
		delay = agentapi.FailureInterval
		if err := d.client.SendToAll(ctx, feed.Request{Method: http.MethodPut, Path: agentapi.FailurePath, Body: []byte(failure.Error())}); err != nil {
			d.env.Log.Debug("can't report a failure", "error", err)
		}
	}
}

func (d *Duty) failure() error {
	if err := d.env.Status.Failure(Task); err != nil {
		return err
	}
	if lasting, err := d.env.Status.Finding(preflight.CheckOVSDBPort); lasting {
		return err
	}
	return nil
}

// Cleanup precedes that of the bridges, or a server that still runs would restore them. The report goes with the listener,
// apart from the key that protects the host's own bridges.
func (d *Duty) Cleanup(ctx context.Context, removed func(string)) error {
	db := d.env.Database.Snapshot()
	if errors.Is(db.Err, ovs.ErrNotRunning) {
		return nil
	}
	if db.Err != nil {
		return fmt.Errorf("clean up Open vSwitch: %w", db.Err)
	}
	ops := slices.Concat(managerOperations(db.Tables, ""), duty.ReportOperations(db.Root, duty.ClearReport(db.Root, externalids.AgentAddressed)))
	for row := range db.Tables.All(ovs.TableSSL) {
		if row.HasExternalID(externalids.Agent) {
			ops = append(ops, ovs.MutateRoot("ssl", "delete", ovsdb.Of(row.ID)))
		}
	}
	if len(ops) == 0 {
		return nil
	}
	if err := d.env.Database.Transact(ctx, ops...); err != nil {
		return fmt.Errorf("remove the agent's settings from OVSDB: %w", err)
	}
	removed("the OVSDB listener, TLS settings and host report")
	return nil
}
