package tenants

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/gopacket/gopacket/layers"
	"github.com/insomniacslk/dhcp/dhcpv6"
	"github.com/insomniacslk/dhcp/iana"

	"kvnet/integration/probe"
	"kvnet/model"
	"kvnet/northbound/api"
)

func noRouteAt(source netip.Addr) icmpError {
	return icmpError{source: source, kind: layers.CreateICMPv4TypeCode(layers.ICMPv4TypeDestinationUnreachable, layers.ICMPv4CodeNet)}
}

// expectNoRoute checks that a connection to the internet fails at once, and that a trace says why.
func (s *site) expectNoRoute(t *tenant, vm *host, why string) {
	s.t.Helper()
	s.expectICMPError(why, s.newDatagram(vm, endpoint{t.mac, internetIP6}), noRouteAt(t.first.address(1)), s.ext)
	if _, err := probe.AskTCP(s.within(timeout), vm.NS, 0, netip.AddrPortFrom(internetIP6, tcpPort)); !errors.Is(err, syscall.ENETUNREACH) {
		s.t.Errorf("%s: a connection gets %v, want %v", why, err, syscall.ENETUNREACH)
	}
	for _, method := range []string{http.MethodGet, http.MethodPost} { // the latter is live
		r := s.request(method, fmt.Sprintf("/kvnet/v1/trace?from=%s&to=%s&tcp=%d", vm.mac, internetIP6, tcpPort), nil)
		var trace api.Trace
		err := json.Unmarshal([]byte(r.body), &trace)
		if end := trace.Request.End; err != nil || trace.Works || !strings.HasPrefix(end, "rejected") || !strings.Contains(end, why) {
			s.t.Errorf("%s trace: %d %s", method, r.status, r.body)
		}
	}
}

func noRouteIsReported(s *site, l layout) {
	red, blue := s.addTenant("red", l), s.addTenant("blue", l)
	vm, other := s.addVM("red", red.first, w1, 11, inGroups(egressOnly)), s.addVM("blue", blue.first, w1, 11)
	s.settle()
	s.expectNoRoute(red, vm, "routeExternal6 is not set")
	s.expectConnection(vm.v4, internetIP, s.ext.v4, red.snat)
	s.eventually("the drops are counted", func() error {
		for _, d := range s.traffic("router", red.name).Drops {
			if d.Reason == "noRoute" && d.Packets > 0 {
				return nil
			}
		}
		return errors.Join(errors.New("none is"), vm.udpTo(endpoint{red.mac, internetIP6})(nil))
	})

	s.routeExternal6(red)
	blue.routed6 = true
	s.updateRouter(blue, nil)
	s.settle()
	s.expectConnection(vm, internetIP6, s.ext, vm.ip)
	s.expectNoRoute(blue, other, "already routes")

	s.updateRouter(red, object{"enableSnat": false})
	s.settle()
	s.expectConnection(vm, internetIP6, s.ext, vm.ip)
	s.expectICMPError("IPv4 without SNAT", s.newDatagram(vm.v4, endpoint{red.mac, internetIP}), noRouteAt(red.first.address4(1)), s.ext)
	if _, err := probe.AskTCP(s.within(timeout), vm.NS, 0, netip.AddrPortFrom(internetIP, tcpPort)); !errors.Is(err, syscall.ENETUNREACH) {
		s.t.Errorf("an IPv4 connection gets %v, want %v", err, syscall.ENETUNREACH)
	}
	s.expectConnection(other.v4, internetIP, s.ext.v4, blue.snat)
}

func noRouteIsMetered(s *site, l layout) {
	red := s.addTenant("red", l)
	vm := s.addVM("red", red.first, w1, 11)
	s.settle()
	flood, start := s.newDatagram(vm, endpoint{red.mac, internetIP6}), time.Now()
	limit := func() int { return icmpBurst + int(icmpRate*(time.Since(start)+time.Second).Seconds()) }
	for sent := 0; sent < 3*limit(); sent += 100 {
		if time.Since(start) > timeout {
			s.t.Fatalf("%d packets in %s are too few to exceed the limit", sent, timeout)
		}
		for range 100 { // as many as fit into the switch's receive buffer
			s.must(flood.send(nil))
		}
		s.must(probe.AskUDP(s.within(timeout), s.markers[1].from.NS, 0, s.markers[1].to))
	}
	s.expectICMPError("after the flood", s.newDatagram(vm, flood.to), noRouteAt(red.first.address(1)))
	if got := len(flood.icmpErrors()); got == 0 || got > limit() {
		s.t.Errorf("%d errors, want 1 to %d", got, limit())
	}
}

func onlyNamedDNSServers(s *site, l layout) {
	n := s.addNetwork("red", l, firstSubnet)
	vm := s.addVM("vm", n, w1, 11).v4
	s.settle()
	for _, c := range []struct {
		dnses []string
		want  string
	}{
		{[]string{firstDNS6}, "[]"}, {[]string{firstDNS6}, "[]"}, {[]string{firstDNS6, "192.0.2.53"}, "[192.0.2.53]"}, {nil, "[8.8.8.8 8.8.4.4]"},
	} {
		s.rewriteNetwork(n, object{"dnses": c.dnses})
		if got := fmt.Sprint(s.exchange(vm, s.discover(vm), broadcast).DNS()); got != c.want {
			s.t.Errorf("with dnses %s a guest is offered %s, want %s", c.dnses, got, c.want)
		}
	}
}

// noPrefixIsDelegated also has a real client that wants both an address and a prefix.
func noPrefixIsDelegated(s *site, l layout) {
	red := s.addClientTenant(layoutPair{l, l}, model.ModeDHCPv6)
	vm := s.addVM("router", red.first, w2, 31)
	s.addClients(red, func(s *site, vm *host, _ model.IPv6Mode) string {
		root := s.startConfined(vm, map[string]string{
			"passwd": "systemd-network:x:998:998::/:/bin/false\n", "machine-id": fmt.Sprintf("%032x\n", s.next()),
			"systemd/network/10-eth0.network": "[Match]\nName=eth0\n[Network]\nDHCP=ipv6\n[DHCPv6]\nPrefixDelegationHint=::/60\n",
		}, "env", "SYSTEMD_LOG_TARGET=console", "/lib/systemd/systemd-networkd")
		return filepath.Join(root, "run/systemd/netif/links", strings.TrimSpace(s.output(vm, "cat", "/sys/class/net/eth0/ifindex")))
	})

	request, err := dhcpv6.NewMessage(dhcpv6.WithIAPD([4]byte{7}))
	s.must(err)
	client := &dhcpv6.DUIDLL{HWType: iana.HWTypeEthernet, LinkLayerAddr: s.newMAC()}
	request.AddOption(dhcpv6.OptClientID(client))
	servers := endpoint{net.HardwareAddr{0x33, 0x33, 0, 1, 0, 2}, netip.MustParseAddr("ff02::1:2")}
	s.eventually("NoPrefixAvail", func() error {
		for _, f := range vm.received(client.ToBytes()) {
			m, err := dhcpv6.MessageFromBytes(f.Packet().TransportLayer().LayerPayload())
			if err != nil || m.MessageType != dhcpv6.MessageTypeAdvertise || m.Options.OneIAPD() == nil {
				continue
			}
			if status := m.Options.OneIAPD().Options.Status(); status != nil && status.StatusCode == iana.StatusNoPrefixAvail {
				return nil
			}
		}
		sent := vm.sendUDP(endpoint{vm.mac, vm.linkLocal()}, servers, dhcpv6.DefaultClientPort, dhcpv6.DefaultServerPort, request.ToBytes())
		return errors.Join(errors.New("no such response"), sent)
	})
}
