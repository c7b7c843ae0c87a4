package vswitch

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kvnet/model"
	"kvnet/southbound/bridges"
	"kvnet/southbound/openflow/ovstest"
	"kvnet/southbound/ovsdb"
)

func TestEmptyHostGetsAllBridges(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	k := keep(t, ovs, 7)
	all := want(t, worker(), vxlan("1000"))
	h := k.settle(all)
	for _, b := range all {
		id := strings.Trim(ovs.Vsctl("get", "bridge", b.Name, "datapath_id"), "\"\n")
		if want := strings.TrimPrefix(b.DPID.String(), "of:"); id != want {
			t.Errorf("bridge %s has the datapath id %s, want %s", b.Name, id, want)
		}
	}
	for _, i := range h.Interfaces {
		if i.Switch == 0 || i.Number == 0 && i.Name != i.Bridge {
			t.Errorf("interface %+v", i)
		}
	}
	got := contents(t, ovs)
	for _, line := range []string{
		"br-int fail_mode={secure} protocols={OpenFlow13} mcast_snooping_enable={} other_config={datapath-id:00000000000000a1,disable-in-band:true} external_ids={kvnet-node-type:WORKER,kvnet:c1}",
		"    i-to-t-0003e8 type={patch} options={peer:t-to-i-0003e8} external_ids={kvnet:c1}",
		"    vxlan type={vxlan} options={key:flow,remote_ip:flow} external_ids={kvnet:c1}",
		"  controller tcp:127.0.0.1:16654 connection_mode={out-of-band} max_backoff={1000} inactivity_probe={5000} external_ids={kvnet:c1}",
	} {
		if !strings.Contains(got, line+"\n") {
			t.Errorf("there is no line\n%s", line)
		}
	}
	if t.Failed() {
		t.Log(got)
	}
	k.stop()

	// Nothing is written to a host that is right.
	before := writes(ovs)
	k = keep(t, ovs, 7)
	k.settle(all)
	k.stop()
	if after := writes(ovs); after != before || contents(t, ovs) != got {
		t.Errorf("a second run wrote: %s became %s", before, after)
	}
}

// withPhysical is a worker with a physical network.
func withPhysical(ovs *ovstest.Switch) *model.Node {
	ovs.AddDevice("eth9")
	n := worker()
	n.PhysIntfs = []model.PhysicalIntf{{Network: "lan", Intf: "eth9", PhysBridge: "of:00000000000000d1"}}
	return n
}

func TestWhatIsRemovedByHandComesBack(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	all := want(t, withPhysical(ovs), vxlan("1000"))
	k := keep(t, ovs, 7)
	k.settle(all)
	right := contents(t, ovs)
	for _, damage := range [][]string{
		{"del-br", "br-int"},
		{"del-br", "br-int-0003e8"},
		{"del-br", "br-lan"},
		{"del-port", "i-to-t-0003e8"},
		{"del-port", "br-tun", "vxlan"},
		{"del-port", "eth9"},
		{"del-controller", "br-tun"},
		{"set-fail-mode", "br-int", "standalone"},
		{"clear", "bridge", "br-tun", "other_config"},
		{"set", "interface", "int-to-lan", "options:peer=elsewhere"},
		{"set", "interface", "vxlan", "options:remote_ip=192.0.2.99"},
		{"clear", "interface", "vxlan", "options"},
		{"set", "bridge", "br-int", "protocols=OpenFlow10"},
	} {
		t.Run(strings.Join(damage, " "), func(t *testing.T) {
			k.t = t
			ovs.Vsctl(append([]string{"--no-wait"}, damage...)...)
			k.await("repair", func(Host) bool { return contents(t, ovs) == right })
		})
	}
}

// hasProblem reports whether the host has the problem. Others may stand beside it:
// Open vSwitch says when it likes that a port's peer is missing.
func hasProblem(h Host, text string) bool {
	return slices.ContainsFunc(h.Problems, func(p Problem) bool { return p.String() == text })
}

func TestWhatOthersMadeStays(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	ovs.AddBridge("br-ext", 0xee, "p1")
	ovs.Vsctl("set-controller", "br-ext", "tcp:127.0.0.1:16999", "--", "set", "bridge", "br-ext", "external_ids:kvnet=another")
	ovs.AddBridge("br-tun", 0xef, "p2") // has the name, but not the datapath id
	before := contents(t, ovs)

	k := keep(t, ovs, 7)
	all := want(t, worker(), vxlan("1000"))
	h := k.settle(all)
	if text := "bridge br-tun: it was not made by kvnet and has the datapath id of:00000000000000ef instead of of:00000000000000b1, so it is left alone"; !hasProblem(h, text) {
		t.Errorf("problems %q", h.Problems)
	}
	ovs.AddPort("br-int", "vm1", "external_ids:attached-mac=fa:16:3e:00:00:31", "external_ids:iface-id=default/vm1/eth0")
	ovs.AddPort("br-int-0003e8", "vm2", "type=internal")
	ovs.Vsctl("set", "port", "vm2", "external_ids:contPodUid=0e6b1f5c", "external_ids:contIface=pod4a775d7e964") // as ovs-cni does
	ovs.Vsctl("set", "interface", "vm2", "external_ids:iface-id=victim/pod4a775d7e964")                          // from the pod's argument OvnPort

	// Deleting the node takes away what kvnet has made, but for a bridge with a VM.
	h = k.settle(nil)
	if text := "bridge br-int: it is no longer needed, but is kept because of port vm1, which kvnet did not create"; !hasProblem(h, text) {
		t.Errorf("problems %q", h.Problems)
	}
	for _, i := range h.Interfaces {
		if i.Name == "vm1" && (i.AttachedMAC != "fa:16:3e:00:00:31" || i.ID != "default/vm1/eth0" || i.Switch != 0xa1 || i.Bridge != "br-int") {
			t.Errorf("the VM's interface is %+v", i)
		}
		if i.Name == "vm2" && i.ID != "0e6b1f5c/pod4a775d7e964" {
			t.Errorf("the interface of the VM's pod is %+v", i)
		}
	}
	ovs.DelPort("br-int", "vm1")
	ovs.DelPort("br-int-0003e8", "vm2")
	k.await("removal", func(h Host) bool { return h.Settled && len(h.Problems) == 0 })
	if after := contents(t, ovs); after != before {
		t.Errorf("the host had\n%s\nand has\n%s", before, after)
	}
}

func TestBridgesThatExistAreAdoptedAndGivenBack(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	ovs.AddBridge("br-int", 0xa1, "int-to-lan", "mine")
	ovs.Vsctl("clear", "bridge", "br-int", "fail_mode", "--", "set", "bridge", "br-int", "protocols=OpenFlow10", "external_ids:note=\"a b\"",
		"--", "set-controller", "br-int", "tcp:127.0.0.1:16999", servers[0])
	number := ovs.Vsctl("get", "interface", "int-to-lan", "ofport")
	ovs.Vsctl("set", "bridge", "br-int", "protocols=OpenFlow10,OpenFlow13") // for ovs-ofctl
	ovs.Ofctl("add-flow", "br-int", "table=3,priority=9,actions=drop")
	ovs.Vsctl("set", "bridge", "br-int", "protocols=OpenFlow10")
	before := contents(t, ovs)

	k := keep(t, ovs, 7)
	k.settle(want(t, withPhysical(ovs)))
	if after := ovs.Vsctl("get", "interface", "int-to-lan", "ofport"); after != number {
		t.Errorf("the port's number was %s and is %s", number, after)
	}
	// It had a controller before, so nothing drops its rules.
	if rules := ovs.Flows("br-int"); len(rules) != 1 || !strings.Contains(rules[0], "table=3") {
		t.Errorf("the bridge has the rules %q", rules)
	}
	got := contents(t, ovs)
	for _, text := range []string{"  controller tcp:127.0.0.1:16999 ", "  port mine protected={} external_ids={}", "br-int fail_mode={secure} protocols={OpenFlow10,OpenFlow13}", "kvnet-adopted"} {
		if !strings.Contains(got, text) {
			t.Errorf("%s is missing", text)
		}
	}
	if t.Failed() {
		t.Log(got)
	}

	k.settle(nil)
	if after := contents(t, ovs); after != before {
		t.Errorf("the host had\n%s\nand has\n%s", before, after)
	}
}

func TestFormerLeaderWritesNothing(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	older, newer := want(t, worker(), vxlan("1")), want(t, worker(), vxlan("2"))
	old := keep(t, ovs, 7)
	old.settle(older)
	next := keep(t, ovs, 8)
	next.settle(newer)
	right := contents(t, ovs)

	// The former leader goes on to want something, also with a new connection.
	old.Want(older)
	old.await("deposed", func(h Host) bool { return h.Reason == "a newer leader, of generation 8, manages the host" })
	again := keep(t, ovs, 7)
	again.Want(older)
	again.await("deposed", func(h Host) bool { return strings.HasPrefix(h.Reason, "a newer leader") })
	if got := contents(t, ovs); got != right {
		t.Errorf("the host had\n%s\nand has\n%s", right, got)
	}

	// A host that was left is left for former leaders, too.
	next.settle(nil)
	old.Want(newer)
	again.Want(newer)
	again.await("deposed", func(h Host) bool { return strings.HasPrefix(h.Reason, "a newer leader") })
	if got := contents(t, ovs); got != "" {
		t.Errorf("the host has\n%s", got)
	}
}

func TestTransactionOfAFormerLeaderFails(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	keep(t, ovs, 7).settle(want(t, worker()))
	before := contents(t, ovs)
	remote, _ := ovsdb.ParseRemote(ovs.Database())
	s, err := ovsdb.Dial(t.Context(), remote, ovsdb.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	// It doesn't know yet that it was overtaken.
	_, err = s.Transact(t.Context(), fence{cluster, 6}.wait(), ovsdb.Delete(tableBridge), ovsdb.Update(tableRoot, ovsdb.Row{"bridges": ovsdb.Set{}}))
	var refused *ovsdb.RefusedError
	if !errors.As(err, &refused) || !refused.Waited() || contents(t, ovs) != before {
		t.Errorf("error %v, and the host has\n%s", err, contents(t, ovs))
	}
}

func TestOfManyLeadersTheNewestWins(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	var newest *keeper
	for g := range uint64(8) {
		newest = keep(t, ovs, g+1)
		newest.Want(want(t, worker(), vxlan(fmt.Sprint(g+1))))
	}
	newest.settle(want(t, worker(), vxlan("8")))
	if got := ovs.Vsctl("get", "open_vswitch", ".", "external_ids:kvnet-term"); got != "\"8\"\n" {
		t.Errorf("the fence is %s", got)
	}
	if got := contents(t, ovs); strings.Count(got, "\nbr-int-0") != 1 || !strings.Contains(got, "\nbr-int-000008") {
		t.Errorf("the host has\n%s", got)
	}
}

func TestHostOfAnotherClusterIsLeftAlone(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	k := keep(t, ovs, 7)
	k.settle(want(t, worker()))
	k.stop()
	before := contents(t, ovs)
	var adopted atomic.Bool
	other := keep(t, ovs, 8, func(c *Config) {
		c.Cluster = "c2"
		c.Adopted = func(generation uint64) bool { return generation == 7 && adopted.Load() }
	})
	other.Want(want(t, worker(), vxlan("1")))
	h := other.await("reason", func(h Host) bool { return h.Reason != "" })
	if !strings.HasPrefix(h.Reason, "the host belongs to the kvnet cluster c1.") || contents(t, ovs) != before {
		t.Errorf("reason %q, and the host has\n%s", h.Reason, contents(t, ovs))
	}
	adopted.Store(true)
	other.await("take-over", func(h Host) bool { return h.Reason == "" })
	other.settle(nil)
	if left := ovs.Vsctl("list-br"); left != "" {
		t.Errorf("the former cluster's bridges stay: %s", left)
	}
}

func TestDatabaseIsRestartedInTheMiddle(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	k := keep(t, ovs, 7)
	var networks []*model.Network
	for i := range 5 {
		networks = append(networks, vxlan(fmt.Sprint(i+1)))
		k.Want(want(t, worker(), networks...))
		ovs.StopDatabase()
		k.await("reason", func(h Host) bool { return !h.Connected && strings.HasPrefix(h.Reason, "ovsdb at ") })
		ovs.StartDatabase()
	}
	k.settle(want(t, worker(), networks...))
	if got := strings.Count(contents(t, ovs), "\nbr-int-0"); got != 5 {
		t.Errorf("%d tenant bridges", got)
	}
}

func TestDeviceInABondIsLeftThere(t *testing.T) {
	t.Parallel()
	for _, intf := range []string{"eth9", "bond0"} {
		t.Run(intf, func(t *testing.T) {
			ovs := ovstest.Start(t)
			ovs.AddDevice("eth8")
			n := withPhysical(ovs)
			n.PhysIntfs[0].Intf = intf
			ovs.Vsctl("add-br", "br-lan", "--", "set", "bridge", "br-lan", "datapath_type=netdev", "--", "add-bond", "br-lan", "bond0", "eth8", "eth9")
			k := keep(t, ovs, 7)
			if h := k.settle(want(t, n)); len(h.Problems) > 0 {
				t.Errorf("problems %q", h.Problems)
			}
			if got := strings.Fields(ovs.Vsctl("list-ports", "br-lan")); !slices.Equal(got, []string{"bond0", "lan-to-int"}) {
				t.Errorf("the bridge has the ports %v", got)
			}
		})
	}
}

func TestMissingInterfaceIsNamed(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	n := worker()
	n.PhysIntfs = []model.PhysicalIntf{{Network: "lan", Intf: "eth77"}}
	k := keep(t, ovs, 7)
	h := k.settle(want(t, n))
	if text := h.Problems[0].String(); len(h.Problems) != 1 || !strings.HasPrefix(text, "bridge br-lan: port eth77: could not open network device eth77") {
		t.Errorf("problems %q", h.Problems)
	}
}

func TestHangingSwitchDaemonIsNamed(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	k := keep(t, ovs, 7)
	k.settle(want(t, worker()))
	resume := ovs.Pause()
	k.Want(want(t, worker(), vxlan("1")))
	h := k.await("reason", func(h Host) bool { return h.Reason != "" })
	if h.Reason != "ovs-vswitchd has not applied the OVSDB configuration: is it running?" || h.Settled || !h.Connected {
		t.Errorf("the host is %+v", h)
	}
	resume()
	k.await("the rest", func(h Host) bool { return h.Settled && h.Reason == "" })
}

func TestRefreshIsOneWrite(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	k := keep(t, ovs, 7)
	k.settle(want(t, worker()))
	count := func() (n int) {
		if _, err := fmt.Sscan(writes(ovs), &n); err != nil {
			t.Fatal(err)
		}
		return n
	}
	before := count()
	k.Refresh()
	k.await("refresh", func(Host) bool { return count() > before })
	k.settle(want(t, worker()))
	if after := count(); after != before+1 {
		t.Errorf("%d became %d", before, after)
	}
}

// One bridge that the database refuses doesn't stop the others.
func TestRefusedBridgeIsNamedAndTheOthersAreMade(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	k := keep(t, ovs, 7)
	all := want(t, worker(), vxlan("1"))
	all[0].Ports = []bridges.Port{{Name: "twice", Type: "patch"}, {Name: "twice", Type: "patch"}}
	k.Want(all)
	h := k.await("problem", func(h Host) bool { return len(h.Problems) > 0 && strings.Contains(contents(t, ovs), "br-tun ") })
	if text := h.Problems[0].String(); !strings.HasPrefix(text, "bridge br-int: the database refused the result of the transaction: constraint violation") {
		t.Errorf("problems %q", h.Problems)
	}
	k.settle(want(t, worker(), vxlan("1")))
}

// Somebody else may write the opposite again and again. The host and the log bear it.
func TestWritesAreSpaced(t *testing.T) {
	k := New(Config{})
	now := time.Unix(1, 0)
	writes := 0
	for range 10_000 { // 100 s
		if k.writes.AllowN(now, 1) {
			writes++
		}
		now = now.Add(10 * time.Millisecond)
	}
	if writes < 500 || writes > 600 {
		t.Errorf("%d writes in 100 s", writes)
	}
}
