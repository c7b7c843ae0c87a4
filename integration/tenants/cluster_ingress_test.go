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
	"kvnet/integration/internal/testsite"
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
	s.T.Helper()
	name := s.NewName(role)
	ns, err := s.AddNamespace(s.Ctx, name)
	s.NoError(err)
	return &lab.Host{NS: ns, Name: name}
}

// addRootlessPod returns a network namespace that belongs to a user namespace of its own.
func (s *site) addRootlessPod() *lab.Host {
	s.T.Helper()
	pod := s.addEmptyHost("pod")
	owner := exec.CommandContext(s.Ctx, "sleep", "infinity")
	root := []syscall.SysProcIDMap{{Size: 1}}
	owner.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET, UidMappings: root, GidMappings: root}
	err := owner.Start()
	if errors.Is(err, syscall.EPERM) {
		s.T.Skip("user namespaces are forbidden here, as in any chroot")
	}
	s.NoError(err)
	defer func() {
		s.NoError(owner.Process.Kill())
		_ = owner.Wait() // it reports the signal
	}()
	s.NoError(pod.NS.Delete())
	s.NoError(netns.IP(s.Ctx, "netns", "attach", pod.NS.Name, strconv.Itoa(owner.Process.Pid)))
	return pod
}

// addLauncher starts a VM whose pod forwards and has no reverse path filter, as it inherits that from many hosts.
func (s *site) addLauncher(pod *lab.Host, n *testsite.Network, worker string, last int, groups ...string) launcher {
	s.T.Helper()
	client := s.addEmptyHost("client")
	guest := s.addEmptyHost("guest")
	mac, ip := s.NewMAC(), n.Address4(last)
	l := launcher{bridgeMAC: s.NewMAC()}
	s.NoError(lab.Veth(s.Ctx, pod.NS, "eth0", client.NS, "eth0"))
	s.NoError(pod.Batch(s.Ctx, fmt.Sprintf("link set eth0 mtu %d\naddress add %s/24 dev eth0\nroute add default via %s\n", podMTU, launcherIP, clientIP)))
	// As behind a NodePort, the client knows nothing of the small MTU.
	s.NoError(client.Batch(s.Ctx, fmt.Sprintf("address add %s/24 dev eth0\nroute add %s/32 dev eth0 mtu %d advmss 1460\n", clientIP, launcherIP, podMTU)))
	l.pod, l.client = s.NewHost(pod, mac.String(), launcherIP.String()), s.NewHost(client, mac.String(), clientIP.String())
	s.Output(l.pod, "sysctl", "-w", "net.ipv4.ip_forward=1", "net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.default.rp_filter=0")

	config := object{"mtu": n.Body["mtu"], "clusterIngress": n.Body["clusterIngress"]}
	call := lab.CNICall{Binary: s.Binary, Container: pod.NS, IfName: "pod1", Args: "MAC=" + mac.String(), Config: config}
	_, err := s.Node(worker).CNI(s.Ctx, "ADD", call)
	s.NoError(err)
	s.T.Cleanup(func() {
		_, err := s.Node(worker).CNI(s.Ctx, "DEL", call)
		s.NoError(err)
	})
	s.NoError(lab.Veth(s.Ctx, pod.NS, "tap1", guest.NS, "eth0"))
	s.NoError(pod.Batch(s.Ctx, fmt.Sprintf(`link add k6t-1 address %[1]s type bridge
link set pod1 down
link set pod1 name 1-nic
link set 1-nic address %[1]s master k6t-1 up
link set tap1 master k6t-1
link set k6t-1 up
`, l.bridgeMAC)))
	s.NoError(guest.Batch(s.Ctx, fmt.Sprintf("link set eth0 address %s mtu 1400\naddress add %s/24 dev eth0\nroute add default via %s\n", mac, ip, n.Address4(1))))
	l.guest = s.NewHost(guest, mac.String(), ip.String())
	l.guest.Port = testbed.PortBody(guest.Name, n.ID, mac.String(), ip.String(), "", groups...)
	s.Add("port", mac.String(), l.guest.Port)
	return l
}

// masqueradeIP is a guest's address on an interface with masquerade.
var masqueradeIP = netip.MustParseAddr("10.0.2.2")

// addMasquerade gives a guest a second interface, as KubeVirt's masquerade binding does for one declared port. It
// checks that connections pass that interface in both directions.
func (s *site) addMasquerade(l launcher) {
	s.T.Helper()
	const port = 2222
	s.NoError(lab.Veth(s.Ctx, l.pod.NS, "tap0", l.guest.NS, "eth1"))
	s.NoError(l.pod.Batch(s.Ctx, `link add k6t-eth0 type bridge
link set tap0 master k6t-eth0
address add 10.0.2.1/24 dev k6t-eth0
link set k6t-eth0 up
`))
	s.NoError(l.guest.Batch(s.Ctx, fmt.Sprintf("address add %s/24 dev eth1\nroute add %s/32 via 10.0.2.1\n", masqueradeIP, clientIP)))
	s.Output(l.pod, "nft", fmt.Sprintf(`table ip nat {
		chain prerouting { type nat hook prerouting priority -100; iifname eth0 tcp dport %d dnat to %s; }
		chain postrouting { type nat hook postrouting priority 100; ip saddr %[2]s masquerade; }
	}`, port, masqueradeIP))
	harness.ServeTCP(s.T, l.guest.NS, netip.AddrPortFrom(masqueradeIP, port))
	_, err := probe.AskTCP(s.Within(timeout), l.client.NS, 0, netip.AddrPortFrom(launcherIP, port))
	s.NoError(err)
	s.ExpectConnection(l.guest, clientIP, l.client, launcherIP)
}

func clusterRule(protocol string, port int) object {
	return object{"direction": "ingress", "protocol": protocol, "portRangeMin": port, "portRangeMax": port, "cluster": true}
}

func (s *site) expectClusterTrace(vm *host, works bool, text string) {
	s.T.Helper()
	r := s.Request(http.MethodGet, fmt.Sprintf("/kvnet/v1/trace?from=cluster&to=%s&tcp=%d", vm.Name, testsite.TCPPort), nil)
	var trace api.Trace
	if err := json.Unmarshal([]byte(r.Body), &trace); err != nil || r.Status != http.StatusOK || trace.Works != works || !strings.Contains(r.Body, text) {
		s.T.Errorf("trace: %d %s, want works: %t and %q", r.Status, r.Body, works, text)
	}
}

func clusterIngress(s *site, l layout) {
	on := object{"clusterIngress": true}
	// A guest of a tunnel network needs no router for it.
	red, blue := s.AddNetwork("red", l, testsite.FirstSubnet, on), s.AddNetwork("blue", l, testsite.FirstSubnet, on)
	if !l.IsTunnel() {
		s.AddRouter("red", s.NewMAC(), red)
		s.AddRouter("blue", s.NewMAC(), blue)
	}
	published := s.AddGroup(s.NewName("published"), clusterRule("TCP", testsite.TCPPort), clusterRule("UDP", testsite.UDPPort))
	everybody := s.AddGroup(s.NewName("everybody"),
		object{"direction": "ingress", "remoteIpPrefix": "0.0.0.0/0"}, object{"direction": "ingress", "remoteIpPrefix": model.ClusterPeer})
	a := s.addLauncher(s.addEmptyHost("pod"), red, w1, 11, published)
	b := s.addLauncher(s.addEmptyHost("pod"), blue, w1, 11, testsite.AllowAll, everybody)
	neighbour := s.AddVM("near", red, w1, 12, testsite.Allowed("0.0.0.0/0"))
	s.Settle()

	s.ExpectConnection(a.client, launcherIP, a.guest, model.ClusterIngressSource)
	s.expectClusterTrace(a.guest, true, "arrives at the pod of")
	service := harness.ServeUDP(s.T, a.guest.NS, netip.AddrPortFrom(a.guest.Addr, testsite.UDPPort))
	s.expectResponse(a, service, podMTU+50)
	if ovs.InKernel() { // in userspace, a rule for a UDP port drops fragments
		s.NoError(probe.AskUDPAtLength(s.Within(timeout), a.client.NS, netip.AddrPortFrom(launcherIP, testsite.UDPPort), podMTU+50, 3000))
	}
	open, err := probe.OpenTCP(s.Within(timeout), a.client.NS, netip.AddrPortFrom(launcherIP, testsite.TCPPort))
	s.NoError(err)
	defer open.Close()
	s.NoError(open.Echo(strings.Repeat("x", 3000), timeout))

	// No other rule admits the cluster, and this one admits nobody else.
	s.ExpectNoConnection(b.client, launcherIP)
	s.expectClusterTrace(b.guest, false, "no rule with cluster: true")
	s.ExpectNoConnection(neighbour, a.guest.Addr)
	s.UpdatePort(a.guest, object{"securityGroups": []string{published, testsite.AllowAll}})
	s.Settle()
	s.ExpectDrop("from a VM with the pod's address", neighbour.UDPAs(endpoint{MAC: neighbour.MAC, IP: model.ClusterIngressSource}, a.guest.Endpoint()), a.guest)
	s.ExpectDrop("to a port that only other rules allow", func(payload []byte) error {
		return sendDatagram(s, a.client, netip.AddrPortFrom(launcherIP, testsite.UDPPort+1), payload)
	}, a.guest)

	s.expectNoWayOut(a)
	s.addMasquerade(a)
	s.ExpectConnection(a.client, launcherIP, a.guest, model.ClusterIngressSource)
	s.expectNoWayOut(a)

	lease := s.udhcpcLease(a.guest)
	if !strings.Contains(lease["staticroutes"], model.ClusterPeer.String()+" 0.0.0.0") {
		s.T.Errorf("the lease has no route to the pod: %v", lease)
	}
	// That route is enough.
	s.RunIP(a.guest, "route", "delete", "default")
	s.NoError(open.Echo("without a default route", timeout))

	s.UpdatePort(a.guest, object{"securityGroups": []string{testsite.AllowAll}})
	s.expectClosed(a, open)
	s.UpdatePort(a.guest, object{"securityGroups": []string{published}})
	s.ExpectConnection(a.client, launcherIP, a.guest, model.ClusterIngressSource)
	open, err = probe.OpenTCP(s.Within(timeout), a.client.NS, netip.AddrPortFrom(launcherIP, testsite.TCPPort))
	s.NoError(err)
	defer open.Close()
	s.updateNetwork(red, object{"clusterIngress": false})
	s.expectClosed(a, open)
	s.expectClusterTrace(a.guest, false, "has no clusterIngress")
}

// Newer kernels do not let such a pod clear "don't fragment", so TCP depends on the MSS clamp there.
func clusterIngressInUserNamespace(s *site, l layout) {
	red := s.AddNetwork("red", l, testsite.FirstSubnet, object{"clusterIngress": true})
	s.AddRouter("red", s.NewMAC(), red)
	published := s.AddGroup(s.NewName("published"), clusterRule("TCP", testsite.TCPPort), clusterRule("UDP", testsite.UDPPort))
	a := s.addLauncher(s.addRootlessPod(), red, w1, 11, published, testsite.AllowAll)
	s.Settle()

	s.ExpectConnection(a.client, launcherIP, a.guest, model.ClusterIngressSource)
	s.expectResponse(a, harness.ServeUDP(s.T, a.guest.NS, netip.AddrPortFrom(a.guest.Addr, testsite.UDPPort)), podMTU)
	open, err := probe.OpenTCP(s.Within(timeout), a.client.NS, netip.AddrPortFrom(launcherIP, testsite.TCPPort))
	s.NoError(err)
	defer open.Close()
	s.NoError(open.Echo(strings.Repeat("x", 30000), timeout))
	s.RunIP(a.pod, "link", "set", "lo", "up")
	s.expectPortForward(a)
	s.expectNoWayOut(a)
}

// expectResponse checks that the guest's UDP service can respond to a short request with a packet that has "don't fragment".
func (s *site) expectResponse(l launcher, service *probe.Service, length int) {
	s.T.Helper()
	s.NoError(probe.AskUDP(s.Within(timeout), l.client.NS, 0, netip.AddrPortFrom(launcherIP, testsite.UDPPort)))
	peer := service.Peers()[0]
	d := testsite.Datagram{From: l.guest, To: endpoint{MAC: model.ResponderMAC[:], IP: peer.Addr()}, SrcPort: testsite.UDPPort, DstPort: peer.Port(), TTL: testsite.InitialTTL}
	s.ExpectDelivery(fmt.Sprintf("a response of %d bytes", length), d.WithDF(length).Send, hosts{l.client}, nil)
}

func sendDatagram(s *site, from *host, to netip.AddrPort, payload []byte) error {
	conn, err := from.Dial(s.Within(ovs.Patience(time.Second)), "udp", to.String())
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = conn.Write(payload)
	return err
}

// expectClosed checks that neither an open connection nor a new one passes.
func (s *site) expectClosed(l launcher, open *probe.Connection) {
	s.T.Helper()
	s.Settle()
	s.ExpectDrop("in the open connection", func(payload []byte) error {
		_ = open.Echo(string(payload), time.Millisecond) // it must fail
		return nil
	}, l.guest)
	s.ExpectNoConnection(l.client, launcherIP)
}

// expectNoWayOut checks that a guest that may send anything reaches neither its pod nor the pod network by kvnet's interface.
func (s *site) expectNoWayOut(l launcher) {
	s.T.Helper()
	socket := harness.ServeUDP(s.T, l.pod.NS, netip.AddrPortFrom(netip.IPv4Unspecified(), testsite.UDPPort))
	defer socket.Close()
	for _, mac := range []net.HardwareAddr{l.bridgeMAC, model.ResponderMAC[:]} {
		for _, source := range []netip.Addr{l.guest.Addr, masqueradeIP, model.ClusterIngressTarget, clientIP.Next().Next()} {
			for _, destination := range []netip.Addr{clientIP, launcherIP, model.ClusterIngressSource, localhost} {
				from, to := endpoint{MAC: l.guest.MAC, IP: source}, endpoint{MAC: mac, IP: destination}
				s.ExpectDrop(fmt.Sprintf("from %s to %s at %s", source, destination, mac), func(payload []byte) error {
					return l.guest.SendUDP(from, to, testsite.UDPPort, testsite.UDPPort, payload)
				}, l.client)
			}
		}
	}
	if peers := socket.Peers(); len(peers) > 0 {
		s.T.Errorf("the pod has received datagrams from %v", peers)
	}
}
