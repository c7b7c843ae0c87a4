package packets

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/server"
)

// What is wrong with a host stands in the reason of its node, and the node is COMPLETE as
// soon as it is put right. Other nodes don't notice.
func TestWhatIsWrongWithAHostIsSaidAndMended(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	ctx := harness.Context(t, 8*time.Minute)
	b := harness.StartBare(t, ctx, lab.BareConfig{Workers: 5}, harness.Options{})
	body := b.NodeBody()

	// w1 has no database that listens; that of w2 speaks nonsense.
	for _, w := range []string{"w1", "w2"} {
		vsctl(t, ctx, b.Node(w), "--no-wait", "del-manager")
	}
	nonsense := speakNonsense(t, b.Node("w2"))
	// The bridge br-int of w3 is another one, with a port.
	if err := b.Node("w3").AddBridge(ctx, ovs.Bridge{Name: lab.BrInt, DPID: 0xbad, Ports: []ovs.Port{{Name: "mine", Kind: ovs.Patch, Peer: "other"}}}); err != nil {
		t.Fatal(err)
	}
	// w4 has no such interface. w5 has the address of w4.
	body.Nodes[3].PhysIntfs[0].Intf = "eth7"
	body.Nodes[4].ManagementIP = body.Nodes[3].ManagementIP
	b.Must(ctx, http.MethodPost, server.NodePath, body)

	b.WaitNode(ctx, "w1", "INIT", "ovsdb at 192.0.2.11:6650 refused the connection")
	b.WaitNode(ctx, "w2", "INIT", `ovsdb at 192.0.2.12:6650 failed: it doesn't speak JSON-RPC: it sends "HTTP/1.0 400 Bad Request\r\n\r\n"`)
	b.WaitNode(ctx, "w3", "INIT", "br-int was not made by kvnet and has the datapath id of:0000000000000bad instead of "+lab.BridgeDPID("w3", lab.BrInt).String()+
		", so the host is left alone: if the bridge is meant for kvnet, make that id the node's integrationBridge")
	b.WaitNode(ctx, "w4", "DEVICE_CREATED", "bridge br-flt: port eth7: could not open network device eth7 (No such device)")
	b.WaitNode(ctx, "w5", "INIT", "managementIp 192.0.2.14 is already used by node w4")
	wantColumn(t, ctx, b.Node("w3"), "interface", "mine", "options:peer", "other")
	var answer struct {
		Switches []struct{ Node, LastError string }
	}
	if err := b.Read(ctx, "/kvnet/v1/switches", &answer); err != nil {
		t.Fatal(err)
	}
	said := 0
	for _, s := range answer.Switches {
		if s.Node == "w1" && s.LastError == "ovsdb at 192.0.2.11:6650 refused the connection" {
			said++
		}
	}
	if said != 2 {
		t.Errorf("/kvnet/v1/switches says why %d switches of w1 are missing, want 2: %+v", said, answer)
	}

	nonsense()
	for w, address := range map[string]string{"w1": "192.0.2.11", "w2": "192.0.2.12"} {
		vsctl(t, ctx, b.Node(w), "--no-wait", "set-manager", "ptcp:6650:"+address)
	}
	vsctl(t, ctx, b.Node("w3"), "del-br", lab.BrInt)
	body = b.NodeBody()
	b.Must(ctx, http.MethodPut, server.NodePath, body)
	for _, w := range b.Workers {
		b.WaitNode(ctx, w, "COMPLETE", "")
	}
}

// nodeIs reports whether a node has a state, or any if that is empty, and a reason with
// such a text in it.
func nodeIs(ctx context.Context, b *harness.Bare, node, state, reason string) error {
	n, err := b.ReadNode(ctx, node)
	if err == nil && (state != "" && n.State != state || !strings.Contains(n.Reason, reason)) {
		err = fmt.Errorf("it is %s: %q", n.State, n.Reason)
	}
	return err
}

const missingBridges = "no OpenFlow connection from br-int, br-tun"

func vsctl(t *testing.T, ctx context.Context, n *lab.Node, args ...string) {
	t.Helper()
	if err := n.Vsctl(ctx, args...); err != nil {
		t.Fatal(err)
	}
}

// speakNonsense answers where a host's database should, until it is told to stop.
func speakNonsense(t *testing.T, n *lab.Node) (stop func()) {
	t.Helper()
	var ln net.Listener
	harness.Eventually(t, soon, "listen in place of the database", func() error {
		return n.NS.Do(func() (err error) {
			ln, err = net.Listen("tcp", ":6650")
			return err
		})
	})
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			_, _ = conn.Write([]byte("HTTP/1.0 400 Bad Request\r\n\r\n")) // the other side may be gone
			_ = conn.Close()
		}
	}()
	stop = func() {
		_ = ln.Close()
		<-done
	}
	t.Cleanup(stop)
	return stop
}

// A node's state follows the bridges' connections. Its database changes nothing about it.
func TestANodeSurvivesRestartsOfItsOpenVSwitch(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	ctx := harness.Context(t, 8*time.Minute)
	b := harness.StartBare(t, ctx, lab.BareConfig{Workers: 1}, harness.Options{})
	b.WriteNodes(ctx)
	w := b.Node("w1")
	cut := func(port string) (mend func()) {
		table := "cut" + port
		for _, c := range []string{
			"add table inet " + table, "add chain inet " + table + " out { type filter hook output priority 0; }",
			"add chain inet " + table + " in { type filter hook input priority 0; }",
			"add rule inet " + table + " out tcp dport " + port + " reject with tcp reset",
			"add rule inet " + table + " in tcp dport " + port + " reject with tcp reset",
		} {
			if out, err := w.NS.Command(ctx, "nft", c).CombinedOutput(); err != nil {
				t.Fatalf("nft %s: %v: %s", c, err, out)
			}
		}
		return func() {
			if out, err := w.NS.Command(ctx, "nft", "delete table inet "+table).CombinedOutput(); err != nil {
				t.Fatalf("nft: %v: %s", err, out)
			}
		}
	}
	for _, c := range []struct {
		law           string
		hurt          func() (mend func())
		state, reason string
	}{
		{"OVSDB can't be reached, OpenFlow can", func() func() { return cut("6650") }, "COMPLETE",
			"kvnet doesn't manage the bridges: ovsdb at 192.0.2.11:6650 refused the connection"},
		{"OpenFlow can't be reached, OVSDB can", func() func() { return cut("6653") }, "INCOMPLETE", missingBridges},
		{"ovs-vswitchd is started again", func() func() {
			if err := w.KillSwitch(); err != nil {
				t.Fatal(err)
			}
			return func() {
				if err := w.StartSwitch(ctx); err != nil {
					t.Fatal(err)
				}
			}
		}, "INCOMPLETE", missingBridges},
		{"ovsdb-server is started again", func() func() {
			if err := w.KillDatabase(); err != nil {
				t.Fatal(err)
			}
			return func() {
				if err := w.StartDatabase(ctx); err != nil {
					t.Fatal(err)
				}
			}
		}, "", "ovsdb at 192.0.2.11:6650 refused the connection"},
	} {
		mend := c.hurt()
		harness.Eventually(t, ovs.Patience(soon), c.law, func() error { return nodeIs(ctx, b, "w1", c.state, c.reason) })
		mend()
		b.WaitNode(ctx, "w1", "COMPLETE", "")
	}
}
