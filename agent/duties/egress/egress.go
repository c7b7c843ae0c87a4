// Package egress lets routers leave with the host's address, and tests that path.
package egress

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sys/unix"

	"kvnet/agent/duty"
	"kvnet/agent/host/conntrack"
	"kvnet/agent/host/filter"
	"kvnet/agent/host/firewall"
	"kvnet/agent/host/ruleset"
	"kvnet/agent/host/uplink"
	"kvnet/agentapi"
	"kvnet/model"
	"kvnet/southbound/externalids"
)

var (
	taskEgress = duty.Task{Name: "egress", Goal: "prepare the node egress"}
	taskProbe  = duty.Task{Name: "egress-probe", Goal: "test the node egress"}
)

var errNoHelpers = errors.New("the kernel lacks nf_conntrack_ftp or nf_conntrack_tftp, so active FTP and TFTP fail: " +
	"install these modules, or start the servers with --conntrack-helpers=false")

// Config configures a Duty.
type Config struct {
	Enabled bool
	// OpenFirewall allows accept rules in the host's own chains.
	OpenFirewall bool
	// Probes are outside addresses that respond to pings.
	Probes []netip.Addr
	// Limit is each router's share of the conntrack table.
	Limit conntrack.Limit
}

// Duty owns the bridge and the nftables table of the node egress, and its accept rules.
type Duty struct {
	env      duty.Env
	c        Config
	guard    *conntrack.Guard
	faulty   prometheus.Gauge
	firewall firewallState
	// Apply writes table, and Run writes fault. Each is nil until it is known.
	table atomic.Pointer[egressTable]
	fault atomic.Pointer[model.EgressFault]
}

// egressTable is the result of writing the table. It is immutable.
type egressTable struct {
	filter.Egress
	// fingerprint is nil if the write has failed.
	fingerprint *ruleset.Fingerprint
	err         error
}

// New returns the duty.
func New(env duty.Env, c Config, guard *conntrack.Guard) *Duty {
	return &Duty{env: env, c: c, guard: guard, faulty: env.Metrics.NewGauge(prometheus.GaugeOpts{
		Name: "kvnet_agent_egress_fault", Help: "1 if the host does not forward the node egress to the outside.",
	})}
}

// Info implements duty.Duty.
func (*Duty) Info() duty.Info {
	return duty.Info{Tasks: []duty.Task{taskEgress, taskProbe}, Keys: []string{externalids.AgentEgressFault}, Protects: true}
}

// Apply keeps the last agent's fault in the report until the first probe, so that a restart attracts no router.
func (d *Duty) Apply(_ context.Context, in duty.Input) duty.Result {
	if in.Settings == nil {
		return duty.Result{}
	}
	result := taskEgress.Result(d.maintainEgress(in.Settings))
	switch fault := d.fault.Load(); {
	case !in.Settings.ManagementIP.IsValid(), fault != nil && fault.IsZero():
		result.Report = map[string]string{externalids.AgentEgressFault: ""}
	case fault != nil:
		result.Report = map[string]string{externalids.AgentEgressFault: fault.Cause + "\n" + fault.Remedy}
	}
	return result
}

// maintainEgress keeps the bridge through which routers leave with the host's address. Its table comes first and goes last.
func (d *Duty) maintainEgress(s *agentapi.Settings) error {
	if !d.c.Enabled || !slices.Contains(s.Uplinks, model.NodeEgress) {
		d.table.Store(&egressTable{})
		d.guard.WatchEgress(conntrack.Egress{})
		d.maintainFirewall(false)
		removed, err := uplink.RemoveEgress()
		if removed {
			d.env.Log.Info("node egress removed")
			_, err = filter.RemoveEgress()
		}
		return err
	}
	want := filter.Egress(*cmp.Or(s.Egress, &agentapi.Egress{}))
	table := d.table.Load()
	if table == nil || !reflect.DeepEqual(want, table.Egress) || !table.fingerprint.Matches() {
		table = d.installEgress(want)
		d.table.Store(table)
	}
	if table.fingerprint == nil {
		return table.err
	}
	d.guard.WatchEgress(conntrack.Egress{Address: want.Address, Limit: d.c.Limit, Routers: s.EgressRouters})
	d.maintainFirewall(d.c.OpenFirewall)
	return errors.Join(table.err, uplink.PrepareEgress(want.Address))
}

func (d *Duty) installEgress(want filter.Egress) *egressTable {
	t := &egressTable{Egress: want}
	t.fingerprint, t.err = filter.ApplyEgress(want)
	if want.Helpers && errors.Is(t.err, unix.ENOENT) {
		want.Helpers = false
		t.fingerprint, t.err = filter.ApplyEgress(want)
		t.err = cmp.Or(t.err, errNoHelpers)
	}
	if t.fingerprint != nil {
		d.guard.EgressInstalled()
		d.env.Log.Info("node egress installed", "address", want.Address, "blocked", len(want.Blocked))
	}
	return t
}

// firewallState is what maintainFirewall has done last.
type firewallState struct {
	closed bool
	// opened is the generation of the ruleset in which the rules were last checked.
	opened ruleset.Generation
}

// maintainFirewall keeps or removes the accept rules. A failure is no fault by itself, because the administrator may have opened
// a firewall that is locked against others. The probe reports the effect.
func (d *Duty) maintainFirewall(open bool) {
	var (
		changed bool
		err     error
	)
	if open {
		if generation := ruleset.Current(); !generation.Is(d.firewall.opened) {
			changed, err = firewall.Open()
			d.firewall = firewallState{opened: generation}
		}
	} else if !d.firewall.closed {
		changed, err = firewall.Close()
		d.firewall = firewallState{closed: err == nil}
	}
	if changed {
		d.env.Log.Info("changed the accept rules for the node egress in the host's firewall", "present", open)
	}
	if err != nil {
		d.env.Log.Debug("cannot change the host's firewall", "error", err)
	}
}

// Cleanup implements duty.Duty.
func (*Duty) Cleanup(_ context.Context, removed func(string)) error {
	for _, item := range []struct {
		what   string
		remove func() (bool, error)
	}{
		{"bridge " + model.NodeEgress, uplink.RemoveEgress},
		{"the accept rules in the host's firewall", firewall.Close},
		{"the nftables table inet " + filter.EgressName, filter.RemoveEgress},
	} {
		if existed, err := item.remove(); existed {
			removed(item.what)
		} else if err := ruleset.IgnoreUnsupported(err); err != nil {
			return err
		}
	}
	return nil
}
