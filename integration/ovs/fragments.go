package ovs

import (
	"context"
	"strings"

	"kvnet/model/ovsbugs"
)

// LeaksFragments reports whether the switch has a version and a datapath that give fragments to other tenants.
func (i *Instance) LeaksFragments(ctx context.Context) (bool, error) {
	out, err := i.Appctl(ctx, "version")
	return !InKernel() && ovsbugs.LeakedFragments(strings.TrimPrefix(out, "ovs-vswitchd (Open vSwitch) "), "netdev"), err
}
