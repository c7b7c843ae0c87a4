package zonelimits

import (
	"context"
	"errors"
	"fmt"
	"os"

	"kvnet/agent/host/ovs"
)

// Cleanup precedes that of the bridges, because a datapath disappears with its last one.
func (d *Duty) Cleanup(ctx context.Context, removed func(string)) error {
	switch err := d.env.Database.Snapshot().Err; {
	case err == nil:
		return d.removeLimits(ctx, removed)
	case !errors.Is(err, ovs.ErrNotRunning):
		return fmt.Errorf("clean up Open vSwitch: %w", err)
	case d.wasNode():
		return fmt.Errorf("clean up Open vSwitch: %w; start it, and clean up again", err)
	}
	return nil
}

// wasNode looks for the file that only the agent of a node writes.
func (d *Duty) wasNode() bool {
	_, err := os.Stat(d.env.State.Path(zonesFile))
	return err == nil
}

func (d *Duty) removeLimits(ctx context.Context, removed func(string)) error {
	zones, err := d.readZones()
	if err != nil || len(zones) == 0 {
		return err
	}
	vswitchd := d.guard.Switch
	datapaths, err := vswitchd.Datapaths(ctx)
	if err != nil {
		return err
	}
	for _, datapath := range datapaths {
		if err := vswitchd.DeleteLimits(ctx, datapath, zones); err != nil {
			return err
		}
		removed("the conntrack limits in " + datapath)
	}
	return nil
}
