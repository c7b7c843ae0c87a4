package agent

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"kvnet/cmd/internal/agentapi"
	"kvnet/cmd/internal/host/conntrack"
	"kvnet/cmd/internal/host/egressprobe"
	"kvnet/cmd/internal/host/firewall"
	"kvnet/cmd/internal/host/uplink"
	"kvnet/internal/agent/filter"
	"kvnet/internal/agent/ruleset"
	"kvnet/internal/pause"
	"kvnet/model"
)

const (
	// probeInterval is the pause after a probe that has passed.
	probeInterval = time.Second
	// probeAttempts is how many probes in a row must fail for a fault.
	probeAttempts = 2
)

var errNoHelpers = errors.New("the kernel lacks nf_conntrack_ftp or nf_conntrack_tftp, so active FTP and TFTP fail: " +
	"install these modules, or start the servers with --conntrack-helpers=false")

// egressTable is the result of writing the table. It is immutable.
type egressTable struct {
	filter.Egress
	// fingerprint is nil if the write has failed.
	fingerprint *ruleset.Fingerprint
	err         error
}

// maintainEgress keeps the bridge through which routers leave with the host's address. Its table comes first and goes last.
func (a *agent) maintainEgress(s *agentapi.Settings) error {
	if !a.c.NodeEgress || !slices.Contains(s.Uplinks, model.NodeEgress) {
		a.egress.Store(&egressTable{})
		a.guard.WatchEgress(conntrack.Egress{})
		a.maintainFirewall(false)
		removed, err := uplink.RemoveEgress()
		if removed {
			a.log.Info("node egress removed")
			_, err = filter.RemoveEgress()
		}
		return err
	}
	want := *cmp.Or(s.Egress, &filter.Egress{})
	table := a.egress.Load()
	if table == nil || !reflect.DeepEqual(want, table.Egress) || !table.fingerprint.Matches() {
		table = a.installEgress(want)
		a.egress.Store(table)
	}
	if table.fingerprint == nil {
		return table.err
	}
	a.guard.WatchEgress(conntrack.Egress{Address: want.Address, Limit: a.c.ZoneLimit, Routers: s.EgressRouters})
	a.maintainFirewall(a.c.OpenFirewall)
	return errors.Join(table.err, uplink.PrepareEgress(want.Address))
}

func (a *agent) installEgress(want filter.Egress) *egressTable {
	t := &egressTable{Egress: want}
	t.fingerprint, t.err = filter.ApplyEgress(want)
	if want.Helpers && errors.Is(t.err, unix.ENOENT) {
		want.Helpers = false
		t.fingerprint, t.err = filter.ApplyEgress(want)
		t.err = cmp.Or(t.err, errNoHelpers)
	}
	if t.fingerprint != nil {
		a.guard.EgressInstalled()
		a.log.Info("node egress installed", "address", want.Address, "blocked", len(want.Blocked))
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
func (a *agent) maintainFirewall(open bool) {
	var (
		changed bool
		err     error
	)
	if open {
		if generation := ruleset.Current(); !generation.Is(a.firewall.opened) {
			changed, err = firewall.Open()
			a.firewall = firewallState{opened: generation}
		}
	} else if !a.firewall.closed {
		changed, err = firewall.Close()
		a.firewall = firewallState{closed: err == nil}
	}
	if changed {
		a.log.Info("changed the accept rules for the node egress in the host's firewall", "present", open)
	}
	if err != nil {
		a.log.Debug("cannot change the host's firewall", "error", err)
	}
}

// probeEgress keeps egressFault up to date until ctx ends.
func (a *agent) probeEgress(ctx context.Context) {
	var (
		table    *egressTable
		prober   *egressprobe.Prober
		failures int
	)
	for wait := egressprobe.Timeout; pause.For(ctx, wait); {
		if current := a.egress.Load(); current == nil {
			continue
		} else if current != table { // its counters begin at zero
			table = current
			prober = &egressprobe.Prober{Egress: table.Egress, Targets: a.c.EgressProbes}
		}
		started := time.Now()
		fault, err := table.check(ctx, prober)
		if ctx.Err() != nil {
			return
		}
		a.status.record(taskEgressProbe, err)
		if fault.IsZero() {
			failures = 0
		} else if failures++; failures < probeAttempts {
			pause.Wake(a.uplinksChanged) // a firewall's reload is repaired before it counts
			wait = egressprobe.Timeout - time.Since(started)
			continue
		}
		a.setEgressFault(fault)
		wait = probeInterval
	}
}

// check sends no probe without the table, which keeps it from leaving the host.
func (t *egressTable) check(ctx context.Context, prober *egressprobe.Prober) (model.EgressFault, error) {
	switch {
	case !t.Address.IsValid():
		return model.EgressFault{}, nil
	case t.fingerprint == nil:
		return model.EgressFault{Cause: "the agent can't " + t.err.Error(), Remedy: "load the kernel modules nft_masq, nft_chain_nat and nft_ct"}, nil
	case !t.fingerprint.Matches():
		return model.EgressFault{Cause: "another program keeps changing the nftables table " + filter.EgressName, Remedy: "find it with: nft monitor"}, nil
	}
	fault, err := prober.Check(ctx)
	if errors.Is(err, egressprobe.ErrDetached) { // the leader knows
		return fault, nil
	}
	return fault, err
}

func (a *agent) setEgressFault(fault model.EgressFault) {
	old := a.egressFault.Swap(&fault)
	switch {
	case old != nil && *old == fault:
		return
	case !fault.IsZero():
		a.log.Warn("VMs have no way out through this host", "cause", fault.Cause, "remedy", fault.Remedy)
		a.metrics.egressFault.Set(1)
	case old != nil:
		a.log.Info("VMs have a way out through this host again")
		a.metrics.egressFault.Set(0)
	}
	pause.Wake(a.uplinksChanged)
}
