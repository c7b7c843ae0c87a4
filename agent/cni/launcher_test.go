package cni

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
)

// newLauncher returns the call for a pod that forwards without a reverse path filter, and has a neighbour on eth0.
func (w *worker) newLauncher(name string) (call lab.CNICall, neighbour lab.CNICall) {
	w.t.Helper()
	call, neighbour = w.newPod(name), w.newPod("other")
	call.IfName = "pod1"
	call.Args = lab.PodArgs("virt-launcher-"+name, name+"-uid")
	w.must(lab.Veth(w.ctx, call.Container, "eth0", neighbour.Container, "eth0"))
	w.in(call.Container, `ip address add 10.244.0.2/24 dev eth0
		sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.default.rp_filter=0`)
	w.in(neighbour.Container, "ip address add 10.244.0.1/24 dev eth0; ip route add default via 10.244.0.2")
	return call, neighbour
}

func TestALauncherRoutesNothingForItsGuest(t *testing.T) {
	w := newWorker(t)
	c, neighbour := w.newLauncher("vm")
	w.add(c)
	service := harness.ServeUDP(t, neighbour.Container, netip.MustParseAddrPort("10.244.0.1:7"))
	// The first bridge is KubeVirt's for this interface. The second is like that of masquerade, and its guest sends the marker.
	for _, g := range []struct{ name, bridge, subnet string }{{"guest", "k6t-1", "10.10.0"}, {"marker", "k6t-eth0", "10.0.2"}} {
		guest := w.newPod(g.name).Container
		w.must(lab.Veth(w.ctx, c.Container, g.name, guest, "eth0"))
		w.in(c.Container, strings.NewReplacer("BRIDGE", g.bridge, "TAP", g.name, "NET", g.subnet).Replace(
			"ip link add BRIDGE type bridge; ip link set TAP master BRIDGE; ip address add NET.1/24 dev BRIDGE; ip link set BRIDGE up"))
		w.in(guest, strings.ReplaceAll("ip address add NET.2/24 dev eth0; ip route add default via NET.1", "NET", g.subnet))
		if g.name == "marker" {
			w.must(probe.AskUDP(w.ctx, guest, 0, service.Address))
			continue
		}
		conn, err := guest.Dial(w.ctx, "udp", service.Address.String())
		w.must(err)
		defer conn.Close()
		_, err = conn.Write([]byte("x"))
		w.must(err)
	}
	for _, peer := range service.Peers() {
		if peer.Addr() != netip.MustParseAddr("10.0.2.2") {
			t.Errorf("the pod has routed a datagram from %s", peer)
		}
	}
}

func TestTheFirstInterfaceWithClusterIngressHasIt(t *testing.T) {
	w := newWorker(t)
	first, _ := w.newLauncher("vm")
	first.Config["clusterIngress"] = true
	second := first
	second.IfName = "pod2"
	a, b := w.add(first), w.add(second)
	ingress := strings.Trim(w.sh("ovs-vsctl get interface "+a+" external_ids:kvnet-cluster-ingress"), `"`)
	w.expectPorts("after ADD", a, b, ingress)
	w.run("CHECK", first)
	w.run("DEL", second)
	w.expectPorts("after DEL of the second", a, ingress)
	w.run("DEL", first)
	w.expectPorts("after DEL of the first")

	plain := w.newPod("plain")
	plain.IfName = "net1"
	plain.Config["clusterIngress"] = true
	w.expectPorts("a pod that is no launcher", w.add(plain))
}

// The kernel refuses to replace a table that another process owns. That stands in for a missing module.
func TestAVMStartsIfTheKernelRefusesAnOptionalTable(t *testing.T) {
	w := newWorker(t)
	c, _ := w.newLauncher("vm")
	c.Config["clusterIngress"] = true
	owner := c.Container.Command(w.ctx, "nft", "--interactive")
	commands, err := owner.StdinPipe()
	w.must(err)
	w.must(owner.Start())
	defer func() { w.must(errors.Join(commands.Close(), owner.Wait())) }()
	for _, table := range []string{"bridge kvnet-pod1", "netdev kvnet-ingress", "inet kvnet-loopback"} {
		_, err := fmt.Fprintf(commands, "add table %s { flags owner; }\n", table)
		w.must(err)
		harness.Eventually(t, time.Minute, "nft adds "+table, func() error { return c.Container.Command(w.ctx, "nft", "list table "+table).Run() })
	}
	w.add(c)
	w.run("CHECK", c)
}
