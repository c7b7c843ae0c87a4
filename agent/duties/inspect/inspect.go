// Package inspect runs the preflight checks, and reports what only the host knows. It changes nothing.
package inspect

import (
	"context"
	"time"

	"github.com/vishvananda/netlink"

	"kvnet/agent/duty"
	"kvnet/agent/host/firewall"
	"kvnet/agent/host/ovs"
	"kvnet/agent/host/preflight"
)

// kernelInterval is how often the agent looks for kernel modules.
const kernelInterval = time.Minute

// managerStatusDelay covers the 5 s that ovsdb-server may take to write the status of a new manager.
const managerStatusDelay = 8 * time.Second

var (
	taskPreflight = duty.Task{Name: "preflight", Goal: "pass the preflight checks"}
	taskReport    = duty.Task{Name: "report", Goal: "inspect the host"}
)

// Duty inspects the host.
type Duty struct {
	duty.NoCleanup
	env            duty.Env
	host           preflight.Host
	managerChanged func() time.Time

	firewalls      firewall.InputCache
	kernelRead     time.Time
	kernelDatapath bool
	kernelProbed   time.Time
	switchVersion  string
	tunnelSource   sourceCheck
}

// New takes the fields of host that flags set. managerChanged returns when the agent last changed its OVSDB listener.
func New(env duty.Env, host preflight.Host, managerChanged func() time.Time) *Duty {
	host.ForReport = true
	return &Duty{env: env, host: host, managerChanged: managerChanged}
}

// Info implements duty.Duty.
func (*Duty) Info() duty.Info {
	return duty.Info{Tasks: []duty.Task{taskPreflight, taskReport}, Keys: keys}
}

// SwitchVersion returns the version of ovs-vswitchd, or "", to a later duty of the same loop.
func (d *Duty) SwitchVersion() string { return d.switchVersion }

// Apply does not dial the servers, because the feed reports on them.
func (d *Duty) Apply(ctx context.Context, in duty.Input) duty.Result {
	if time.Since(d.kernelRead) > kernelInterval {
		d.host.Kernel = preflight.ReadKernel(d.host.Root)
		d.kernelRead = time.Now()
	}
	h := d.host
	h.Firewalls = d.firewalls.Get()
	if s := in.Settings; s != nil && s.ManagementIP.IsValid() {
		h.Kernel.SetDatapath(d.probeDatapath())
		h.Settings = *s
		h.Switch = d.readSwitch(ctx)
	}
	failures := preflight.Run(ctx, h).Failures()
	if ctx.Err() == nil {
		d.env.Status.RecordFindings(taskPreflight, failures)
	}
	if !in.IsNode() || in.OVSDB.Err != nil {
		return duty.Result{}
	}
	return d.report(h)
}

func (d *Duty) probeDatapath() bool {
	if !d.kernelDatapath && time.Since(d.kernelProbed) > kernelInterval {
		_, err := netlink.GenlFamilyGet("ovs_datapath") // runs modprobe
		d.kernelDatapath = err == nil
		d.kernelProbed = time.Now()
	}
	return d.kernelDatapath
}

func (d *Duty) readSwitch(ctx context.Context) *preflight.Switch {
	db := d.env.Database.Snapshot() // the checks also read one that the agent may not use
	s := preflight.ReadSwitch(ctx, db, ovs.Control{RunDir: d.env.RunDir})
	d.switchVersion = s.Version
	// A port that was taken before the manager existed is somebody else's.
	_, taken := d.env.Status.Finding(preflight.CheckOVSDBPort)
	s.ManagerIsNew = taken == nil && min(time.Since(db.Connected), time.Since(d.managerChanged())) < managerStatusDelay
	return s
}
