package harness

import (
	"context"
	"errors"
	"testing"
	"time"

	"kvnet/integration/lab"
	"kvnet/integration/ovs"
)

// UseStaticTunnelRoutes restarts a node's switch so that it does not reload the host's routes whenever a link comes or goes.
// The userspace datapath drops tunnel packets meanwhile.
func UseStaticTunnelRoutes(ctx context.Context, t testing.TB, n *lab.Node) {
	t.Helper()
	if ovs.InKernel() {
		return
	}
	n.StaticRoutes = true
	check(t, errors.Join(n.KillSwitch(), n.StartSwitch(ctx)))
	Eventually(t, time.Minute, "a route for the tunnels of "+n.Name, func() error {
		_, err := n.Appctl(ctx, "ovs/route/add", "10.0.0.0/24", "br-phy")
		return err
	})
}
