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

	"kvnet/integration/internal/testsite"
	"kvnet/integration/probe"
	"kvnet/model"
	"kvnet/northbound/api"
)

func noRouteAt(source netip.Addr) icmpError {
	return icmpError{source: source, kind: layers.CreateICMPv4TypeCode(layers.ICMPv4TypeDestinationUnreachable, layers.ICMPv4CodeNet)}
}

// expectNoRoute checks that a connection to the internet fails at once, and that a trace says why.
func (s *site) expectNoRoute(t *testsite.Tenant, vm *host, why string) {
	s.T.Helper()
	s.expectICMPError(why, s.NewDatagram(vm, endpoint{MAC: t.MAC, IP: testsite.InternetIP6}), noRouteAt(t.First.Address(1)), s.Upstream)
	if _, err := probe.AskTCP(s.Within(timeout), vm.NS, 0, netip.AddrPortFrom(testsite.InternetIP6, testsite.TCPPort)); !errors.Is(err, syscall.ENETUNREACH) {
		s.T.Errorf("%s: a connection gets %v, want %v", why, err, syscall.ENETUNREACH)
	}
	for _, method := range []string{http.MethodGet, http.MethodPost} { // the latter is live
		r := s.Request(method, fmt.Sprintf("/kvnet/v1/trace?from=%s&to=%s&tcp=%d", vm.MAC, testsite.InternetIP6, testsite.TCPPort), nil)
		var trace api.Trace
		err := json.Unmarshal([]byte(r.Body), &trace)
		if end := trace.Request.End; err != nil || trace.Works || !strings.HasPrefix(end, "rejected") || !strings.Contains(end, why) {
			s.T.Errorf("%s trace: %d %s", method, r.Status, r.Body)
		}
	}
}

func noRouteIsReported(s *site, l layout) {
	red, blue := s.AddTenant("red", l), s.AddTenant("blue", l)
	vm, other := s.AddVM("red", red.First, w1, 11, testsite.InGroups(testsite.EgressOnly)), s.AddVM("blue", blue.First, w1, 11)
	s.Settle()
	s.expectNoRoute(red, vm, "routeExternal6 is not set")
	s.ExpectConnection(vm.V4, internetIP, s.Upstream.V4, red.SNAT)
	s.Eventually("the drops are counted", func() error {
		for _, d := range s.traffic("router", red.Name).Drops {
			if d.Reason == "noRoute" && d.Packets > 0 {
				return nil
			}
		}
		return errors.Join(errors.New("none is"), vm.UDPTo(endpoint{MAC: red.MAC, IP: testsite.InternetIP6})(nil))
	})

	s.RouteExternal6(red)
	blue.Routed6 = true
	s.UpdateRouter(blue, nil)
	s.Settle()
	s.ExpectConnection(vm, testsite.InternetIP6, s.Upstream, vm.Addr)
	s.expectNoRoute(blue, other, "already routes")

	s.UpdateRouter(red, object{"enableSnat": false})
	s.Settle()
	s.ExpectConnection(vm, testsite.InternetIP6, s.Upstream, vm.Addr)
	s.expectICMPError("IPv4 without SNAT", s.NewDatagram(vm.V4, endpoint{MAC: red.MAC, IP: internetIP}), noRouteAt(red.First.Address4(1)), s.Upstream)
	if _, err := probe.AskTCP(s.Within(timeout), vm.NS, 0, netip.AddrPortFrom(internetIP, testsite.TCPPort)); !errors.Is(err, syscall.ENETUNREACH) {
		s.T.Errorf("an IPv4 connection gets %v, want %v", err, syscall.ENETUNREACH)
	}
	s.ExpectConnection(other.V4, internetIP, s.Upstream.V4, blue.SNAT)
}

func noRouteIsMetered(s *site, l layout) {
	red := s.AddTenant("red", l)
	vm := s.AddVM("red", red.First, w1, 11)
	s.Settle()
	flood, start := s.NewDatagram(vm, endpoint{MAC: red.MAC, IP: testsite.InternetIP6}), time.Now()
	limit := func() int { return icmpBurst + int(icmpRate*(time.Since(start)+time.Second).Seconds()) }
	for sent := 0; sent < 3*limit(); sent += 100 {
		if time.Since(start) > timeout {
			s.T.Fatalf("%d packets in %s are too few to exceed the limit", sent, timeout)
		}
		for range 100 { // as many as fit into the switch's receive buffer
			s.NoError(flood.Send(nil))
		}
		s.NoError(probe.AskUDP(s.Within(timeout), s.Markers[1].From.NS, 0, s.Markers[1].To))
	}
	s.expectICMPError("after the flood", s.NewDatagram(vm, flood.To), noRouteAt(red.First.Address(1)))
	if got := len(icmpErrors(flood)); got == 0 || got > limit() {
		s.T.Errorf("%d errors, want 1 to %d", got, limit())
	}
}

func onlyNamedDNSServers(s *site, l layout) {
	n := s.AddNetwork("red", l, testsite.FirstSubnet)
	vm := s.AddVM("vm", n, w1, 11).V4
	s.Settle()
	for _, c := range []struct {
		dnses []string
		want  string
	}{
		{[]string{firstDNS6}, "[]"}, {[]string{firstDNS6}, "[]"}, {[]string{firstDNS6, "192.0.2.53"}, "[192.0.2.53]"}, {nil, "[8.8.8.8 8.8.4.4]"},
	} {
		s.rewriteNetwork(n, object{"dnses": c.dnses})
		if got := fmt.Sprint(s.exchange(vm, s.discover(vm), testsite.Broadcast).DNS()); got != c.want {
			s.T.Errorf("with dnses %s a guest is offered %s, want %s", c.dnses, got, c.want)
		}
	}
}

// noPrefixIsDelegated also has a real client that wants both an address and a prefix.
func noPrefixIsDelegated(s *site, l layout) {
	red := s.addClientTenant(layoutPair{l, l}, model.ModeDHCPv6)
	vm := s.AddVM("router", red.First, w2, 31)
	s.addClients(red, func(s *site, vm *host, _ model.IPv6Mode) string {
		root := s.startConfined(vm, map[string]string{
			"passwd": "systemd-network:x:998:998::/:/bin/false\n", "machine-id": fmt.Sprintf("%032x\n", s.Next()),
			"systemd/network/10-eth0.network": "[Match]\nName=eth0\n[Network]\nDHCP=ipv6\n[DHCPv6]\nPrefixDelegationHint=::/60\n",
		}, "env", "SYSTEMD_LOG_TARGET=console", "/lib/systemd/systemd-networkd")
		return filepath.Join(root, "run/systemd/netif/links", strings.TrimSpace(s.Output(vm, "cat", "/sys/class/net/eth0/ifindex")))
	})

	request, err := dhcpv6.NewMessage(dhcpv6.WithIAPD([4]byte{7}))
	s.NoError(err)
	client := &dhcpv6.DUIDLL{HWType: iana.HWTypeEthernet, LinkLayerAddr: s.NewMAC()}
	request.AddOption(dhcpv6.OptClientID(client))
	servers := endpoint{MAC: net.HardwareAddr{0x33, 0x33, 0, 1, 0, 2}, IP: netip.MustParseAddr("ff02::1:2")}
	s.Eventually("NoPrefixAvail", func() error {
		for _, f := range vm.Received(client.ToBytes()) {
			m, err := dhcpv6.MessageFromBytes(f.Packet().TransportLayer().LayerPayload())
			if err != nil || m.MessageType != dhcpv6.MessageTypeAdvertise || m.Options.OneIAPD() == nil {
				continue
			}
			if status := m.Options.OneIAPD().Options.Status(); status != nil && status.StatusCode == iana.StatusNoPrefixAvail {
				return nil
			}
		}
		sent := vm.SendUDP(endpoint{MAC: vm.MAC, IP: vm.LinkLocal()}, servers, dhcpv6.DefaultClientPort, dhcpv6.DefaultServerPort, request.ToBytes())
		return errors.Join(errors.New("no such response"), sent)
	})
}
