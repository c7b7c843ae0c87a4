package vswitch

import (
	"slices"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/southbound/bridges"
	"kvnet/southbound/openflow/ovstest"
)

// wantWith is what a worker with one VXLAN network must have under some settings.
func wantWith(t *testing.T, s bridges.Settings) []bridges.Bridge {
	t.Helper()
	s.Controllers = servers
	out, _, err := bridges.OfNode(worker(), []*model.Network{vxlan("1")}, s)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func (k *keeper) awaitUnsupported(text string) {
	k.t.Helper()
	k.await(text, func(h Host) bool { return h.Unsupported && strings.Contains(h.Reason, text) })
}

func (k *keeper) awaitMinorProblem(text string) {
	k.t.Helper()
	k.await(text, func(h Host) bool {
		return len(h.Problems) == 1 && h.Problems[0].Minor && strings.Contains(h.Problems[0].Text, text)
	})
}

func expectDatapath(t *testing.T, ovs *ovstest.Switch, want string) {
	t.Helper()
	got := strings.Fields(ovs.Vsctl("--bare", "--columns=datapath_type", "list", "bridge"))
	if !slices.Equal(got, slices.Repeat([]string{want}, 3)) {
		t.Errorf("the bridges have the datapath types %v, want %s", got, want)
	}
}

func TestUnsupportedHostIsNotWrittenTo(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	n := withPhysical(ovs)
	const otherBridge = "add-br br-int -- set bridge br-int datapath_type=netdev"
	for _, c := range []struct{ setUp, tearDown, datapath, reason string }{
		{"set open_vswitch . external_ids:ovn-remote=unix:/run/ovn/sb.sock", "clear open_vswitch . external_ids", "", "belongs to OVN"},
		{otherBridge + " -- add-port br-int antrea-gw0 -- set interface antrea-gw0 type=internal", "del-br br-int", "", "belongs to Antrea"},
		{otherBridge, "del-br br-int", "", "br-int was not made by kvnet"},
		{"show", "show", "system", "--datapath-type is system, and the host's Open vSwitch supports only"},
	} {
		ovs.Vsctl(strings.Fields(c.setUp)...)
		state := func() string {
			return contents(t, ovs) + ovs.Vsctl("get", "open_vswitch", ".", "external_ids", "next_cfg")
		}
		before := state()
		all, _, err := bridges.OfNode(n, nil, bridges.Settings{Controllers: servers, DatapathType: c.datapath})
		if err != nil {
			t.Fatal(err)
		}
		k := keep(t, ovs, 7)
		k.Want(all)
		k.awaitUnsupported(c.reason)
		k.settle(nil) // the node is deleted
		k.stop()
		if after := state(); after != before {
			t.Errorf("%s: the host had\n%s\nand has\n%s", c.reason, before, after)
		}
		ovs.Vsctl(strings.Fields(c.tearDown)...)
	}
}

// The switch of these tests has no kernel datapath.
func TestDatapathIsChosenAndCorrected(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	k := keep(t, ovs, 7)
	if h := k.settle(wantWith(t, bridges.Settings{})); h.Datapath != "netdev" || len(h.Problems) > 0 {
		t.Errorf("the host is %+v", h)
	}
	expectDatapath(t, ovs, "netdev")
	k.stop()

	// As an earlier release left it.
	for bridge := range strings.FieldsSeq(ovs.Vsctl("list-br")) {
		ovs.Vsctl("--no-wait", "set", "bridge", bridge, `datapath_type=""`)
	}
	k = keep(t, ovs, 8)
	k.settle(wantWith(t, bridges.Settings{}))
	expectDatapath(t, ovs, "netdev")

	k.settle(wantWith(t, bridges.Settings{DatapathType: "system"}))
	k.awaitMinorProblem("--datapath-type system has no effect")
	expectDatapath(t, ovs, "netdev")
}

// Without the kernel module ovs-vswitchd still offers the type system, and silently fails to create its
// bridges. The test answers in its place, so that it runs alike on machines with and without the module.
func TestMissingKernelModule(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	ovs.Vsctl("set", "open_vswitch", ".", "external_ids:started=true") // waits for ovs-vswitchd
	defer ovs.Pause()()
	set := func(args ...string) { ovs.Vsctl(append([]string{"--no-wait", "set"}, args...)...) }
	set("open_vswitch", ".", "datapath_types=netdev,system")
	k := keep(t, ovs, 7)
	awaitType := func(want string) {
		t.Helper()
		ovs.Vsctl("--no-wait", "wait-until", "bridge", "br-int", "datapath_type="+want)
	}
	acknowledge := func() { set("open_vswitch", ".", "cur_cfg="+strings.TrimSpace(writes(ovs))) }

	k.Want(wantWith(t, bridges.Settings{DatapathType: "system"}))
	awaitType("system")
	acknowledge()
	k.awaitUnsupported("load the kernel module openvswitch, or set --datapath-type netdev")

	// A bridge that has worked waits for the module, also under a new leader.
	k.stop()
	controller := strings.Fields(ovs.Vsctl("--no-wait", "--bare", "--columns=controller", "list", "bridge", "br-int"))[0]
	set("controller", controller, "external_ids:kvnet-connected=true")
	before := writes(ovs)
	k = keep(t, ovs, 7)
	k.Want(wantWith(t, bridges.Settings{}))
	ovs.Vsctl("--no-wait", "wait-until", "open_vswitch", ".", "next_cfg>"+strings.TrimSpace(before))
	acknowledge()
	k.awaitUnsupported("load the kernel module")

	ovs.Vsctl("--no-wait", "remove", "controller", controller, "external_ids", "kvnet-connected")
	awaitType("netdev")
}

func TestTunnelPortConflictIsNamedAndMoved(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	ovs.AddBridge("br-pods", 0xee)
	ovs.AddPort("br-pods", "pods", "type=vxlan", "options:remote_ip=flow", "options:key=flow")
	k := keep(t, ovs, 7)
	k.settle(wantWith(t, bridges.Settings{}))
	k.awaitMinorProblem("UDP port 4789 is probably taken by another tunnel, such as the pod network's: choose another with --vxlan-port")
	ovs.Vsctl("set", "open_vswitch", ".", `external_ids:kvnet-agent-udp-ports="8472=flannel.1,x,4789=vxlan.calico"`)
	k.awaitMinorProblem("UDP port 4789 is taken by the host's device vxlan.calico")

	expectOptions := func(step string, port uint16, want string) {
		t.Helper()
		k.settle(wantWith(t, bridges.Settings{TunnelPorts: bridges.UDPPorts{VXLAN: port}}))
		if got := strings.TrimSpace(ovs.Vsctl("get", "interface", "vxlan", "options")); got != want {
			t.Errorf("%s: the options are %s, want %s", step, got, want)
		}
	}
	expectOptions("another port", 4790, `{dst_port="4790", key=flow, remote_ip=flow}`)
	k.await("no problem", func(h Host) bool { return len(h.Problems) == 0 })
	expectOptions("the standard port again", 4789, `{key=flow, remote_ip=flow}`)
	ovs.Vsctl("set", "interface", "vxlan", "options:dst_port=4791")
	expectOptions("a port that was set by hand", 4789, `{dst_port="4791", key=flow, remote_ip=flow}`)
}
