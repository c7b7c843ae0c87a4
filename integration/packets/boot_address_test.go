package packets

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/server"
)

// The database of a host listens at two addresses. Whatever managementIp is written, also one
// where nobody is, and for another node, the host keeps its bridges.
func TestAHostKeepsItsBridgesWhateverAddressIsWritten(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	const first, second, nobody = "192.0.2.12", "192.0.2.99", "192.0.2.98"
	ctx := harness.Context(t, 5*time.Minute)
	b := harness.StartBare(t, ctx, lab.BareConfig{Workers: 2}, harness.Options{})
	b.WriteNodes(ctx)
	w := b.Node("w2")
	if err := w.NS.IP(ctx, "addr", "add", second+"/24", "dev", "mgmt"); err != nil {
		t.Fatal(err)
	}
	if err := w.Vsctl(ctx, "--no-wait", "set-manager", "ptcp:6650:"+first, "ptcp:6650:"+second); err != nil {
		t.Fatal(err)
	}
	uuid := func() string {
		t.Helper()
		id, err := w.Get(ctx, "bridge", lab.BrInt, "_uuid")
		if err != nil {
			t.Error(err)
		}
		return id
	}
	before := uuid()
	node := lab.NodeBody{Nodes: b.NodeBody().Nodes[1:2]}
	write := func(method, ip, reason string) {
		t.Helper()
		node.Nodes[0].ManagementIP = ip
		b.Must(ctx, method, server.NodePath, node)
		name := node.Nodes[0].Hostname
		harness.Eventually(t, ovs.Patience(soon), name+" at "+ip, func() error {
			n, err := b.ReadNode(ctx, name)
			if err == nil && (!strings.Contains(n.Reason, reason) || reason == "" && (n.Reason != "" || n.State != "COMPLETE")) {
				err = fmt.Errorf("it is %s: %q", n.State, n.Reason)
			}
			return err
		})
		watch(never)
		if id := uuid(); id != before {
			t.Errorf("after %s with managementIp %s br-int is another one", method, ip)
		}
	}
	write(http.MethodPut, second, "")
	write(http.MethodPut, nobody, nobody)
	write(http.MethodPut, first, "")

	node.Nodes[0].Hostname = "w2-again"
	node.Nodes[0].IntegrationBridge, node.Nodes[0].TunnelBridge = lab.BridgeDPID("w2-again", lab.BrInt).String(), lab.BridgeDPID("w2-again", lab.BrTun).String()
	write(http.MethodPost, second, "the host at "+second+" is node w2 already, at "+first)
	b.Must(ctx, http.MethodDelete, server.NodePath+"/w2-again", nil)
	watch(never)
	if id := uuid(); id != before {
		t.Error("deleting the second node of a host took its bridges")
	}
	b.WaitNode(ctx, "w2", "COMPLETE", "")

	// The second node gets the host when the first one goes.
	write(http.MethodPost, second, "the host at "+second+" is node w2 already, at "+first)
	b.Must(ctx, http.MethodDelete, server.NodePath+"/w2", nil)
	b.WaitNode(ctx, "w2-again", "COMPLETE", "")
}
