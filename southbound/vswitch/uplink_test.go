package vswitch

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/uplinks"
	"kvnet/southbound/externalids"
	"kvnet/southbound/openflow/ovstest"
)

func setKey(ovs *ovstest.Switch, key, value string) {
	ovs.Vsctl("set", "open_vswitch", ".", "external_ids:"+key+"="+strconv.Quote(value))
}

func portsOf(ovs *ovstest.Switch, bridge string) string {
	return strings.Join(strings.Fields(ovs.Vsctl("list-ports", bridge)), " ")
}

func (k *keeper) awaitProblem(text string) Host {
	k.t.Helper()
	return k.await(text, func(h Host) bool {
		return h.Settled && slices.ContainsFunc(h.Problems, func(p Problem) bool { return strings.Contains(p.Text, text) })
	})
}

func (k *keeper) awaitPorts(ovs *ovstest.Switch, bridge, ports string) Host {
	k.t.Helper()
	return k.await(bridge+" has "+ports, func(h Host) bool {
		return h.Settled && interfaceOf(h, bridge).Name != "" && portsOf(ovs, bridge) == ports
	})
}

func TestDeviceIsAttachedOnlyAfterTheAgentHasClearedIt(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	n := withPhysical(ovs)
	setKey(ovs, externalids.Agent, "v0.3.0") // which reports no uplinks
	k := keep(t, ovs, 7)
	k.Want(want(t, n))
	refused := func(problem string) {
		t.Helper()
		h := k.awaitProblem(problem)
		if i := interfaceOf(h, "eth9"); portsOf(ovs, "br-lan") != "lan-to-int" || i != (Interface{Name: "eth9"}) {
			t.Fatalf("with the problem %q, br-lan has %s, and the uplink is %+v", problem, portsOf(ovs, "br-lan"), i)
		}
	}
	refused("waits until the host's agent (version v0.3.0)")
	report := func(r uplinks.Report) { setKey(ovs, externalids.AgentUplinks, uplinks.Reports{"eth9": r}.Encode()) }
	report(uplinks.Report{Kind: uplinks.Device, Refusal: "it has an address"})
	refused("it has an address")
	setKey(ovs, externalids.AgentUplinks, `{"eth9":`)
	refused("waits until")
	report(uplinks.Report{Kind: "of a later version"})
	refused("neither a device nor a bridge")
	report(uplinks.Report{Kind: uplinks.Device})
	k.awaitPorts(ovs, "br-lan", "eth9 lan-to-int")

	// An uplink that works stays, whatever is reported.
	report(uplinks.Report{Kind: uplinks.Device, Refusal: "it has an address"})
	if h := k.settle(want(t, n)); len(h.Problems) > 0 || portsOf(ovs, "br-lan") != "eth9 lan-to-int" {
		t.Fatalf("an attached uplink: %v, %s", h.Problems, portsOf(ovs, "br-lan"))
	}

	// The report of an agent that has stopped does not clear the device a second time.
	report(uplinks.Report{Kind: uplinks.Device})
	k.settle(want(t, worker()))
	k.Want(want(t, n))
	refused("waits until")
}

func TestLinkToAHostBridgeStaysWhileTheBridgeIsAway(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	n := withPhysical(ovs)
	n.PhysIntfs[0].Intf = "br0"
	add := func() {
		ovs.Vsctl("add-br", "br0", "--", "set", "bridge", "br0", "datapath_type=netdev", "--", "add-port", "br0", "eth9")
	}
	add()
	k := keep(t, ovs, 7)
	if h := k.settle(want(t, n)); len(h.Problems) > 0 || !interfaceOf(h, "br0").Up {
		t.Fatalf("problems %v; the uplink, whose own port is down, is %+v", h.Problems, interfaceOf(h, "br0"))
	}
	ovs.Vsctl("del-br", "br0")
	k.awaitProblem("bridge br0 is gone")
	add() // fails if a port has taken the name
	k.awaitPorts(ovs, "br0", "eth9 kvp1-br0")

	n.PhysIntfs[0].Intf = "eth9"
	k.Want(want(t, n))
	k.awaitProblem("name br0 as the uplink")
}

func TestHostMACsAreThoseOfItsBridgeAndOfTheAgentsReport(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	n := withPhysical(ovs)
	n.PhysIntfs[0].Intf = "br0"
	ovs.Vsctl("add-br", "br0", "--", "set", "bridge", "br0", "datapath_type=netdev", `other_config:hwaddr="02:00:00:00:00:02"`)
	k := keep(t, ovs, 7)
	k.Want(want(t, n))
	k.await("the bridge's MAC", func(h Host) bool { return fmt.Sprint(h.MACs) == "[02:00:00:00:00:02]" })
	setKey(ovs, externalids.AgentMACs, "02:00:00:00:00:03 nonsense ff:ff:ff:ff:ff:ff 00:00:00:00:00:00 02:00:00:00:00:02 02:00:00:00:00:01")
	k.await("the valid MACs", func(h Host) bool {
		return fmt.Sprint(h.MACs) == "[02:00:00:00:00:01 02:00:00:00:00:02 02:00:00:00:00:03]"
	})
	var many string
	for i := range 100 {
		many += fmt.Sprintf("02:00:00:00:01:%02x ", i)
	}
	setKey(ovs, externalids.AgentMACs, many)
	k.await("a bounded number", func(h Host) bool { return len(h.MACs) == 16 })
}

func TestHostBridgeMayHaveThePhysicalBridgesName(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	n := withPhysical(ovs)
	n.PhysIntfs[0].Intf = "br-lan"
	ovs.Vsctl("add-br", "br-lan", "--", "set", "bridge", "br-lan", "datapath_type=netdev", "--", "add-port", "br-lan", "eth9")
	before := contents(t, ovs)
	k := keep(t, ovs, 7)
	k.Want(want(t, n))
	k.awaitPorts(ovs, "kv-lan", "kvp0-br-lan lan-to-int")
	if k.settle(nil); contents(t, ovs) != before {
		t.Errorf("after the release:\n%s\nbefore:\n%s", contents(t, ovs), before)
	}
}

func TestSnoopingOfAnEarlierReleaseIsTurnedOff(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	n := withPhysical(ovs)
	k := keep(t, ovs, 7)
	earlier := want(t, n)
	earlier[2].Snooping = true
	k.settle(earlier)
	snoops := func() string { return strings.TrimSpace(ovs.Vsctl("get", "bridge", "br-lan", "mcast_snooping_enable")) }
	was := snoops()
	if k.settle(want(t, n)); was != "true" || snoops() != "false" {
		t.Errorf("snooping was %s, and is %s", was, snoops())
	}
}

func TestGatewayBridgeWithAnAddressIsLeftToTheHost(t *testing.T) {
	t.Parallel()
	for _, adopted := range []bool{false, true} {
		t.Run("adopted="+strconv.FormatBool(adopted), func(t *testing.T) {
			t.Parallel()
			ovs := ovstest.Start(t)
			n := withPhysical(ovs)
			n.Type = model.NodeGateway
			all := want(t, n)
			k := keep(t, ovs, 7)
			if adopted { // as v0.3.0 did
				ovs.Vsctl("add-br", "br-lan", "--", "set", "bridge", "br-lan", "datapath_type=netdev", "other_config:datapath-id=00000000000000d1",
					"--", "add-port", "br-lan", "eth9")
				ovs.Ofctl("add-flow", "br-lan", "priority=7,dl_type=0x88b5,actions=drop")
				earlier := want(t, n)
				earlier[2].Ports[1].Uplink = false
				k.settle(earlier)
			}
			k.settle(all)
			control := func() string {
				return strings.TrimSpace(ovs.Vsctl("get-fail-mode", "br-lan") + ovs.Vsctl("get-controller", "br-lan"))
			}
			if !strings.Contains(control(), "secure") {
				t.Fatalf("a bridge without an address has lost its controllers: %q", control())
			}
			setKey(ovs, externalids.AgentAddressed, "br-lan br-tun")
			k.awaitPorts(ovs, "kv-lan", "kvp0-br-lan lan-to-int")
			k.settle(nil)
			flows := ovs.Ofctl("dump-flows", "br-lan")
			if control() != "" || portsOf(ovs, "br-lan") != "eth9" || !strings.Contains(flows, "NORMAL") || adopted && !strings.Contains(flows, "0x88b5") {
				t.Errorf("br-lan has the settings %q, the ports %q and the rules\n%s", control(), portsOf(ovs, "br-lan"), flows)
			}
			if all := contents(t, ovs); strings.Contains(all, "kvnet") {
				t.Errorf("left on the host:\n%s", all)
			}
		})
	}
}
