package packets

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/cluster"
	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/server"
)

// serversOf starts three servers in the management network of a lab of bare hosts.
func serversOf(t *testing.T, ctx context.Context, b *lab.Bare) (members []*cluster.Member) {
	t.Helper()
	binary, err := server.Binary()
	if err != nil {
		t.Fatal(err)
	}
	members, err = cluster.OnBareHosts(ctx, b, server.Config{Binary: binary}, 3)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, m := range members {
			if t.Failed() {
				t.Logf("end of the log of %s:\n%s", m.Name, m.LogTail())
			}
		}
	})
	return members
}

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
	harness.NeedRoot(t)
	ctx := harness.Context(t, 5*time.Minute)
	b, err := lab.NewBare(ctx, lab.BareConfig{Gateways: 2, Workers: 8})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	})
	members := serversOf(t, ctx, b)
	leader := leaderOf(t, ctx, members)
	if err := leader.Write(ctx, "POST", server.NodePath, b.NodeBody()); err != nil {
		t.Fatal(err)
	}
	nodes := slices.Concat(b.Gateways, b.Workers)
	harness.Eventually(t, ovs.Patience(soon), "the first bridge", func() error {
		if !slices.Contains(bridgesOf(t, ctx, b.Node(nodes[0])), lab.BrInt) {
			return errors.New("there is none")
		}
		return nil
	})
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
	for _, name := range nodes {
		harness.Eventually(t, ovs.Patience(soon), name+" COMPLETE", func() error {
			n, err := next.ReadNode(ctx, name)
			if err == nil && n.State != "COMPLETE" {
				err = fmt.Errorf("it is %s: %s", n.State, n.Reason)
			}
			return err
		})
		node := b.Node(name)
		wantNoTunnels(ctx, t, node)
		for _, bridge := range []string{lab.BrInt, lab.BrTun} {
			if c, err := node.Get(ctx, "bridge", bridge, "controller"); err != nil || strings.Count(c, ",") != 2 {
				t.Errorf("%s: %s has the controllers %s (%v), want one for each of three servers", name, bridge, c, err)
			}
		}
	}
}
