package vswitch

import (
	"math/rand/v2"
	"slices"
	"testing"

	"kvnet/internal/test/testseed"
	"kvnet/model"
	"kvnet/southbound/bridges"
	"kvnet/southbound/openflow/ovstest"
)

// randomState is any state of the node and its networks.
func randomState(r *rand.Rand) []bridges.Bridge {
	if r.IntN(6) == 0 {
		return nil
	}
	n := worker()
	n.Type = []model.NodeType{model.NodeWorker, model.NodeGateway, model.NodeMaster}[r.IntN(3)]
	if r.IntN(3) == 0 {
		n.TunnelBridge = "of:00000000000000b2"
	}
	for _, i := range []model.PhysicalIntf{
		{Network: "lan", Intf: []string{"eth8", "eth9"}[r.IntN(2)], PhysBridge: "of:00000000000000d1"},
		{Network: "ext", Intf: []string{"eth8", "eth9"}[r.IntN(2)], PhysBridge: "of:00000000000000d2"},
	} {
		if r.IntN(2) == 0 {
			n.PhysIntfs = append(n.PhysIntfs, i)
		}
	}
	var networks []*model.Network
	for _, segment := range []string{"1", "2", "3"} {
		if r.IntN(2) == 0 {
			networks = append(networks, vxlan(segment))
		}
	}
	controllers := []string{"tcp:127.0.0.1:16653", "tcp:127.0.0.1:16654", "tcp:127.0.0.1:16655"}[r.IntN(3):]
	out, _, err := bridges.OfNode(n, networks, bridges.Settings{Controllers: controllers, DatapathType: "netdev"})
	if err != nil {
		panic(err)
	}
	return out
}

// The host of this test has bridges of somebody else: one that can be adopted, one with
// another datapath id, and one that holds a device that kvnet wants.
func TestWhatAHostHasDoesNotDependOnWhatWasWantedBefore(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	ovs.AddDevice("eth8")
	ovs.AddDevice("eth9")
	ovs.AddBridge("br-int", 0xa1, "int-to-lan")
	ovs.Vsctl("clear", "bridge", "br-int", "protocols", "fail_mode", "--", "set-controller", "br-int", "tcp:127.0.0.1:16655", "tcp:127.0.0.1:16999")
	ovs.AddBridge("br-ext", 0xee)
	ovs.Vsctl("add-port", "br-ext", "eth8")

	seed := testseed.Get(t)
	r := rand.New(rand.NewPCG(seed, 0))
	states := [][]bridges.Bridge{nil}
	for range 7 {
		states = append(states, randomState(r))
	}
	has := make([]string, len(states))
	k := keep(t, ovs, 7)
	var path []int
	steps := 60
	if testing.Short() {
		steps = 20
	}
	for range steps {
		i := r.IntN(len(states))
		if r.IntN(3) == 0 {
			k.Want(states[r.IntN(len(states))]) // in passing
		}
		path = append(path, i)
		k.settle(states[i])
		got := contents(t, ovs)
		if has[i] == "" {
			has[i] = got
		}
		if got != has[i] {
			t.Fatalf("seed %d: after the states %v the host has\n%s\nbut after %v it had\n%s", seed, path, got, path[:slices.Index(path, i)+1], has[i])
		}
	}
}
