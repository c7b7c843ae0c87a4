package cni

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
	"kvnet/internal/test/testsample"
)

// podIn returns the call for the interface net1 of a pod in blue. Its eth0 has a /32, and leads to the namespace node.
func (w *worker) podIn(name string) (c lab.CNICall, node *netns.NS) {
	c = w.newPod(name)
	c.Args = strings.ReplaceAll(c.Args, "=default", "=blue")
	c.IfName = "net1"
	c.Config["attachPods"] = true
	node, err := w.lab.AddNamespace(w.ctx, name+"-node")
	w.must(err)
	w.must(lab.Veth(w.ctx, c.Container, "eth0", node, "pod"))
	w.in(c.Container, "ip address add 10.244.0.5/32 dev eth0; ip route add 10.244.9.1 dev eth0; ip route add default via 10.244.9.1")
	w.in(node, "ip address add 10.244.9.1/32 dev pod; ip address add 10.10.0.200/32 dev lo; ip route add 10.244.0.5 dev pod src 10.10.0.200")
	return c, node
}

// storedResponse returns the sample that has 10.10.0.5 and fd00:10::a0a:5.
func (w *worker) storedResponse() string {
	text, err := os.ReadFile("../../southbound/externalids/testdata/format-1-ip.json")
	w.must(err)
	return strings.TrimSpace(string(text))
}

// addWith runs ADD, and responds as the leader. Before that it calls each hook with the switch port.
func (w *worker) addWith(c lab.CNICall, response string, hooks ...func(port string)) (result string, err error) {
	port := attachment{"lab", c.Container.Name, c.IfName}.hostName()
	var out []byte
	var adding sync.WaitGroup
	adding.Go(func() { out, err = w.CNI(w.ctx, "ADD", c) })
	w.sh("ovs-vsctl --timeout 60 wait-until interface " + port + " external_ids:kvnet-ip-request=true")
	for _, hook := range hooks {
		hook(port)
	}
	w.sh(fmt.Sprintf("ovs-vsctl set interface %s 'external_ids:kvnet-ip=%q'", port, response))
	adding.Wait()
	return string(out), err
}

// expectText requires all parts, and none of those that begin with "!".
func (w *worker) expectText(text string, parts ...string) {
	w.t.Helper()
	for _, part := range parts {
		if rest, not := strings.CutPrefix(part, "!"); strings.Contains(text, rest) == not {
			w.t.Errorf("want %q in:\n%s", part, text)
		}
	}
}

func TestAPodGetsItsAddressesAndKeepsItsPodNetwork(t *testing.T) {
	w := newWorker(t)
	c, node := w.podIn("web")
	var sent *probe.Capture
	result, err := w.addWith(c, w.storedResponse(), func(port string) {
		var err error
		sent, err = probe.StartCapture(w.NS, port)
		w.must(err)
		t.Cleanup(func() { _, _ = sent.Stop() })
	})
	w.must(err)
	testenv.Until(t, "both addresses are announced", func() bool {
		announced := map[string]bool{}
		for _, frame := range sent.Frames() {
			if arp, ok := frame.Packet().Layer(layers.LayerTypeARP).(*layers.ARP); ok {
				announced[net.IP(arp.DstProtAddress).String()] = true
			}
			if na, ok := frame.Packet().Layer(layers.LayerTypeICMPv6NeighborAdvertisement).(*layers.ICMPv6NeighborAdvertisement); ok {
				announced[na.TargetAddress.String()] = na.Override()
			}
		}
		return announced["10.10.0.5"] && announced["fd00:10::a0a:5"]
	})
	w.expectText(result, "10.10.0.5/24", "fd00:10::a0a:5/64", "02:00:00:00:00:05", "10.20.0.0/24", "!10.244.0.0")
	w.expectText(w.sh("ovs-vsctl --bare --columns=external_ids list interface"), "kvnet-omitted-routes=10.244.0.0/")
	w.expectText(w.in(c.Container, "ip address show net1; sysctl net.ipv6.conf.net1.accept_ra"), "fe80::ff:fe00:5", "!tentative", "accept_ra = 0")
	for query, want := range map[string]string{
		"192.0.2.1": "eth0", "10.244.0.9": "eth0", "10.20.0.9": "via 10.10.0.1", "fd00:20::9": "via fd00:10::1",
		"192.0.2.1 from 10.10.0.5": "via 10.10.0.1", "2001:db8::1 from fd00:10::a0a:5": "via fd00:10::1", "10.10.0.9 from 10.10.0.5": "!via",
	} {
		w.expectText(w.in(c.Container, "ip route get "+query), want)
	}
	// The node's address is in the network.
	w.must(probe.Ping(w.ctx, node, netip.MustParseAddr("10.244.0.5")))

	second := c
	second.IfName = "net2"
	_, err = w.addWith(second, `{"network":"blue/db","mac":"02:00:00:00:00:06","subnets":[{"prefix":"10.20.0.0/24","address":"10.20.0.6","gateway":"10.20.0.1","routes":["10.10.0.0/24"]},`+
		`{"prefix":"fd00:20::/64","address":"fd00:20::6","gateway":"fe80::1"}]}`)
	w.must(err)
	w.expectText(w.in(c.Container, "ip route get 10.20.0.9; ip route get 10.10.0.9"), "net1", "net2", "!via")

	// The DEL after a failed ADD must not take the rules of another attachment with that interface name.
	duplicate := c
	duplicate.Config = map[string]any{"name": "other", "attachPods": true}
	w.expectError("ADD", duplicate, types.ErrInternal, "already")
	w.run("DEL", duplicate)
	const rules = "nft list ruleset; ip rule; ip -6 rule"
	w.expectText(w.in(c.Container, rules), `oifname "net1" drop`, "from 10.10.0.5")
	w.run("DEL", c)
	w.expectText(w.in(c.Container, rules), "!net1", "!10.10.0.", "!fd00:10", `oifname "net2" drop`, "from 10.20.0.6")
}

func TestProbesOutlastTheDefaultRouteOfMultus(t *testing.T) {
	w := newWorker(t)
	c, node := w.podIn("web")
	w.in(c.Container, "ip route del default")
	_, err := w.addWith(c, w.storedResponse())
	w.must(err)
	w.in(c.Container, "ip route add default via 10.10.0.1")
	w.must(probe.Ping(w.ctx, node, netip.MustParseAddr("10.244.0.5")))
}

func TestARefusedPodKeepsNoInterface(t *testing.T) {
	w := newWorker(t)
	c, _ := w.podIn("web")
	for response, want := range map[string]string{
		`{"refusal":"the pool is full"}`: "interface net1: the pool is full",
		`[`:                              "read the leader's response",
		strings.ReplaceAll(w.storedResponse(), "10.10.0.", "10.244.0."): "overlaps 10.244.0.5/32",
		strings.ReplaceAll(w.storedResponse(), "10.10.0.", "10.244.9."): "overlaps 10.244.9.1/32",
	} {
		_, err := w.addWith(c, response)
		w.expectText(fmt.Sprint(err), want)
	}
	for _, name := range []string{"eth0", "all", "net%d"} {
		named := c
		named.IfName = name
		w.expectError("ADD", named, types.ErrInvalidNetworkConfig, name)
	}
	impatient := c
	impatient.Args += shortLeaderTimeout
	w.expectError("ADD", impatient, types.ErrTryAgainLater, "has sent no address")

	// No other process can write a table with an owner.
	owner := c.Container.Command(w.ctx, "nft", "-i")
	commands, err := owner.StdinPipe()
	w.must(errors.Join(err, owner.Start()))
	_, err = fmt.Fprintf(commands, "add table inet kvnet-%s { flags owner; }\n", attachment{"lab", c.Container.Name, c.IfName}.hostName())
	w.must(err)
	testenv.Until(t, "the table", func() bool { return w.in(c.Container, "nft list tables") != "" })
	w.expectError("ADD", c, types.ErrInternal, "cannot keep the pod from forwarding")
	w.must(errors.Join(commands.Close(), owner.Wait()))
	w.expectPorts("after all refusals")
}

func TestOnlyAPlainPodAsksForAddresses(t *testing.T) {
	w := newWorker(t)
	launcher, _ := w.podIn("virt-launcher-a")
	container, _ := w.podIn("container")
	container.Args = "MAC=02:00:00:00:00:07"
	handWritten, _ := w.podIn("web")
	delete(handWritten.Config, "attachPods")
	for _, c := range []lab.CNICall{launcher, container, handWritten} {
		w.expectText(w.sh("ovs-vsctl get interface "+w.add(c)+" external_ids"), "!kvnet-ip")
	}
	ignored, _ := w.podIn("ignored")
	result, err := w.addWith(ignored, "{}")
	w.must(err)
	w.expectText(result, "net1", "!ips")
}

func TestAPodWithTheNameOfALauncherGetsItsAddresses(t *testing.T) {
	w := newWorker(t)
	w.sh(leaderAssignsMACs)
	c, node := w.podIn("virt-launcher-tools")
	c.Config["clusterIngress"] = true
	var leader sync.WaitGroup
	defer leader.Wait()
	leader.Go(func() {
		port := attachment{"lab", c.Container.Name, c.IfName}.hostName()
		w.sh("ovs-vsctl --timeout 60 wait-until interface " + port + " external_ids:kvnet-mac-request=true")
		w.sh("ovs-vsctl set interface " + port + ` 'external_ids:kvnet-mac-refusal="no VirtualMachineInstance owns the pod"'`)
	})
	result, err := w.addWith(c, w.storedResponse())
	w.must(err)
	w.expectText(result, "10.10.0.5/24", "fd00:10::a0a:5/64")
	w.expectText(w.in(c.Container, "nft list tables; ip link"), "!ingress", "!kvnet-loopback", "!k6t", "!bridge", "!kvnet0")
	w.must(probe.Ping(w.ctx, node, netip.MustParseAddr("10.244.0.5")))
}

func TestWaitingPodsLeaveSlotsToLaunchers(t *testing.T) {
	socket := testsample.ServeDatabase(t, "../localswitch/testdata/format-1-v0.6.0/kvnet-conf.backup")
	var got []bool
	for _, first := range []int{launcherSlots, launcherSlots, launcherSlots, 0, 0, 0} {
		db, err := connect(t.Context(), "unix:"+socket)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(db.close)
		db.firstSlot = first
		got = append(got, db.takeWaitingSlot(t.Context()) == nil)
	}
	if want := []bool{true, true, false, true, true, false}; !slices.Equal(got, want) {
		t.Errorf("three pods and three launchers may wait: %v, want %v", got, want)
	}
}
