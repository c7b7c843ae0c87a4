package tenants

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"syscall"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/probe"
	"kvnet/model"
)

var localhost = netip.MustParseAddr("127.0.0.1")

// addPublishedVM starts a VM in a new network with clusterIngress.
func (s *site) addPublishedVM(l layout, rules ...object) launcher {
	s.T.Helper()
	red := s.AddNetwork("red", l, testsite.FirstSubnet, object{"clusterIngress": true})
	s.AddRouter("red", s.NewMAC(), red)
	vm := s.addLauncher(s.addEmptyHost("pod"), red, w1, 11, s.AddGroup(s.NewName("published"), rules...), testsite.AllowAll)
	s.Settle()
	return vm
}

func wholeProtocol(protocol string) object {
	return object{"direction": "ingress", "protocol": protocol, "cluster": true}
}

// expectSeenAs connects once. The client's address tells whether the pod or the guest has accepted.
func (s *site) expectSeenAs(from *host, to netip.Addr, port uint16, want netip.Addr) {
	s.T.Helper()
	seen, err := probe.AskTCP(s.Within(timeout), from.NS, 0, netip.AddrPortFrom(to, port))
	if err != nil || seen.Addr() != want {
		s.T.Errorf("port %d of %s sees %s as %s, want %s: %v", port, to, from.Name, seen.Addr(), want, err)
	}
}

func (s *site) expectRefusal(from *host, to netip.Addr, port uint16) {
	s.T.Helper()
	if _, err := probe.AskTCP(s.Within(timeout), from.NS, 0, netip.AddrPortFrom(to, port)); !errors.Is(err, syscall.ECONNREFUSED) {
		s.T.Errorf("%s connects to port %d of %s: %v, want a refusal", from.Name, port, to, err)
	}
}

func sidecarPorts(s *site, l layout) {
	vm := s.addPublishedVM(l, wholeProtocol("TCP"), wholeProtocol("UDP"))
	forwarded := model.ClusterIngressSource
	for port, want := range map[uint16]netip.Addr{15020: clientIP, 15021: clientIP, 15090: clientIP, 15022: forwarded, 8080: forwarded} {
		harness.ServeTCP(s.T, vm.pod.NS, netip.AddrPortFrom(launcherIP, port))
		harness.ServeTCP(s.T, vm.guest.NS, netip.AddrPortFrom(vm.guest.Addr, port))
		s.expectSeenAs(vm.client, launcherIP, port, want)
	}
	harness.ServeUDP(s.T, vm.guest.NS, netip.AddrPortFrom(vm.guest.Addr, 15021))
	s.NoError(probe.AskUDP(s.Within(timeout), vm.client.NS, 0, netip.AddrPortFrom(launcherIP, 15021)))

	const adminPort = 15000
	harness.ServeTCP(s.T, vm.guest.NS, netip.AddrPortFrom(vm.guest.Addr, adminPort))
	s.expectRefusal(vm.pod, localhost, adminPort)
	admin := harness.ServeTCP(s.T, vm.pod.NS, netip.AddrPortFrom(localhost, adminPort))
	s.expectRefusal(vm.client, launcherIP, adminPort)

	// kube-proxy sets route_localnet on a host, and pods inherit it.
	s.setIPv4Option(vm.pod.NS, "conf/all/route_localnet", "1")
	s.setIPv4Option(vm.client.NS, "conf/all/route_localnet", "1")
	s.RunIP(vm.client, "address", "flush", "dev", "lo")
	s.RunIP(vm.client, "route", "add", localhost.String(), "via", launcherIP.String())
	connected, err := probe.ConnectsBefore(vm.client.NS, admin.Address, func() { s.expectSeenAs(vm.client, launcherIP, 8080, forwarded) })
	if connected || err != nil {
		s.T.Errorf("a neighbour connects to the pod's loopback address: %t, %v", connected, err)
	}
}

// For kubectl port-forward, a container runtime connects to localhost in the pod's network namespace.
func portForward(s *site, l layout) {
	const shared, unused = 8080, 8081
	vm := s.addPublishedVM(l, clusterRule("TCP", testsite.TCPPort), clusterRule("TCP", shared), clusterRule("TCP", unused))
	s.expectSeenAs(vm.pod, localhost, testsite.TCPPort, localhost)
	s.expectPortForward(vm)
	s.expectRefusal(vm.pod, localhost, unused)

	harness.ServeTCP(s.T, vm.guest.NS, netip.AddrPortFrom(vm.guest.Addr, shared))
	s.expectSeenAs(vm.pod, localhost, shared, model.ClusterIngressSource)
	harness.ServeTCP(s.T, vm.pod.NS, netip.AddrPortFrom(localhost, shared))
	s.expectSeenAs(vm.pod, localhost, shared, localhost)
	s.expectSeenAs(vm.client, launcherIP, shared, model.ClusterIngressSource)

	connect := fmt.Sprintf("LC_ALL=C; true </dev/tcp/%s/%d || true", localhost, testsite.TCPPort)
	if out := s.Output(vm.pod, "setpriv", "--reuid=107", "bash", "-c", connect); !strings.Contains(out, "refused") {
		s.T.Errorf("a process of the pod is not refused: %q", out)
	}
	s.expectNoWayOut(vm)

	closed := harness.ServeTCP(s.T, vm.guest.NS, netip.AddrPortFrom(vm.guest.Addr, unused+1))
	connected, err := probe.ConnectsBefore(vm.pod.NS, netip.AddrPortFrom(localhost, closed.Address.Port()), func() {
		s.expectTransfer("the marker", vm.pod, localhost)
	})
	if connected || err != nil {
		s.T.Errorf("the pod connects to a port that only other rules allow: %t, %v", connected, err)
	}
}

// expectPortForward ends the pod's own service, and checks that the guest's takes its place.
func (s *site) expectPortForward(vm launcher) {
	s.T.Helper()
	s.NoError(vm.pod.Service.Close())
	// A process that another test is just starting has a copy of the socket until it executes its program.
	s.Eventually("the pod stops listening", func() error {
		if out := s.Output(vm.pod, "ss", "-Hltn", fmt.Sprint("sport = :", testsite.TCPPort)); strings.Contains(out, "LISTEN") {
			return errors.New(out)
		}
		return nil
	})
	for range 20 {
		s.expectSeenAs(vm.pod, localhost, testsite.TCPPort, model.ClusterIngressSource)
	}
	s.expectTransfer("from the pod's localhost", vm.pod, localhost)
}
