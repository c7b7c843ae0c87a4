package packets

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
	"kvnet/model"
)

// A VM moves from worker to worker while it is pinged and has a connection. The kernel of
// the pod that it moves to speaks with its MAC long before it runs there.
func TestAVMThatMovesKeepsItsConnections(t *testing.T) {
	testenv.Alone(t)
	for _, n := range []testbed.Network{{Type: model.NetworkFLAT}, {Type: model.NetworkVXLAN, Segment: 1000}} {
		t.Run(string(n.Type), func(t *testing.T) {
			n.ID, n.CIDR = "flt", "192.168.10.0/24"
			moveAVM(t, n)
		})
	}
}

// moveAVM moves a VM in a network. Its peer is outside, or in a tunnel
// network on w2.
func moveAVM(t *testing.T, network testbed.Network) {
	ctx := harness.Context(t, 5*time.Minute)
	b := harness.StartBare(t, ctx, lab.BareConfig{Workers: 2}, harness.Options{})
	b.WriteNodes(ctx)
	b.Create(ctx, "network", network.Body())
	w1, w2, bridge := b.Node("w1"), b.Node("w2"), network.Bridge()
	b.WaitBridge(ctx, "w1", bridge, true)
	b.WaitBridge(ctx, "w2", bridge, true)
	machine := lab.HostConfig{Name: "peer", MAC: vmCMAC, Address: "192.168.10.9/24"}
	var peer *lab.Host
	if bridge == lab.BrInt {
		peer = b.PlugLANHost(ctx, machine)
	} else {
		peer = b.PlugVM(ctx, "w2", bridge, machine)
		b.Create(ctx, "port", testbed.PortBody("peer", "flt", vmCMAC, "192.168.10.9", "w2"))
	}
	service := netip.MustParseAddrPort("192.168.10.9:443")
	harness.ServeTCP(t, peer.NS, service)

	vm, err := b.AddMobile(ctx, lab.HostConfig{Name: "vm1", MAC: vmFMAC, Address: "192.168.10.31/24"})
	if err != nil {
		t.Fatal(err)
	}
	plug(t, ctx, vm, w1, bridge)
	if err := vm.Run(ctx, w1); err != nil {
		t.Fatal(err)
	}
	b.Create(ctx, "port", testbed.PortBody("vm1", "flt", vmFMAC, "192.168.10.31", "w1"))
	address := netip.MustParseAddr("192.168.10.31")
	harness.Eventually(t, ovs.Patience(soon), "ping the VM", func() error {
		once, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		return probe.Ping(once, peer.NS, address)
	})
	connection, err := probe.OpenTCP(ctx, vm.NS, service)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = connection.Close() }()
	pings, err := probe.StartPing(peer.NS, address, 10*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}

	type span struct{ from, to int }
	var moves []span
	// When a link of its host comes or goes, the userspace datapath leaves tunnel packets to the kernel
	// for a moment, and that refuses them.
	changeLink := func(change func()) {
		before := pings.Position()
		change()
		answered := pings.Answered()
		harness.Eventually(t, ovs.Patience(soon), "pings after a link has changed", func() error {
			if n := pings.Answered() - answered; n < 10 {
				return fmt.Errorf("%d are answered", n)
			}
			return nil
		})
		if bridge != lab.BrInt && !ovs.InKernel() {
			moves = append(moves, span{before, pings.Position()})
		}
	}
	for i, way := range [][2]*lab.Node{{w1, w2}, {w2, w1}} {
		from, to := way[0], way[1]
		changeLink(func() {
			plug(t, ctx, vm, to, bridge)
			waitClosed(t, ctx, to, bridge, true)
		})
		began := pings.Position()
		harness.Eventually(t, soon, "pings while the new pod speaks", func() error {
			if err := vm.Whisper(to); err != nil {
				return err
			}
			if n := pings.Position() - began; n < 50 {
				return fmt.Errorf("%d until now", n)
			}
			return nil
		})
		before := pings.Position()
		if err := vm.Run(ctx, to); err != nil {
			t.Fatal(err)
		}
		if err := connection.Echo(fmt.Sprintf("from %s", to.Name), soon); err != nil {
			t.Errorf("move %d: the connection: %v", i, err)
		}
		waitClosed(t, ctx, to, bridge, false)
		waitClosed(t, ctx, from, bridge, true)
		moves = append(moves, span{before, pings.Position()})
		changeLink(func() {
			if err := vm.Unplug(ctx, from); err != nil {
				t.Fatal(err)
			}
			waitClosed(t, ctx, from, bridge, false)
		})
		if err := connection.Echo("once more", soon); err != nil {
			t.Errorf("after move %d: the connection: %v", i, err)
		}
	}
	r := pings.Stop()
	t.Logf("pings: %s; moves: %v", r, moves)
	for _, lost := range r.Lost {
		// A busy machine may lose a single ping; what rules drop is more than one.
		if !slices.Contains(r.Lost, lost-1) && !slices.Contains(r.Lost, lost+1) {
			continue
		}
		// Pings may have been queued on their way to the old place.
		if !slices.ContainsFunc(moves, func(m span) bool { return m.from-20 <= lost && lost <= m.to }) {
			t.Errorf("ping %d is lost, though the VM wasn't moving", lost)
		}
	}
}

func plug(t *testing.T, ctx context.Context, vm *lab.Mobile, n *lab.Node, bridge string) {
	t.Helper()
	if _, err := vm.Plug(ctx, n, bridge); err != nil {
		t.Fatal(err)
	}
}

// waitClosed waits until a bridge of a worker takes nothing from one of its ports, or all again.
func waitClosed(t *testing.T, ctx context.Context, n *lab.Node, bridge string, want bool) {
	t.Helper()
	harness.Eventually(t, ovs.Patience(soon), fmt.Sprintf("a port of %s on %s closed: %v", bridge, n.Name, want), func() error {
		rules, err := n.Flows(ctx, bridge)
		if err != nil {
			return err
		}
		closed := false
		for _, r := range rules {
			closed = closed || r.Table == 0 && r.Priority == 44000 && strings.Contains(r.Actions, "drop")
		}
		if closed != want {
			return errors.New("it isn't")
		}
		return nil
	})
}
