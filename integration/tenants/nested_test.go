package tenants

import (
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"strings"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/server"
)

// addNested starts a machine with its own MAC inside a VM.
func (s *site) addNested(vm *host, n *testsite.Network, mac net.HardwareAddr, last int) *host {
	s.T.Helper()
	name := s.NewName("nested")
	ns, err := s.AddNamespace(s.Ctx, name)
	s.NoError(err)
	s.RunIP(vm, "link", "add", "link", "eth0", "name", name, "address", mac.String(), "netns", ns.Name, "type", "macvlan", "mode", "bridge")
	s.NoError(ns.Batch(s.Ctx, fmt.Sprintf("link set %s name eth0 up\naddress add %s/24 dev eth0\nroute add default via %s\n", name, n.Address4(last), n.Address4(1))))
	h := s.NewHost(&lab.Host{NS: ns, Name: name}, mac.String(), n.Address4(last).String())
	if n.IPv6 {
		return s.WithIPv6(h, n.Address(1))
	}
	return h
}

func (s *site) expectRefusedPort(vm *host, fields object, status int, text string) {
	s.T.Helper()
	body := maps.Clone(vm.Port)
	maps.Copy(body, fields)
	if r := s.Request(http.MethodPut, server.ObjectPath("port", vm.MAC.String()), body); r.Status != status || !strings.Contains(r.Body, text) {
		s.T.Errorf("%v: %d %s, want %d and %q", fields, r.Status, r.Body, status, text)
	}
}

func allowedMACs(macs ...net.HardwareAddr) object {
	texts := []string{}
	for _, mac := range macs {
		texts = append(texts, mac.String())
	}
	return object{"allowedMacs": texts}
}

func nestedMachines(s *site, l layout) { nestedMachinesIn(s, layoutPair{l, l}) }

func nestedMachinesIn(s *site, l layoutPair) {
	b, blue := s.newBalancer("red", l), s.otherTenant(l)
	red, n := b.Tenant, b.members
	hypervisor := s.AddVM("hyper", n, w2, 11, testsite.Allowed(pairPrefix(n.Address(100))))
	nested, unlisted := s.addNested(hypervisor, n, s.NewMAC(), 100), s.addNested(hypervisor, n, s.NewMAC(), 101)
	s.UpdatePort(hypervisor, allowedMACs(nested.MAC))
	near, far, routed := s.AddVM("near", n, w2, 12, testsite.Allowed(testsite.HostPrefix(n.Address(102)))), s.AddVM("far", n, w1, 13), s.AddVM("routed", b.clients, w1, 21)
	stranger := s.AddVM("blue", blue.Second, w2, 12)
	s.setMembers(b, nested)

	s.ExpectDelivery("the announcement", nested.GratuitousARP(nested.Addr), hosts{near, far}, hosts{stranger})
	for _, other := range (hosts{near, far, routed}) {
		s.ExpectReach(other, nested)
		s.ExpectReach(nested, other)
		s.ExpectReach(other, hypervisor)
	}
	s.ExpectConnection(routed, b.vip, nested, routed.Addr)
	if n.IPv6 {
		s.RouteExternal6(red)
		s.ExpectReach(s.Upstream, nested)
	} else {
		s.ExpectSNAT(nested, red.Router)
		floating, _ := s.AddFloatingIP("fip", red.Router, hypervisor.Name, nested.Addr)
		s.Settle() // or the cached flow of SNAT may still apply
		s.ExpectConnection(s.Upstream, floating, nested, s.Upstream.Addr)
		s.ExpectConnection(nested, netip.MustParseAddr(lab.InternetIP), s.Upstream, floating)
	}
	for _, path := range []string{
		fmt.Sprintf("/kvnet/v1/trace?from=%s&to=%s&tcp=%d", routed.Name, nested.Addr, testsite.TCPPort),
		fmt.Sprintf("/kvnet/v1/trace?from=%s&to=%s&tcp=%d", nested.Addr, far.Name, testsite.TCPPort),
	} {
		if r := s.Request(http.MethodGet, path, nil); !strings.Contains(r.Body, `"works":true`) {
			s.T.Errorf("%s: %d %s", path, r.Status, r.Body)
		}
	}
	if r := s.Request(http.MethodGet, "/kvnet/v1/describe/port/"+hypervisor.MAC.String(), nil); !strings.Contains(r.Body, fmt.Sprint(nested.Addr, " at ", nested.MAC)) {
		s.T.Errorf("describe does not show the nested machine: %s", r.Body)
	}

	s.ExpectDrop("from a MAC that is not listed", unlisted.UDPTo(far.Endpoint()), far)
	s.ExpectDrop("from the VM's own address", nested.UDPAs(endpoint{MAC: nested.MAC, IP: hypervisor.Addr}, far.Endpoint()), far)
	s.ExpectDrop("from a neighbour's allowed address", nested.UDPAs(endpoint{MAC: nested.MAC, IP: n.Address(102)}, far.Endpoint()), far)
	s.ExpectDrop("the announcement of a neighbour's address", nested.GratuitousARP(near.Addr), far)
	s.ExpectDrop("from the MAC at another port", near.UDPAs(endpoint{MAC: nested.MAC, IP: n.Address(102)}, far.Endpoint()), far)
	s.ExpectDrop("from another tenant", stranger.UDPTo(nested.Endpoint()), hypervisor, nested)
	s.ExpectDelivery("to the nested machine", far.UDPTo(nested.Endpoint()), hosts{nested}, hosts{near, stranger})

	peer, err := net.ParseMAC(lab.PeerMAC)
	s.NoError(err)
	s.expectRefusedPort(stranger, allowedMACs(far.MAC), http.StatusConflict, "is in use by port "+far.MAC.String())
	s.expectRefusedPort(stranger, allowedMACs(red.MAC), http.StatusConflict, "is in use by router")
	s.expectRefusedPort(stranger, allowedMACs(peer), http.StatusBadRequest, "is in use by a router's next hop")
	s.expectRefusedPort(stranger, allowedMACs(testsite.MulticastMAC), http.StatusBadRequest, "is not a unicast address")
	if r := s.Request(http.MethodPost, server.NetworkingPath+"/port", testsite.PortBody("clone", blue.Second, nested.MAC, blue.Second.Address4(30))); r.Status != http.StatusConflict {
		s.T.Errorf("a port with the nested machine's MAC: %d %s", r.Status, r.Body)
	}
	clone := blue.Body()
	clone["mac"] = nested.MAC.String()
	if r := s.Request(http.MethodPut, server.ObjectPath("router", blue.Name), clone); r.Status != http.StatusConflict {
		s.T.Errorf("a router with the nested machine's MAC: %d %s", r.Status, r.Body)
	}

	if l.second.IsTunnel() {
		s.UpdatePort(hypervisor, allowedMACs())
	} else {
		s.updateNetwork(n, object{"grantedMacs": []object{{"start": unlisted.MAC.String(), "end": unlisted.MAC.String()}}})
		s.expectRefusedPort(near, allowedMACs(s.NewMAC()), http.StatusBadRequest, "is not within the grantedMacs")
	}
	s.Settle()
	s.ExpectDrop("from a MAC that is no longer allowed", nested.UDPTo(far.Endpoint()), far)
	s.ExpectDrop("to it", far.UDPTo(nested.Endpoint()), hypervisor, nested)
	s.ExpectReach(far, hypervisor)
}
