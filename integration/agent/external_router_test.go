package agent

import (
	"net/netip"
	"testing"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"
	"github.com/mdlayher/ndp"

	"kvnet/integration/internal/workload"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
	"kvnet/model"
	"kvnet/southbound/packet"
)

func TestIPv6BesideAnExternalRouterNeedsNoLeader(t *testing.T) {
	t.Parallel()
	s := &workloadSite{site: newSite(t, lab.BareConfig{Workers: 1}, 1, agentListen, tlsOnly)}
	s.layout.workers = map[string]string{"appliance": w1}
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(w1)
	s.addNetworks()
	s.addGroup()
	router := s.addHost("router", lab.SegmentProvider, providerHostIP)
	vm := s.addVM("appliance", providerNetwork, 14)
	const rules = "ovs-ofctl -O OpenFlow13 dump-flows br-int "
	s.WaitOutput(w1, rules+"table=21", "hard_timeout")
	s.WaitOutput(w1, rules+"table=250", "userdata")
	s.settle()

	mac, err := model.ParseMAC(vm.mac)
	s.NoError(err)
	routers := netip.IPv6LinkLocalAllRouters()
	randomAddress := netip.MustParseAddr("fe80::1234:5678:9abc:def0")
	solicitation, err := packet.NDFrame(packet.Ethernet{Src: mac, Dst: packet.MulticastMAC(routers)}, randomAddress, routers, &ndp.RouterSolicitation{})
	s.NoError(err)
	solicitAndExpect := func(at *netns.NS, message gopacket.LayerType, from netip.Addr) {
		t.Helper()
		capture, err := probe.StartCapture(at, "eth0")
		s.NoError(err)
		s.NoError(probe.SendFrame(vm.NS, "eth0", solicitation))
		if _, err := capture.Wait(s.Within(timeout), 1, func(p gopacket.Packet) bool {
			return p.Layer(message) != nil && p.NetworkLayer().NetworkFlow().Src().String() == from.String()
		}); err != nil {
			t.Errorf("%s gets no %s from %s: %v", at.Name, message, from, err)
		}
		_, err = capture.Stop()
		s.NoError(err)
	}
	solicitAndExpect(router, layers.LayerTypeICMPv6RouterSolicitation, netip.IPv6Unspecified())

	killServers(s)
	solicitAndExpect(router, layers.LayerTypeICMPv6RouterSolicitation, model.WithMAC(model.LinkLocal, mac))
	solicitAndExpect(vm.NS, layers.LayerTypeICMPv6RouterAdvertisement, model.WithIPv4(model.LinkLocal, providerNetwork.Address(1)))
	dhcp := s.path(directRoute("provider network", vm.NS, twin(vm.ip)), 0, workload.DHCP)
	s.NoError(s.StartWorkload(workload.Config{}, dhcp).Check(noLoss).Err())
}
