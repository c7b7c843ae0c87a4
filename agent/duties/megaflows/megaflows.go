// Package megaflows works around the stalls of ovsbugs.StaleMegaflows.
package megaflows

import (
	"context"

	"kvnet/agent/duty"
	"kvnet/agent/host/ovs"
	"kvnet/model/ovsbugs"
	"kvnet/southbound/externalids"
	"kvnet/southbound/ovsdb"
)

var task = duty.Task{Name: "megaflows", Goal: "purge outdated megaflows"}

// Duty purges the datapath's cache.
type Duty struct {
	duty.NoCleanup
	control       ovs.Control
	switchVersion func() string
	// modified is the number of modified megaflows at the last purge.
	modified uint64
}

// New returns the duty.
func New(env duty.Env, switchVersion func() string) *Duty {
	return &Duty{control: ovs.Control{RunDir: env.RunDir}, switchVersion: switchVersion}
}

// Info implements duty.Duty.
func (*Duty) Info() duty.Info {
	return duty.Info{Tasks: []duty.Task{task}, Keys: []string{externalids.AgentPurges}}
}

// Apply implements duty.Duty.
func (d *Duty) Apply(ctx context.Context, in duty.Input) duty.Result {
	result := task.Result(nil)
	if !in.IsNode() || in.OVSDB.Err != nil {
		return result
	}
	result.Report = map[string]string{externalids.AgentPurges: ""}
	for bridge := range in.OVSDB.Tables.All(ovs.TableBridge) {
		if ovsbugs.StaleMegaflows(d.switchVersion(), ovsdb.Atom[string](bridge, "datapath_type")) {
			result.Report[externalids.AgentPurges] = "true"
			result.Errors[task] = d.purge(ctx)
			break
		}
	}
	return result
}

// purge empties the cache if a megaflow was modified since the last time. The userspace datapath refills it without losing packets.
func (d *Duty) purge(ctx context.Context) error {
	modified, err := d.control.Counter(ctx, "dpif_flow_put") // that datapath adds flows by another path
	if err != nil || modified == d.modified {
		return err
	}
	if err := d.control.PurgeMegaflows(ctx); err != nil {
		return err
	}
	d.modified = modified
	return nil
}
