package packets

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/cluster"
	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/server"
)

// leaderOf waits until one of the members leads.
func leaderOf(t *testing.T, ctx context.Context, members []*cluster.Member) (leader *cluster.Member) {
	t.Helper()
	harness.Eventually(t, ovs.Patience(soon), "a leader", func() (err error) {
		leader, err = new(cluster.Cluster).LeaderAmong(ctx, members)
		return err
	})
	return leader
}

// The leader is killed while ten nodes are set up. Another server goes on with them, and
// nothing is made twice.
func TestTheNextLeaderGoesOnWithTheBootstrapOfTenNodes(t *testing.T) {
	harness.Long(t)
	// Not parallel: the outcome depends on liveness timeouts.
	ctx := harness.Context(t, 5*time.Minute)
	b := harness.StartBare(t, ctx, lab.BareConfig{Gateways: 2, Workers: 8}, harness.Options{Members: 3})
	var members []*cluster.Member
	for _, s := range b.Servers {
		members = append(members, &cluster.Member{Server: s})
	}
	leader := leaderOf(t, ctx, members)
	if err := leader.Write(ctx, "POST", server.NodePath, b.NodeBody()); err != nil {
		t.Fatal(err)
	}
	nodes := b.Nodes()
	b.WaitBridge(ctx, nodes[0], lab.BrInt, true)
	if err := leader.Kill(); err != nil {
		t.Fatal(err)
	}
	ready := 0
	for _, name := range nodes {
		if slices.Contains(bridgesOf(t, ctx, b.Node(name)), lab.BrTun) {
			ready++
		}
	}
	t.Logf("%s was killed, %d of %d nodes had their bridges afterwards", leader.Name, ready, len(nodes))
	members = slices.DeleteFunc(members, func(m *cluster.Member) bool { return m == leader })
	next := leaderOf(t, ctx, members)
	if err := testbed.WaitComplete(ctx, next.Server, nodes...); err != nil {
		t.Fatal(err)
	}
	for _, name := range nodes {
		node := b.Node(name)
		wantNoTunnels(ctx, t, node)
		for _, bridge := range []string{lab.BrInt, lab.BrTun} {
			if c, err := node.Get(ctx, "bridge", bridge, "controller"); err != nil || strings.Count(c, ",") != 2 {
				t.Errorf("%s: %s has the controllers %s (%v), want one for each of three servers", name, bridge, c, err)
			}
		}
	}
}
