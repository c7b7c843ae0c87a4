package packets

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/server"
	"kvnet/model"
)

// The bridge of a tunnel network is on all workers from the POST of the network to its
// DELETE, and longer where VMs are plugged into it.
func TestBridgesOfATunnelNetworkComeAndGoWithIt(t *testing.T) {
	t.Parallel()
	ctx := harness.Context(t, 8*time.Minute)
	b := harness.StartBare(t, ctx, lab.BareConfig{Workers: 2}, harness.Options{})
	b.WriteNodes(ctx)
	const segment = 1000
	tenant := model.TenantBridge(segment)
	network := func(id string) map[string]any {
		return map[string]any{
			"networkId": id, "type": "VXLAN", "name": id, "mtu": 1400, "segmentId": fmt.Sprint(segment), "gatewayIp": "10.10.0.1",
			"defaultRoute": true, "cidr": "10.10.0.0/24", "ipPool": map[string]any{"start": "10.10.0.10", "end": "10.10.0.200"},
		}
	}
	b.Must(ctx, http.MethodPost, server.NetworkingPath+"/network", network("net1"))
	for _, w := range b.Workers {
		waitBridge(t, ctx, b.Node(w), tenant, true)
		wantPatch(t, ctx, b.Node(w), model.TenantPatchPort(segment), model.TunnelPatchPort(segment))
	}

	// A second network with the segment gets nothing, and the nodes say so.
	b.Must(ctx, http.MethodPost, server.NetworkingPath+"/network", network("net2"))
	b.WaitNode(ctx, "w1", "COMPLETE", "network net2 has segmentId 1000, which network net1 has already")
	b.Must(ctx, http.MethodDelete, server.NetworkingPath+"/network/net2", nil)
	b.WaitNode(ctx, "w1", "COMPLETE", "")

	vm, err := b.AddHost(ctx, b.Node("w1"), tenant, lab.HostConfig{Name: "vma", MAC: vmAMAC, Address: "10.10.0.11/24", MTU: 1400, InterfaceID: "default/vma/eth0"})
	if err != nil {
		t.Fatal(err)
	}
	// The leader hears of the port a moment after it was plugged in.
	harness.Eventually(t, ovs.Patience(soon), "a warning that the bridge stays", func() error {
		warnings, err := b.Warnings(ctx, http.MethodDelete, server.NetworkingPath+"/network/net1")
		want := fmt.Sprintf("bridge %s stays as long as VMs are plugged into it: port %s of node w1", tenant, vm.Tap)
		if err != nil || !strings.Contains(strings.Join(warnings, "\n"), want) {
			b.Must(ctx, http.MethodPost, server.NetworkingPath+"/network", network("net1"))
			return fmt.Errorf("warnings %q, %v", warnings, err)
		}
		return nil
	})
	waitBridge(t, ctx, b.Node("w2"), tenant, false)
	b.WaitNode(ctx, "w1", "COMPLETE", fmt.Sprintf("bridge %s: it isn't wanted any more and stays because of port %s, which kvnet has not made", tenant, vm.Tap))
	vsctl(t, ctx, b.Node("w1"), "del-port", vm.Tap)
	waitBridge(t, ctx, b.Node("w1"), tenant, false)
	b.WaitNode(ctx, "w1", "COMPLETE", "")
}

func waitBridge(t *testing.T, ctx context.Context, n *lab.Node, bridge string, there bool) {
	t.Helper()
	harness.Eventually(t, ovs.Patience(soon), fmt.Sprintf("bridge %s on %s: %t", bridge, n.Name, there), func() error {
		if all := bridgesOf(t, ctx, n); slices.Contains(all, bridge) != there {
			return fmt.Errorf("there are %v", all)
		}
		return nil
	})
}
