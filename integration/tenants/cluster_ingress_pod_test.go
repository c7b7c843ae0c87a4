package tenants

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"syscall"

	"kvnet/integration/harness"
	"kvnet/integration/probe"
	"kvnet/model"
)

var localhost = netip.MustParseAddr("127.0.0.1")

// addPublishedVM starts a VM in a new network with clusterIngress.
func (s *site) addPublishedVM(l layout, rules ...object) launcher {
	s.t.Helper()
	red := s.addNetwork("red", l, firstSubnet, object{"clusterIngress": true})
	s.addRouter("red", s.newMAC(), red)
	vm := s.addLauncher(s.addEmptyHost("pod"), red, w1, 11, s.addGroup(s.newName("published"), rules...), allowAll)
	s.settle()
	return vm
}

func wholeProtocol(protocol string) object {
	return object{"direction": "ingress", "protocol": protocol, "cluster": true}
}

// expectSeenAs connects once. The client's address tells whether the pod or the guest has accepted.
func (s *site) expectSeenAs(from *host, to netip.Addr, port uint16, want netip.Addr) {
	s.t.Helper()
	seen, err := probe.AskTCP(s.within(timeout), from.NS, 0, netip.AddrPortFrom(to, port))
	if err != nil || seen.Addr() != want {
		s.t.Errorf("port %d of %s sees %s as %s, want %s: %v", port, to, from.name, seen.Addr(), want, err)
	}
}

func (s *site) expectRefusal(from *host, to netip.Addr, port uint16) {
	s.t.Helper()
	if _, err := probe.AskTCP(s.within(timeout), from.NS, 0, netip.AddrPortFrom(to, port)); !errors.Is(err, syscall.ECONNREFUSED) {
		s.t.Errorf("%s connects to port %d of %s: %v, want a refusal", from.name, port, to, err)
	}
}

func sidecarPorts(s *site, l layout) {
	vm := s.addPublishedVM(l, wholeProtocol("TCP"), wholeProtocol("UDP"))
	forwarded := model.ClusterIngressSource
	for port, want := range map[uint16]netip.Addr{15020: clientIP, 15021: clientIP, 15090: clientIP, 15022: forwarded, 8080: forwarded} {
		harness.ServeTCP(s.t, vm.pod.NS, netip.AddrPortFrom(launcherIP, port))
		harness.ServeTCP(s.t, vm.guest.NS, netip.AddrPortFrom(vm.guest.ip, port))
		s.expectSeenAs(vm.client, launcherIP, port, want)
	}
	harness.ServeUDP(s.t, vm.guest.NS, netip.AddrPortFrom(vm.guest.ip, 15021))
	s.must(probe.AskUDP(s.within(timeout), vm.client.NS, 0, netip.AddrPortFrom(launcherIP, 15021)))

	const adminPort = 15000
	harness.ServeTCP(s.t, vm.guest.NS, netip.AddrPortFrom(vm.guest.ip, adminPort))
	s.expectRefusal(vm.pod, localhost, adminPort)
	admin := harness.ServeTCP(s.t, vm.pod.NS, netip.AddrPortFrom(localhost, adminPort))
	s.expectRefusal(vm.client, launcherIP, adminPort)

	// kube-proxy sets route_localnet on a host, and pods inherit it.
	s.setIPv4Option(vm.pod.NS, "conf/all/route_localnet", "1")
	s.setIPv4Option(vm.client.NS, "conf/all/route_localnet", "1")
	s.ip(vm.client, "address", "flush", "dev", "lo")
	s.ip(vm.client, "route", "add", localhost.String(), "via", launcherIP.String())
	connected, err := probe.ConnectsBefore(vm.client.NS, admin.Address, func() { s.expectSeenAs(vm.client, launcherIP, 8080, forwarded) })
	if connected || err != nil {
		s.t.Errorf("a neighbour connects to the pod's loopback address: %t, %v", connected, err)
	}
}

// For kubectl port-forward, a container runtime connects to localhost in the pod's network namespace.
func portForward(s *site, l layout) {
	const shared, unused = 8080, 8081
	vm := s.addPublishedVM(l, clusterRule("TCP", tcpPort), clusterRule("TCP", shared), clusterRule("TCP", unused))
	s.expectSeenAs(vm.pod, localhost, tcpPort, localhost)
	s.expectPortForward(vm)
	s.expectRefusal(vm.pod, localhost, unused)

	harness.ServeTCP(s.t, vm.guest.NS, netip.AddrPortFrom(vm.guest.ip, shared))
	s.expectSeenAs(vm.pod, localhost, shared, model.ClusterIngressSource)
	harness.ServeTCP(s.t, vm.pod.NS, netip.AddrPortFrom(localhost, shared))
	s.expectSeenAs(vm.pod, localhost, shared, localhost)
	s.expectSeenAs(vm.client, launcherIP, shared, model.ClusterIngressSource)

	connect := fmt.Sprintf("LC_ALL=C; true </dev/tcp/%s/%d || true", localhost, tcpPort)
	if out := s.output(vm.pod, "setpriv", "--reuid=107", "bash", "-c", connect); !strings.Contains(out, "refused") {
		s.t.Errorf("a process of the pod is not refused: %q", out)
	}
	s.expectNoWayOut(vm)

	closed := harness.ServeTCP(s.t, vm.guest.NS, netip.AddrPortFrom(vm.guest.ip, unused+1))
	connected, err := probe.ConnectsBefore(vm.pod.NS, netip.AddrPortFrom(localhost, closed.Address.Port()), func() {
		s.expectTransfer("the marker", vm.pod, localhost)
	})
	if connected || err != nil {
		s.t.Errorf("the pod connects to a port that only other rules allow: %t, %v", connected, err)
	}
}

// expectPortForward ends the pod's own service, and checks that the guest's takes its place.
func (s *site) expectPortForward(vm launcher) {
	s.t.Helper()
	s.must(vm.pod.service.Close())
	// A process that another test is just starting has a copy of the socket until it executes its program.
	s.eventually("the pod stops listening", func() error {
		if out := s.output(vm.pod, "ss", "-Hltn", fmt.Sprint("sport = :", tcpPort)); strings.Contains(out, "LISTEN") {
			return errors.New(out)
		}
		return nil
	})
	for range 20 {
		s.expectSeenAs(vm.pod, localhost, tcpPort, model.ClusterIngressSource)
	}
	s.expectTransfer("from the pod's localhost", vm.pod, localhost)
}
