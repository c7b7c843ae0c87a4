package packets

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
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
		return testbed.Network{ID: id, CIDR: "10.10.0.0/24", Type: model.NetworkVXLAN, Segment: segment, MTU: 1400}.Body()
	}
	b.Must(ctx, http.MethodPost, server.NetworkingPath+"/network", network("net1"))
	for _, w := range b.Workers {
		b.WaitBridge(ctx, w, tenant, true)
		wantPatch(t, ctx, b.Node(w), model.TenantPatchPort(segment), model.TunnelPatchPort(segment))
	}

	// A second network with the segment gets nothing, and the nodes say so.
	b.Must(ctx, http.MethodPost, server.NetworkingPath+"/network", network("net2"))
	b.WaitNode(ctx, "w1", "COMPLETE", "network net2 has segmentId 1000, which network net1 has already")
	b.Must(ctx, http.MethodDelete, server.NetworkingPath+"/network/net2", nil)
	b.WaitNode(ctx, "w1", "COMPLETE", "")

	vm := b.PlugVM(ctx, "w1", tenant, lab.HostConfig{
		Name: "vma", MAC: vmAMAC, Address: "10.10.0.11/24", MTU: 1400, InterfaceID: "default/vma/eth0",
	})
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
	b.WaitBridge(ctx, "w2", tenant, false)
	b.WaitNode(ctx, "w1", "COMPLETE", fmt.Sprintf("bridge %s: it is no longer needed, but is kept because of port %s, which kvnet did not create", tenant, vm.Tap))
	vsctl(t, ctx, b.Node("w1"), "del-port", vm.Tap)
	b.WaitBridge(ctx, "w1", tenant, false)
	b.WaitNode(ctx, "w1", "COMPLETE", "")
}
