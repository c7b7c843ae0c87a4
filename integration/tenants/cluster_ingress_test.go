package tenants

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/model"
	"kvnet/northbound/api"
)

// launcher is a VM's pod with KubeVirt's bridge binding, and another pod on its link of the pod network.
type launcher struct {
	pod, client, guest *host
	bridgeMAC          net.HardwareAddr
}

var (
	launcherIP = netip.MustParseAddr("10.244.0.2")
	clientIP   = netip.MustParseAddr("10.244.0.1")
)

// podMTU is smaller than that of the VMs.
const podMTU = 1300

func (s *site) addEmptyHost(role string) *lab.Host {
	s.t.Helper()
	name := s.newName(role)
	ns, err := s.AddNamespace(s.ctx, name)
	s.must(err)
	return &lab.Host{NS: ns, Name: name}
}

// addRootlessPod returns a network namespace that belongs to a user namespace of its own.
func (s *site) addRootlessPod() *lab.Host {
	s.t.Helper()
	pod := s.addEmptyHost("pod")
	owner := exec.CommandContext(s.ctx, "sleep", "infinity")
	root := []syscall.SysProcIDMap{{Size: 1}}
	owner.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET, UidMappings: root, GidMappings: root}
	err := owner.Start()
	if errors.Is(err, syscall.EPERM) {
		s.t.Skip("user namespaces are forbidden here, as in any chroot")
	}
	s.must(err)
	defer func() {
		s.must(owner.Process.Kill())
		_ = owner.Wait() // it reports the signal
	}()
	s.must(pod.NS.Delete())
	s.must(netns.IP(s.ctx, "netns", "attach", pod.NS.Name, strconv.Itoa(owner.Process.Pid)))
	return pod
}

// addLauncher starts a VM whose pod forwards and has no reverse path filter, as it inherits that from many hosts.
func (s *site) addLauncher(pod *lab.Host, n *network, worker string, last int, groups ...string) launcher {
	s.t.Helper()
	client := s.addEmptyHost("client")
	guest := s.addEmptyHost("guest")
	mac, ip := s.newMAC(), n.address4(last)
	l := launcher{bridgeMAC: s.newMAC()}
	s.must(lab.Veth(s.ctx, pod.NS, "eth0", client.NS, "eth0"))
	s.must(pod.Batch(s.ctx, fmt.Sprintf("link set eth0 mtu %d\naddress add %s/24 dev eth0\nroute add default via %s\n", podMTU, launcherIP, clientIP)))
	// As behind a NodePort, the client knows nothing of the small MTU.
	s.must(client.Batch(s.ctx, fmt.Sprintf("address add %s/24 dev eth0\nroute add %s/32 dev eth0 mtu %d advmss 1460\n", clientIP, launcherIP, podMTU)))
	l.pod, l.client = s.newHost(pod, mac.String(), launcherIP.String()), s.newHost(client, mac.String(), clientIP.String())
	s.output(l.pod, "sysctl", "-w", "net.ipv4.ip_forward=1", "net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.default.rp_filter=0")

	config := object{"mtu": n.body["mtu"], "clusterIngress": n.body["clusterIngress"]}
	call := lab.CNICall{Binary: s.Binary, Container: pod.NS, IfName: "pod1", Args: "MAC=" + mac.String(), Config: config}
	_, err := s.Node(worker).CNI(s.ctx, "ADD", call)
	s.must(err)
	s.t.Cleanup(func() {
		_, err := s.Node(worker).CNI(s.ctx, "DEL", call)
		s.must(err)
	})
	s.must(lab.Veth(s.ctx, pod.NS, "tap1", guest.NS, "eth0"))
	s.must(pod.Batch(s.ctx, fmt.Sprintf(`link add k6t-1 address %[1]s type bridge
link set pod1 down
link set pod1 name 1-nic
link set 1-nic address %[1]s master k6t-1 up
link set tap1 master k6t-1
link set k6t-1 up
`, l.bridgeMAC)))
	s.must(guest.Batch(s.ctx, fmt.Sprintf("link set eth0 address %s mtu 1400\naddress add %s/24 dev eth0\nroute add default via %s\n", mac, ip, n.address4(1))))
	l.guest = s.newHost(guest, mac.String(), ip.String())
	l.guest.port = testbed.PortBody(guest.Name, n.id, mac.String(), ip.String(), "", groups...)
	s.create("port", mac.String(), l.guest.port)
	return l
}

// masqueradeIP is a guest's address on an interface with masquerade.
var masqueradeIP = netip.MustParseAddr("10.0.2.2")

// addMasquerade gives a guest a second interface, as KubeVirt's masquerade binding does for one declared port. It
// checks that connections pass that interface in both directions.
func (s *site) addMasquerade(l launcher) {
	s.t.Helper()
	const port = 2222
	s.must(lab.Veth(s.ctx, l.pod.NS, "tap0", l.guest.NS, "eth1"))
	s.must(l.pod.Batch(s.ctx, `link add k6t-eth0 type bridge
link set tap0 master k6t-eth0
address add 10.0.2.1/24 dev k6t-eth0
link set k6t-eth0 up
`))
	s.must(l.guest.Batch(s.ctx, fmt.Sprintf("address add %s/24 dev eth1\nroute add %s/32 via 10.0.2.1\n", masqueradeIP, clientIP)))
	s.output(l.pod, "nft", fmt.Sprintf(`table ip nat {
		chain prerouting { type nat hook prerouting priority -100; iifname eth0 tcp dport %d dnat to %s; }
		chain postrouting { type nat hook postrouting priority 100; ip saddr %[2]s masquerade; }
	}`, port, masqueradeIP))
	harness.ServeTCP(s.t, l.guest.NS, netip.AddrPortFrom(masqueradeIP, port))
	_, err := probe.AskTCP(s.within(timeout), l.client.NS, 0, netip.AddrPortFrom(launcherIP, port))
	s.must(err)
	s.expectConnection(l.guest, clientIP, l.client, launcherIP)
}

func clusterRule(protocol string, port int) object {
	return object{"direction": "ingress", "protocol": protocol, "portRangeMin": port, "portRangeMax": port, "cluster": true}
}

func (s *site) expectClusterTrace(vm *host, works bool, text string) {
	s.t.Helper()
	r := s.request(http.MethodGet, fmt.Sprintf("/kvnet/v1/trace?from=cluster&to=%s&tcp=%d", vm.name, tcpPort), nil)
	var trace api.Trace
	if err := json.Unmarshal([]byte(r.body), &trace); err != nil || r.status != http.StatusOK || trace.Works != works || !strings.Contains(r.body, text) {
		s.t.Errorf("trace: %d %s, want works: %t and %q", r.status, r.body, works, text)
	}
}

func clusterIngress(s *site, l layout) {
	on := object{"clusterIngress": true}
	// A guest of a tunnel network needs no router for it.
	red, blue := s.addNetwork("red", l, firstSubnet, on), s.addNetwork("blue", l, firstSubnet, on)
	if !l.isTunnel() {
		s.addRouter("red", s.newMAC(), red)
		s.addRouter("blue", s.newMAC(), blue)
	}
	published := s.addGroup(s.newName("published"), clusterRule("TCP", tcpPort), clusterRule("UDP", udpPort))
	everybody := s.addGroup(s.newName("everybody"),
		object{"direction": "ingress", "remoteIpPrefix": "0.0.0.0/0"}, object{"direction": "ingress", "remoteIpPrefix": model.ClusterPeer})
	a := s.addLauncher(s.addEmptyHost("pod"), red, w1, 11, published)
	b := s.addLauncher(s.addEmptyHost("pod"), blue, w1, 11, allowAll, everybody)
	neighbour := s.addVM("near", red, w1, 12, allowed("0.0.0.0/0"))
	s.settle()

	s.expectConnection(a.client, launcherIP, a.guest, model.ClusterIngressSource)
	s.expectClusterTrace(a.guest, true, "arrives at the pod of")
	service := harness.ServeUDP(s.t, a.guest.NS, netip.AddrPortFrom(a.guest.ip, udpPort))
	s.expectResponse(a, service, podMTU+50)
	if ovs.InKernel() { // in userspace, a rule for a UDP port drops fragments
		s.must(probe.AskUDPAtLength(s.within(timeout), a.client.NS, netip.AddrPortFrom(launcherIP, udpPort), podMTU+50, 3000))
	}
	open, err := probe.OpenTCP(s.within(timeout), a.client.NS, netip.AddrPortFrom(launcherIP, tcpPort))
	s.must(err)
	defer open.Close()
	s.must(open.Echo(strings.Repeat("x", 3000), timeout))

	// No other rule admits the cluster, and this one admits nobody else.
	s.expectNoConnection(b.client, launcherIP)
	s.expectClusterTrace(b.guest, false, "no rule with cluster: true")
	s.expectNoConnection(neighbour, a.guest.ip)
	s.updatePort(a.guest, object{"securityGroups": []string{published, allowAll}})
	s.settle()
	s.expectDrop("from a VM with the pod's address", neighbour.udpAs(endpoint{neighbour.mac, model.ClusterIngressSource}, a.guest.endpoint()), a.guest)
	s.expectDrop("to a port that only other rules allow", func(payload []byte) error {
		return sendDatagram(s, a.client, netip.AddrPortFrom(launcherIP, udpPort+1), payload)
	}, a.guest)

	s.expectNoWayOut(a)
	s.addMasquerade(a)
	s.expectConnection(a.client, launcherIP, a.guest, model.ClusterIngressSource)
	s.expectNoWayOut(a)

	lease := s.udhcpcLease(a.guest)
	if !strings.Contains(lease["staticroutes"], model.ClusterPeer.String()+" 0.0.0.0") {
		s.t.Errorf("the lease has no route to the pod: %v", lease)
	}
	// That route is enough.
	s.ip(a.guest, "route", "delete", "default")
	s.must(open.Echo("without a default route", timeout))

	s.updatePort(a.guest, object{"securityGroups": []string{allowAll}})
	s.expectClosed(a, open)
	s.updatePort(a.guest, object{"securityGroups": []string{published}})
	s.expectConnection(a.client, launcherIP, a.guest, model.ClusterIngressSource)
	open, err = probe.OpenTCP(s.within(timeout), a.client.NS, netip.AddrPortFrom(launcherIP, tcpPort))
	s.must(err)
	defer open.Close()
	s.updateNetwork(red, object{"clusterIngress": false})
	s.expectClosed(a, open)
	s.expectClusterTrace(a.guest, false, "has no clusterIngress")
}

// Newer kernels do not let such a pod clear "don't fragment", so TCP depends on the MSS clamp there.
func clusterIngressInUserNamespace(s *site, l layout) {
	red := s.addNetwork("red", l, firstSubnet, object{"clusterIngress": true})
	s.addRouter("red", s.newMAC(), red)
	published := s.addGroup(s.newName("published"), clusterRule("TCP", tcpPort), clusterRule("UDP", udpPort))
	a := s.addLauncher(s.addRootlessPod(), red, w1, 11, published, allowAll)
	s.settle()

	s.expectConnection(a.client, launcherIP, a.guest, model.ClusterIngressSource)
	s.expectResponse(a, harness.ServeUDP(s.t, a.guest.NS, netip.AddrPortFrom(a.guest.ip, udpPort)), podMTU)
	open, err := probe.OpenTCP(s.within(timeout), a.client.NS, netip.AddrPortFrom(launcherIP, tcpPort))
	s.must(err)
	defer open.Close()
	s.must(open.Echo(strings.Repeat("x", 30000), timeout))
	s.ip(a.pod, "link", "set", "lo", "up")
	s.expectPortForward(a)
	s.expectNoWayOut(a)
}

// expectResponse checks that the guest's UDP service can respond to a short request with a packet that has "don't fragment".
func (s *site) expectResponse(l launcher, service *probe.Service, length int) {
	s.t.Helper()
	s.must(probe.AskUDP(s.within(timeout), l.client.NS, 0, netip.AddrPortFrom(launcherIP, udpPort)))
	peer := service.Peers()[0]
	d := datagram{from: l.guest, to: endpoint{model.ResponderMAC[:], peer.Addr()}, srcPort: udpPort, dstPort: peer.Port(), ttl: initialTTL}
	s.expectDelivery(fmt.Sprintf("a response of %d bytes", length), d.withDF(length).send, hosts{l.client}, nil)
}

func sendDatagram(s *site, from *host, to netip.AddrPort, payload []byte) error {
	conn, err := from.Dial(s.within(ovs.Patience(time.Second)), "udp", to.String())
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = conn.Write(payload)
	return err
}

// expectClosed checks that neither an open connection nor a new one passes.
func (s *site) expectClosed(l launcher, open *probe.Connection) {
	s.t.Helper()
	s.settle()
	s.expectDrop("in the open connection", func(payload []byte) error {
		_ = open.Echo(string(payload), time.Millisecond) // it must fail
		return nil
	}, l.guest)
	s.expectNoConnection(l.client, launcherIP)
}

// expectNoWayOut checks that a guest that may send anything reaches neither its pod nor the pod network by kvnet's interface.
func (s *site) expectNoWayOut(l launcher) {
	s.t.Helper()
	socket := harness.ServeUDP(s.t, l.pod.NS, netip.AddrPortFrom(netip.IPv4Unspecified(), udpPort))
	defer socket.Close()
	for _, mac := range []net.HardwareAddr{l.bridgeMAC, model.ResponderMAC[:]} {
		for _, source := range []netip.Addr{l.guest.ip, masqueradeIP, model.ClusterIngressTarget, clientIP.Next().Next()} {
			for _, destination := range []netip.Addr{clientIP, launcherIP, model.ClusterIngressSource, localhost} {
				from, to := endpoint{l.guest.mac, source}, endpoint{mac, destination}
				s.expectDrop(fmt.Sprintf("from %s to %s at %s", source, destination, mac), func(payload []byte) error {
					return l.guest.sendUDP(from, to, udpPort, udpPort, payload)
				}, l.client)
			}
		}
	}
	if peers := socket.Peers(); len(peers) > 0 {
		s.t.Errorf("the pod has received datagrams from %v", peers)
	}
}
