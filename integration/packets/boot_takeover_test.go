package packets

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
	"kvnet/southbound/flow"
)

// A host whose bridges somebody else has made, with a controller of theirs, becomes a node
// while its VM is pinged.
func TestBridgesAreTakenOverWithoutAPacketLost(t *testing.T) {
	testenv.Alone(t)
	ctx := harness.Context(t, 5*time.Minute)
	b := harness.StartBare(t, ctx, lab.BareConfig{Workers: 1}, harness.Options{})
	w := b.Node("w1")
	for _, bridge := range []ovs.Bridge{
		{Name: lab.BrInt, DPID: lab.BridgeDPID("w1", lab.BrInt), Ports: []ovs.Port{{Name: "int-to-flt", Kind: ovs.Patch, Peer: "flt-to-int"}}},
		{Name: lab.BrFlt, DPID: lab.BridgeDPID("w1", lab.BrFlt), Ports: []ovs.Port{{Name: lab.IntfFlat}, {Name: "flt-to-int", Kind: ovs.Patch, Peer: "int-to-flt"}}},
	} {
		if err := w.AddBridge(ctx, bridge); err != nil {
			t.Fatal(err)
		}
	}
	vsctl(t, ctx, w, "set-controller", lab.BrInt, "tcp:127.0.0.1:16999", "--", "set-fail-mode", lab.BrInt, "secure")
	if _, err := w.Ofctl(ctx, []string{"-O", "OpenFlow13"}, "add-flow", lab.BrInt, "priority=1,actions=NORMAL"); err != nil {
		t.Fatal(err)
	}
	b.PlugVM(ctx, w.Name, lab.BrInt, lab.HostConfig{Name: "vm1", MAC: vmFMAC, Address: "192.168.10.31/24"})
	peer := b.PlugLANHost(ctx, lab.HostConfig{Name: "peer", MAC: vmCMAC, Address: "192.168.10.9/24"})
	address := netip.MustParseAddr("192.168.10.31")
	if err := probe.Ping(ctx, peer.NS, address); err != nil {
		t.Fatal(err)
	}
	pings, err := probe.StartPing(peer.NS, address, 5*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	b.WriteNodes(ctx)
	harness.Eventually(t, ovs.Patience(soon), "kvnet's rules", func() error {
		rules, err := w.Flows(ctx, lab.BrInt)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(rules, func(f ovs.Flow) bool { return f.Table == int(flow.TableOutput) }) {
			return errors.New("there are none")
		}
		return nil
	})
	after := pings.Answered()
	harness.Eventually(t, soon, "pings by them", func() error {
		if n := pings.Answered() - after; n < 50 {
			return fmt.Errorf("%d answers", n)
		}
		return nil
	})
	r := pings.Stop()
	t.Logf("pings: %s", r)
	if r.Err != nil || len(r.Lost) > 0 {
		t.Errorf("pings during the take-over: %s", r)
	}
}
