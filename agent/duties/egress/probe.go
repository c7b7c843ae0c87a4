package egress

import (
	"context"
	"errors"
	"time"

	"kvnet/agent/host/egressprobe"
	"kvnet/agent/host/filter"
	"kvnet/internal/pause"
	"kvnet/model"
)

const (
	// probeInterval is the pause after a probe that has passed.
	probeInterval = time.Second
	// probeAttempts is how many probes in a row must fail for a fault.
	probeAttempts = 2
)

// Run keeps the fault up to date until ctx ends.
func (d *Duty) Run(ctx context.Context, wake func()) {
	var (
		table    *egressTable
		prober   *egressprobe.Prober
		failures int
	)
	for wait := egressprobe.Timeout; pause.For(ctx, wait); {
		if current := d.table.Load(); current == nil {
			continue
		} else if current != table { // its counters begin at zero
			table = current
			prober = &egressprobe.Prober{Egress: table.Egress, Targets: d.c.Probes}
		}
		started := time.Now()
		fault, err := table.check(ctx, prober)
		if ctx.Err() != nil {
			return
		}
		d.env.Status.Record(taskProbe, err)
		if fault.IsZero() {
			failures = 0
		} else if failures++; failures < probeAttempts {
			wake() // a firewall's reload is repaired before it counts
			wait = egressprobe.Timeout - time.Since(started)
			continue
		}
		d.setFault(fault, wake)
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

func (d *Duty) setFault(fault model.EgressFault, wake func()) {
	old := d.fault.Swap(&fault)
	switch {
	case old != nil && *old == fault:
		return
	case !fault.IsZero():
		d.env.Log.Warn("VMs have no way out through this host", "cause", fault.Cause, "remedy", fault.Remedy)
		d.faulty.Set(1)
	case old != nil:
		d.env.Log.Info("VMs have a way out through this host again")
		d.faulty.Set(0)
	}
	wake()
}
