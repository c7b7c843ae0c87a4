// Package egresscleanup deletes the conntrack entries that former routers of the node egress have left on the host.
// The host knows a router only by its address, so the next router with that address would get their packets.
package egresscleanup

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"strconv"
	"sync/atomic"
	"time"

	"kvnet/agent/duty"
	"kvnet/agent/host/conntrack"
	"kvnet/agent/host/filter"
	"kvnet/agentapi"
	"kvnet/internal/pause"
	"kvnet/southbound/externalids"
)

// settingsLag bounds how much later a server lists a new router than its rules pass packets.
const settingsLag = 5 * time.Second

var task = duty.Task{Name: "egress-cleanup", Goal: "delete the connections of former routers"}

// Duty deletes the entries of released addresses, and confirms that to the leader, which holds them down until then.
// It also sweeps the entries that no hold-down names, as after a restore or an upgrade.
type Duty struct {
	duty.NoCleanup
	env   duty.Env
	table table
	woken chan struct{}
	// Apply writes input, and Run writes cleaned. Each is nil until it is known.
	input   atomic.Pointer[duty.Input]
	cleaned atomic.Pointer[int64]

	// These belong to the goroutine of Run. unlisted had entries at the last sweep, and no router.
	done     map[agentapi.EgressRelease]bool
	unlisted map[netip.Addr]bool
	sweptAt  time.Time
}

// table is the host's conntrack table.
type table struct {
	routers func(bridge netip.Prefix) (map[netip.Addr]bool, error)
	delete  func(routers map[netip.Addr]bool) error
}

// New returns the duty.
func New(env duty.Env) *Duty {
	return &Duty{env: env, table: table{conntrack.EgressRouters, conntrack.DeleteEgressRouters}, woken: make(chan struct{}, 1)}
}

// Info implements duty.Duty.
func (*Duty) Info() duty.Info {
	return duty.Info{Tasks: []duty.Task{task}, Keys: []string{externalids.AgentEgressCleaned}}
}

// Apply keeps the last agent's report until a server has responded, so that the leader goes on waiting.
func (d *Duty) Apply(_ context.Context, in duty.Input) duty.Result {
	if in.SettingsAsOf.IsZero() || in.Settings.Provisional {
		return duty.Result{}
	}
	if !in.IsNode() || in.Settings.EgressCleanup == nil {
		return duty.Result{Report: map[string]string{externalids.AgentEgressCleaned: ""}}
	}
	d.input.Store(&duty.Input{Settings: in.Settings, SettingsAsOf: in.SettingsAsOf})
	pause.Wake(d.woken)
	cleaned := d.cleaned.Load()
	if cleaned == nil {
		return duty.Result{}
	}
	return duty.Result{Report: map[string]string{externalids.AgentEgressCleaned: strconv.FormatInt(*cleaned, 10)}}
}

// Run reads the table beside the loop, because that can take seconds.
func (d *Duty) Run(ctx context.Context, wake func()) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.woken:
		}
		in := d.input.Load()
		err := d.release(in.Settings.EgressCleanup.Released, wake)
		d.env.Status.Record(task, errors.Join(err, d.sweep(in.Settings, in.SettingsAsOf)))
	}
}

// release deletes the entries of each release once, because the address passes on as soon as that is reported.
func (d *Duty) release(released []agentapi.EgressRelease, wake func()) error {
	var revision int64
	addresses := map[netip.Addr]bool{}
	done := map[agentapi.EgressRelease]bool{}
	for _, r := range released {
		if !d.done[r] {
			addresses[r.Address] = true
		}
		done[r] = true
		revision = max(revision, r.Revision)
	}
	if err := d.table.delete(addresses); err != nil {
		return err
	}
	d.done = done
	if former := d.cleaned.Swap(&revision); former == nil || *former != revision {
		wake()
	}
	return nil
}

// sweep deletes the entries of addresses that no router has on this host. Outdated settings would lack a new router,
// so only those count that were requested after the last sweep had found the entries.
func (d *Duty) sweep(s *agentapi.Settings, asOf time.Time) error {
	if s.Egress == nil || !s.EgressCleanup.OnlyRouters || asOf.Before(d.sweptAt.Add(settingsLag)) {
		return nil
	}
	listed := map[netip.Addr]bool{filter.Egress(*s.Egress).ProbeSource(): true}
	for _, r := range s.EgressRouters {
		listed[r.Address] = true
	}
	isListed := func(address netip.Addr, _ bool) bool { return listed[address] }
	maps.DeleteFunc(d.unlisted, isListed)
	if err := d.table.delete(d.unlisted); err != nil {
		return err
	}
	present, err := d.table.routers(s.Egress.Address)
	maps.DeleteFunc(present, isListed)
	d.unlisted = present
	d.sweptAt = time.Now()
	return err
}
