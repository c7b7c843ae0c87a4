package agent

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"kvnet/agent/host/filter"
	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/internal/test/testenv"
)

// network is a pod behind node a, which has a link to node b. Addresses end in the node's number.
type network struct {
	t         *testing.T
	ctx       context.Context
	lab       *lab.Lab
	pod, a, b *netns.NS
	// vteps make b a VTEP outside the cluster, which has no filter.
	vteps []netip.Prefix
}

func (n network) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n network) shell(ns *netns.NS, script string) {
	n.t.Helper()
	if out, err := ns.Command(n.ctx, "sh", "-ec", script).CombinedOutput(); err != nil {
		n.t.Fatalf("%s: %v: %s", script, err, out)
	}
}

func newNetwork(t *testing.T) network {
	harness.NeedRoot(t)
	n := network{t: t, lab: harness.Lab(t), ctx: harness.Context(t, 5*time.Minute)}
	for name, ns := range map[string]**netns.NS{"pod": &n.pod, "a": &n.a, "b": &n.b} {
		var err error
		*ns, err = n.lab.AddNamespace(n.ctx, name)
		n.must(err)
	}
	n.must(lab.Veth(n.ctx, n.pod, "eth0", n.a, "pod0"))
	n.must(lab.Veth(n.ctx, n.a, "eth0", n.b, "eth0"))
	const noChecks = "for f in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 >$f; done\n"
	n.shell(n.pod, `ip address add 10.244.0.2/24 dev eth0; ip address add 10.0.0.3/32 dev lo; ip route add default via 10.244.0.1`)
	n.shell(n.a, noChecks+`ip address add 10.244.0.1/24 dev pod0; ip address add 10.0.0.1/24 dev eth0
		echo 1 >/proc/sys/net/ipv4/ip_forward
		nft add table ip pods
		nft add chain ip pods out '{ type nat hook postrouting priority srcnat; }'
		nft add rule ip pods out ip saddr 10.244.0.0/24 masquerade`)
	n.shell(n.b, noChecks+`ip address add 10.0.0.2/24 dev eth0; ip address add 10.0.0.4/24 dev eth0; ip address add 10.0.0.200/32 dev eth0
		nft add table ip services
		nft add chain ip services in '{ type nat hook prerouting priority dstnat; }'
		nft add rule ip services in udp dport 30000 dnat to 10.0.0.2:4790`)
	return n
}

// path is a packet's way. An empty source is chosen by the kernel.
type path struct {
	from, to                      *netns.NS
	protocol, source, destination string
	listen                        string // the port at which it arrives
}

// arrives sends a packet, and then a marker to a port that is no tunnel's, on the same way.
func (n network) arrives(p path) bool {
	n.t.Helper()
	host, _, err := net.SplitHostPort(p.destination)
	if err != nil {
		host = p.destination // of GRE
	}
	udp := "udp4"
	if strings.Contains(host, ":") {
		udp = "udp6"
	}
	listen := func(protocol, address string) (conn net.PacketConn) {
		// A process that another test starts holds the previous call's socket until its exec.
		harness.Eventually(n.t, harness.Timeout, "listen on "+address, func() error {
			return p.to.Bind(func() (err error) {
				conn, err = net.ListenPacket(protocol, address)
				return err
			})
		})
		return conn
	}
	send := func(protocol, address string) {
		n.must(p.from.Do(func() error {
			var dialer net.Dialer
			if p.source != "" {
				dialer.LocalAddr = &net.UDPAddr{IP: net.ParseIP(p.source)}
			}
			conn, err := dialer.Dial(protocol, address)
			if err != nil {
				return err
			}
			defer conn.Close()
			_, err = conn.Write(make([]byte, 16))
			return err
		}))
	}
	received := func(conn net.PacketConn, wait time.Duration) bool {
		n.must(conn.SetReadDeadline(time.Now().Add(wait)))
		_, _, err := conn.ReadFrom(make([]byte, 100))
		return err == nil
	}
	target, marker := listen(p.protocol, p.listen), listen(udp, ":7")
	defer target.Close()
	defer marker.Close()
	for range 3 {
		send(p.protocol, p.destination)
		send(udp, net.JoinHostPort(host, "7"))
		if !received(marker, harness.Timeout) {
			n.t.Fatalf("the marker to %s did not arrive", host)
		}
	}
	return received(target, 100*time.Millisecond)
}

type filterCase struct {
	name string
	path
	dropped bool
}

// checkFilter sends each packet without the filter and then with it. The nodes are 10.0.X.1 to 10.0.X.100, and 2001:db8::1 to ::4.
func (n network) checkFilter(dropDNAT bool, cases []filterCase) {
	n.t.Helper()
	for _, c := range cases {
		if !n.arrives(c.path) {
			n.t.Fatalf("%s does not arrive even without the filter", c.name)
		}
	}
	rules := filter.Rules{UDPPorts: []uint16{4790}, TCPPorts: []uint16{7471}, DropDNAT: dropDNAT, VTEPs: n.vteps}
	for i := range 4 {
		rules.Nodes = append(rules.Nodes, netip.MustParseAddr(fmt.Sprint("2001:db8::", 1+i)))
	}
	for i := range 5000 { // a large cluster
		rules.Nodes = append(rules.Nodes, netip.MustParseAddr(fmt.Sprintf("10.0.%d.%d", i/100, 1+i%100)))
	}
	nodes := []*netns.NS{n.a}
	if n.vteps == nil {
		nodes = append(nodes, n.b)
	}
	for _, node := range nodes {
		n.must(node.Do(func() error {
			_, err := filter.Apply(rules)
			return err
		}))
	}
	for _, c := range cases {
		if arrives := n.arrives(c.path); arrives == c.dropped {
			n.t.Errorf("%s: arrives is %t", c.name, arrives)
		}
	}
}

// podCases are the packets of the pod and of node a.
func (n network) podCases() []filterCase {
	return []filterCase{
		{"a masqueraded pod to a node", path{n.pod, n.b, "udp4", "", "10.0.0.2:4790", ":4790"}, true},
		{"the same with GRE", path{n.pod, n.b, "ip4:47", "", "10.0.0.2", ""}, true},
		{"the same to a virtual IP of the node", path{n.pod, n.b, "udp4", "", "10.0.0.200:4790", ":4790"}, true},
		{"the same through a node port", path{n.pod, n.b, "udp4", "", "10.0.0.2:30000", ":4790"}, true},
		{"a pod with a node's address to another node", path{n.pod, n.b, "udp4", "10.0.0.3", "10.0.0.2:4790", ":4790"}, true},
		{"a pod with a node's address to its own node", path{n.pod, n.a, "udp4", "10.0.0.3", "10.0.0.1:4790", ":4790"}, true},
		{"a pod to another port", path{n.pod, n.b, "udp4", "", "10.0.0.2:4789", ":4789"}, false},
		{"a node to a node", path{n.a, n.b, "udp4", "", "10.0.0.2:4790", ":4790"}, false},
		{"the same with GRE", path{n.a, n.b, "ip4:47", "", "10.0.0.4", ""}, false}, // the pod's NAT entry has 10.0.0.2
	}
}

// addIPv6 gives the network the same layout in IPv6.
func (n network) addIPv6() {
	const addresses = `add() { dev=$1; shift; for a; do ip address add $a dev $dev nodad; done; }
		`
	n.shell(n.pod, addresses+`add eth0 fd00::2/64; add lo "2001:db8::3/128 preferred_lft 0"; ip -6 route add default via fd00::1`)
	n.shell(n.a, addresses+`add pod0 fd00::1/64; add eth0 2001:db8::1/64
		echo 1 >/proc/sys/net/ipv6/conf/all/forwarding
		nft add table ip6 pods
		nft add chain ip6 pods out '{ type nat hook postrouting priority srcnat; }'
		nft add rule ip6 pods out ip6 saddr fd00::/64 masquerade`)
	n.shell(n.b, addresses+`add eth0 2001:db8::2/64 2001:db8::4/64 2001:db8::200/128
		nft add table ip6 services
		nft add chain ip6 services in '{ type nat hook prerouting priority dstnat; }'
		nft add rule ip6 services in udp dport 30000 dnat to '[2001:db8::2]:4790'`)
}

func TestFilterTreatsVTEPsAsNodes(t *testing.T) {
	t.Parallel()
	n := newNetwork(t)
	n.vteps = []netip.Prefix{netip.MustParsePrefix("10.0.0.192/27")}
	n.shell(n.pod, "ip address add 10.0.0.201/32 dev lo")
	n.checkFilter(true, []filterCase{
		{"a masqueraded pod to a VTEP", path{n.pod, n.b, "udp4", "", "10.0.0.200:4790", ":4790"}, true},
		{"a pod with a VTEP's address to its own node", path{n.pod, n.a, "udp4", "10.0.0.201", "10.0.0.1:4790", ":4790"}, true},
		{"a pod to another port of a VTEP", path{n.pod, n.b, "udp4", "", "10.0.0.200:4789", ":4789"}, false},
		{"a node to a VTEP", path{n.a, n.b, "udp4", "", "10.0.0.200:4790", ":4790"}, false},
		{"a VTEP to a node", path{n.b, n.a, "udp4", "10.0.0.200", "10.0.0.1:4790", ":4790"}, false},
	})
}

func TestFilterCoversIPv6(t *testing.T) {
	t.Parallel()
	n := newNetwork(t)
	n.addIPv6()
	n.checkFilter(true, []filterCase{
		{"a masqueraded pod to a node", path{n.pod, n.b, "udp6", "", "[2001:db8::2]:4790", ":4790"}, true},
		{"the same with GRE", path{n.pod, n.b, "ip6:47", "", "2001:db8::2", ""}, true},
		{"the same to a virtual IP of the node", path{n.pod, n.b, "udp6", "", "[2001:db8::200]:4790", ":4790"}, true},
		{"the same through a node port", path{n.pod, n.b, "udp6", "", "[2001:db8::2]:30000", ":4790"}, true},
		{"a pod with a node's address to another node", path{n.pod, n.b, "udp6", "2001:db8::3", "[2001:db8::2]:4790", ":4790"}, true},
		{"a pod with a node's address to its own node", path{n.pod, n.a, "udp6", "2001:db8::3", "[2001:db8::1]:4790", ":4790"}, true},
		{"a pod to another port", path{n.pod, n.b, "udp6", "", "[2001:db8::2]:4789", ":4789"}, false},
		{"a node to a node", path{n.a, n.b, "udp6", "", "[2001:db8::2]:4790", ":4790"}, false},
	})
}

// needSysctl skips a test unless the kernel has a feature's settings.
func (n network) needSysctl(name string) {
	n.t.Helper()
	if n.a.Command(n.ctx, "test", "-e", "/proc/sys/"+name).Run() != nil {
		testenv.SkipUntilRelease(n.t, "make test-release PARTS=modules, whose kernel has "+name)
	}
}

func TestFilterWorksWhereTheNodesAddressIsOnALinuxBridge(t *testing.T) {
	harness.Long(t)
	for name, netfilter := range map[string]int{"without br_netfilter": 0, "with br_netfilter": 1} {
		t.Run(name, func(t *testing.T) {
			n := newNetwork(t)
			if netfilter == 1 {
				n.needSysctl("net/bridge")
			}
			vm, err := n.lab.AddNamespace(n.ctx, "vm")
			n.must(err)
			n.must(lab.Veth(n.ctx, vm, "eth0", n.a, "vm0"))
			n.shell(vm, "ip address add 10.0.0.150/24 dev eth0")
			n.shell(n.a, fmt.Sprintf(`ip link add br0 up type bridge
				ip address flush dev eth0; ip link set eth0 master br0; ip link set vm0 master br0; ip address add 10.0.0.1/24 dev br0
				[ ! -e /proc/sys/net/bridge ] || echo %d >/proc/sys/net/bridge/bridge-nf-call-iptables
				nft add chain ip pods in '{ type nat hook prerouting priority dstnat; }'
				nft add rule ip pods in ip daddr 10.0.0.1 udp dport 30001 dnat to 10.0.0.2:4790
				nft add rule ip pods in ip saddr 10.0.0.150 ip daddr 10.0.0.1 udp dport 7 dnat to 10.0.0.2
				nft add rule ip pods out ct status dnat masquerade`, netfilter))
			n.checkFilter(true, append(n.podCases(), []filterCase{
				{"a node to the node with the bridge", path{n.b, n.a, "udp4", "", "10.0.0.1:4790", ":4790"}, false},
				{"a VM across the bridge to an external host", path{vm, n.b, "udp4", "", "10.0.0.200:4790", ":4790"}, false},
				{"the same with GRE", path{vm, n.b, "ip4:47", "", "10.0.0.200", ""}, false},
				{"an external host across the bridge to a VM", path{n.b, vm, "udp4", "10.0.0.200", "10.0.0.150:4790", ":4790"}, false},
				{"a node across the bridge to a VM", path{n.b, vm, "udp4", "", "10.0.0.150:4790", ":4790"}, false},
				{"a VM through a node port that masquerades", path{vm, n.b, "udp4", "", "10.0.0.1:30001", ":4790"}, true},
			}...))
		})
	}
}

func TestFilterIsNotBypassedByIPVS(t *testing.T) {
	harness.Long(t)
	for name, dropDNAT := range map[string]bool{"in Kubernetes": true, "elsewhere": false} {
		t.Run(name, func(t *testing.T) {
			n := newNetwork(t)
			n.needSysctl("net/ipv4/vs")
			const setup = `echo 1 >/proc/sys/net/ipv4/vs/conntrack # as kube-proxy does
				serve() { ipvsadm -A -u $1 -s rr; ipvsadm -a -u $1 -r $2 -m; }
				`
			n.shell(n.a, setup+`ip address add 10.96.0.2/32 dev lo; ip address add 10.96.0.1/32 dev lo; ip address add 10.0.0.201/24 dev eth0
				serve 10.96.0.2:53 10.0.0.2:4790; serve 10.96.0.2:54 10.0.0.2:4789; serve 10.96.0.2:7 10.0.0.2:7
				serve 10.96.0.1:53 10.0.0.1:4790; serve 10.96.0.1:7 10.0.0.1:7`)
			n.shell(n.b, setup+"serve 10.0.0.2:30002 10.0.0.2:4790")
			cases := []filterCase{
				{"a masqueraded pod to a Service whose endpoint is another node", path{n.pod, n.b, "udp4", "", "10.96.0.2:53", ":4790"}, true},
				{"the same with a node's address", path{n.pod, n.b, "udp4", "10.0.0.3", "10.96.0.2:53", ":4790"}, true},
				{"a pod to a Service with another port", path{n.pod, n.b, "udp4", "", "10.96.0.2:54", ":4789"}, false},
				{"a node to a node", path{n.a, n.b, "udp4", "", "10.0.0.2:4790", ":4790"}, false},
				{"the same from another address of the host", path{n.a, n.b, "udp4", "10.0.0.201", "10.0.0.2:4790", ":4790"}, false},
			}
			if dropDNAT {
				cases = append(cases, []filterCase{
					{"a pod with a node's address to a Service whose endpoint is its own node", path{n.pod, n.a, "udp4", "10.0.0.3", "10.96.0.1:53", ":4790"}, true},
					{"a masqueraded pod through another node's node port", path{n.pod, n.b, "udp4", "", "10.0.0.2:30002", ":4790"}, true},
				}...)
			}
			n.checkFilter(dropDNAT, cases)
		})
	}
}

func TestFilterDropsOnlyTunnelPacketsThatPodsCanForge(t *testing.T) {
	t.Parallel()
	n := newNetwork(t)
	n.checkFilter(true, n.podCases())

	// STT looks like TCP.
	ctx, cancel := context.WithCancel(n.ctx)
	defer cancel()
	dropped := func() (packets uint64) {
		n.must(n.a.Do(func() error {
			packets = filter.Dropped()
			return nil
		}))
		return packets
	}
	before, done := dropped(), make(chan error, 1)
	go func() {
		_, err := n.pod.Dial(ctx, "tcp4", "10.0.0.2:7471")
		done <- err
	}()
	harness.Eventually(t, harness.Timeout, "the SYN is dropped", func() error {
		if dropped() == before {
			return fmt.Errorf("the counter is still %d", before)
		}
		return nil
	})
	cancel()
	if err := <-done; err == nil {
		t.Error("the connection was opened although its SYN was dropped")
	}
}

func TestTunnelPacketsBetweenNodesLeaveNoConntrackEntries(t *testing.T) {
	t.Parallel()
	n := newNetwork(t)
	rules := filter.Rules{UDPPorts: []uint16{4790}, Nodes: []netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")}}
	nodes := map[string]*netns.NS{"sender": n.a, "receiver": n.b}
	for _, node := range nodes {
		n.must(node.Do(func() error {
			_, err := filter.Apply(rules)
			return err
		}))
		n.shell(node, `nft add table ip watch
			nft add set ip watch tracked '{ type inet_service; flags dynamic; }'
			for hook in input output; do
				nft add chain ip watch $hook "{ type filter hook $hook priority 0; }"
				nft add rule ip watch $hook ct state != untracked add @tracked '{ udp dport }'
			done`)
	}
	for _, port := range []string{":4790", ":4789"} {
		if !n.arrives(path{n.a, n.b, "udp4", "", "10.0.0.2" + port, port}) {
			t.Fatalf("the packet to %s did not arrive", port)
		}
	}
	for name, node := range nodes {
		out, err := node.Command(n.ctx, "nft", "list", "set", "ip", "watch", "tracked").CombinedOutput()
		n.must(err)
		if tracked := string(out); strings.Contains(tracked, "4790") || !strings.Contains(tracked, "4789") {
			t.Errorf("the %s must track port 4789 and not the tunnel port 4790:\n%s", name, out)
		}
	}
}
