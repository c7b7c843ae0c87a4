package packets

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
)

// wantColumn checks a column of a row as ovs-vsctl prints it.
func wantColumn(t *testing.T, ctx context.Context, n *lab.Node, table, record, column, want string) {
	t.Helper()
	got, err := n.Get(ctx, table, record, column)
	if err != nil || strings.Trim(got, `"`) != want {
		t.Errorf("%s: %s of %s %s is %s (%v), want %s", n.Name, column, table, record, got, err, want)
	}
}

// wantControlled checks that kvnet controls a bridge, which has the datapath id that ONOS
// gives it.
func wantControlled(t *testing.T, ctx context.Context, n *lab.Node, bridge string) {
	t.Helper()
	wantColumn(t, ctx, n, "bridge", bridge, "datapath_id", strings.TrimPrefix(lab.BridgeDPID(n.Name, bridge).String(), "of:"))
	wantColumn(t, ctx, n, "bridge", bridge, "fail_mode", "secure")
	wantColumn(t, ctx, n, "bridge", bridge, "protocols", "[OpenFlow13]")
	wantColumn(t, ctx, n, "bridge", bridge, "other_config:disable-in-band", "true")
	wantColumn(t, ctx, n, "controller", bridge, "target", "tcp:"+lab.ServerIP+":6653")
	wantColumn(t, ctx, n, "controller", bridge, "connection_mode", "out-of-band")
}

func wantPatch(t *testing.T, ctx context.Context, n *lab.Node, port, peer string) {
	t.Helper()
	for _, end := range [][2]string{{port, peer}, {peer, port}} {
		wantColumn(t, ctx, n, "interface", end[0], "type", "patch")
		wantColumn(t, ctx, n, "interface", end[0], "options:peer", end[1])
		wantColumn(t, ctx, n, "interface", end[0], "error", "[]")
	}
}

// wantNoTunnels checks that a node without tunnel networks leaves the UDP ports to others.
func wantNoTunnels(ctx context.Context, t *testing.T, n *lab.Node) {
	t.Helper()
	if ports, err := n.Shell(ctx, "ovs-vsctl list-ports br-tun"); err != nil || strings.TrimSpace(ports) != "tun-to-int" {
		t.Errorf("%s: br-tun has the ports %q (%v)", n.Name, ports, err)
	}
}

func TestBOOT1AWorkerGetsItsBridges(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	ctx := harness.Context(t, 5*time.Minute)
	b := harness.StartBare(t, ctx, lab.BareConfig{Workers: 1}, harness.Options{})
	b.WriteNodes(ctx)
	w := b.Node("w1")
	wantControlled(t, ctx, w, lab.BrInt)
	wantControlled(t, ctx, w, lab.BrTun)
	wantNoTunnels(ctx, t, w)
	wantColumn(t, ctx, w, "bridge", lab.BrFlt, "controller", "[]")
	wantColumn(t, ctx, w, "bridge", lab.BrFlt, "fail_mode", "[]")
	wantColumn(t, ctx, w, "interface", lab.IntfFlat, "link_state", "up")
	wantPatch(t, ctx, w, "int-to-flt", "flt-to-int")
}

func TestBOOT2AGatewayGetsItsBridgesAndNeedsItsInterfaces(t *testing.T) {
	t.Parallel()
	ctx := harness.Context(t, 5*time.Minute)
	b := harness.StartBare(t, ctx, lab.BareConfig{Gateways: 1}, harness.Options{})
	b.WriteNodes(ctx)
	gw := b.Node("gw1")
	for _, bridge := range []string{lab.BrInt, lab.BrTun, lab.BrFlt, lab.BrExternal} {
		wantControlled(t, ctx, gw, bridge)
	}
	wantNoTunnels(ctx, t, gw)
	wantPatch(t, ctx, gw, "int-to-tun", "tun-to-int")
	wantPatch(t, ctx, gw, "int-to-external", "external-to-int")

	for _, intf := range []string{lab.IntfExternal, lab.IntfFlat} {
		if err := b.SetLink(ctx, "gw1", intf, false); err != nil {
			t.Fatal(err)
		}
		network := map[string]string{lab.IntfExternal: "external", lab.IntfFlat: "flt"}[intf]
		b.WaitNode(ctx, "gw1", "INCOMPLETE", fmt.Sprintf("interface %s to physical network %s is down", intf, network))
		if err := b.SetLink(ctx, "gw1", intf, true); err != nil {
			t.Fatal(err)
		}
		b.WaitNode(ctx, "gw1", "COMPLETE", "")
	}
}

func TestBOOT3BridgesOfOthersStay(t *testing.T) {
	t.Parallel()
	ctx := harness.Context(t, 5*time.Minute)
	b := harness.StartBare(t, ctx, lab.BareConfig{Workers: 1}, harness.Options{})
	w := b.Node("w1")
	if err := w.AddBridge(ctx, ovs.Bridge{Name: "br-storage", Ports: []ovs.Port{{Name: "spare", Kind: ovs.Patch, Peer: "nowhere"}}}); err != nil {
		t.Fatal(err)
	}
	before := bridgesOf(t, ctx, w)
	b.WriteNodes(ctx)
	if now := bridgesOf(t, ctx, w); !slices.Contains(now, "br-storage") || !slices.Contains(now, lab.BrInt) {
		t.Errorf("the host has the bridges %v", now)
	}
	wantColumn(t, ctx, w, "interface", "spare", "options:peer", "nowhere")

	// Deleting the node takes away what kvnet has made, and nothing else.
	b.Must(ctx, "DELETE", "/onos/kubevirtnode/node/w1", nil)
	harness.Eventually(t, ovs.Patience(soon), "the host as it was", func() error {
		if now := bridgesOf(t, ctx, w); !slices.Equal(now, before) {
			return fmt.Errorf("it has the bridges %v", now)
		}
		return nil
	})
}

func bridgesOf(t *testing.T, ctx context.Context, n *lab.Node) []string {
	t.Helper()
	out, err := n.Bridges(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// A server that is killed in the middle of a bootstrap goes on where it was.
func TestABootstrapSurvivesTheDeathOfTheLeader(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	ctx := harness.Context(t, 5*time.Minute)
	b := harness.StartBare(t, ctx, lab.BareConfig{Gateways: 1, Workers: 3}, harness.Options{})
	b.Must(ctx, "POST", "/onos/kubevirtnode/node", b.NodeBody())
	harness.Eventually(t, ovs.Patience(soon), "the first bridge", func() error {
		for _, n := range b.NodeBody().Nodes {
			if slices.Contains(bridgesOf(t, ctx, b.Node(n.Hostname)), lab.BrInt) {
				return nil
			}
		}
		return errors.New("there is none")
	})
	if err := b.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := b.Start(ctx); err != nil {
		t.Fatal(err)
	}
	for _, n := range b.NodeBody().Nodes {
		b.WaitNode(ctx, n.Hostname, "COMPLETE", "")
		node := b.Node(n.Hostname)
		wantControlled(t, ctx, node, lab.BrInt)
		wantControlled(t, ctx, node, lab.BrTun)
		wantNoTunnels(ctx, t, node)
		for _, bridge := range []string{lab.BrInt, lab.BrTun} {
			if c, err := node.Get(ctx, "bridge", bridge, "controller"); err != nil || strings.Contains(c, ",") {
				t.Errorf("%s: %s has the controllers %s, %v", node.Name, bridge, c, err)
			}
		}
	}
}
