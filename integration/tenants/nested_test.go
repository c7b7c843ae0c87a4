package tenants

import (
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"strings"

	"kvnet/integration/lab"
	"kvnet/integration/server"
)

// addNested starts a machine with its own MAC inside a VM.
func (s *site) addNested(vm *host, n *network, mac net.HardwareAddr, last int) *host {
	s.t.Helper()
	name := s.newName("nested")
	ns, err := s.AddNamespace(s.ctx, name)
	s.must(err)
	s.ip(vm, "link", "add", "link", "eth0", "name", name, "address", mac.String(), "netns", ns.Name, "type", "macvlan", "mode", "bridge")
	s.must(ns.Batch(s.ctx, fmt.Sprintf("link set %s name eth0 up\naddress add %s/24 dev eth0\nroute add default via %s\n", name, n.address4(last), n.address4(1))))
	h := s.newHost(&lab.Host{NS: ns, Name: name}, mac.String(), n.address4(last).String())
	if n.ipv6 {
		return s.withIPv6(h, n.address(1))
	}
	return h
}

func (s *site) expectRefusedPort(vm *host, fields object, text string) {
	s.t.Helper()
	body := maps.Clone(vm.port)
	maps.Copy(body, fields)
	if r := s.request(http.MethodPut, server.ObjectPath("port", vm.mac.String()), body); r.status != http.StatusBadRequest || !strings.Contains(r.body, text) {
		s.t.Errorf("%v: %d %s, want 400 and %q", fields, r.status, r.body, text)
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
	red, n := b.tenant, b.members
	hypervisor := s.addVM("hyper", n, w2, 11, allowed(pairPrefix(n.address(100))))
	nested, unlisted := s.addNested(hypervisor, n, s.newMAC(), 100), s.addNested(hypervisor, n, s.newMAC(), 101)
	s.updatePort(hypervisor, allowedMACs(nested.mac))
	near, far, routed := s.addVM("near", n, w2, 12, allowed(hostPrefix(n.address(102)))), s.addVM("far", n, w1, 13), s.addVM("routed", b.clients, w1, 21)
	stranger := s.addVM("blue", blue.second, w2, 12)
	s.setMembers(b, nested)

	s.expectDelivery("the announcement", nested.gratuitousARP(nested.ip), hosts{near, far}, hosts{stranger})
	for _, other := range (hosts{near, far, routed}) {
		s.expectReach(other, nested)
		s.expectReach(nested, other)
		s.expectReach(other, hypervisor)
	}
	s.expectConnection(routed, b.vip, nested, routed.ip)
	if n.ipv6 {
		s.routeExternal6(red)
		s.expectReach(s.ext, nested)
	} else {
		s.expectSNAT(nested, red.router)
		floating, _ := s.addFloatingIP("fip", red.router, hypervisor.name, nested.ip)
		s.settle() // or the cached flow of SNAT may still apply
		s.expectConnection(s.ext, floating, nested, s.ext.ip)
		s.expectConnection(nested, netip.MustParseAddr(lab.InternetIP), s.ext, floating)
	}
	for _, path := range []string{
		fmt.Sprintf("/kvnet/v1/trace?from=%s&to=%s&tcp=%d", routed.name, nested.ip, tcpPort),
		fmt.Sprintf("/kvnet/v1/trace?from=%s&to=%s&tcp=%d", nested.ip, far.name, tcpPort),
	} {
		if r := s.request(http.MethodGet, path, nil); !strings.Contains(r.body, `"works":true`) {
			s.t.Errorf("%s: %d %s", path, r.status, r.body)
		}
	}
	if r := s.request(http.MethodGet, "/kvnet/v1/describe/port/"+hypervisor.mac.String(), nil); !strings.Contains(r.body, fmt.Sprint(nested.ip, " at ", nested.mac)) {
		s.t.Errorf("describe does not show the nested machine: %s", r.body)
	}

	s.expectDrop("from a MAC that is not listed", unlisted.udpTo(far.endpoint()), far)
	s.expectDrop("from the VM's own address", nested.udpAs(endpoint{nested.mac, hypervisor.ip}, far.endpoint()), far)
	s.expectDrop("from a neighbour's allowed address", nested.udpAs(endpoint{nested.mac, n.address(102)}, far.endpoint()), far)
	s.expectDrop("the announcement of a neighbour's address", nested.gratuitousARP(near.ip), far)
	s.expectDrop("from the MAC at another port", near.udpAs(endpoint{nested.mac, n.address(102)}, far.endpoint()), far)
	s.expectDrop("from another tenant", stranger.udpTo(nested.endpoint()), hypervisor, nested)
	s.expectDelivery("to the nested machine", far.udpTo(nested.endpoint()), hosts{nested}, hosts{near, stranger})

	peer, err := net.ParseMAC(lab.PeerMAC)
	s.must(err)
	s.expectRefusedPort(stranger, allowedMACs(far.mac), "is in use by another port")
	s.expectRefusedPort(stranger, allowedMACs(red.mac), "is in use by a router")
	s.expectRefusedPort(stranger, allowedMACs(peer), "is in use by a router's next hop")
	s.expectRefusedPort(stranger, allowedMACs(multicastMAC), "is not a unicast address")
	if r := s.request(http.MethodPost, server.NetworkingPath+"/port", portBody("clone", blue.second, nested.mac, blue.second.address4(30))); r.status != http.StatusConflict {
		s.t.Errorf("a port with the nested machine's MAC: %d %s", r.status, r.body)
	}
	clone := blue.body()
	clone["mac"] = nested.mac.String()
	if r := s.request(http.MethodPut, server.ObjectPath("router", blue.name), clone); r.status != http.StatusConflict {
		s.t.Errorf("a router with the nested machine's MAC: %d %s", r.status, r.body)
	}

	if l.second.isTunnel() {
		s.updatePort(hypervisor, allowedMACs())
	} else {
		s.updateNetwork(n, object{"grantedMacs": []object{{"start": unlisted.mac.String(), "end": unlisted.mac.String()}}})
		s.expectRefusedPort(near, allowedMACs(s.newMAC()), "is not within the grantedMacs")
	}
	s.settle()
	s.expectDrop("from a MAC that is no longer allowed", nested.udpTo(far.endpoint()), far)
	s.expectDrop("to it", far.udpTo(nested.endpoint()), hypervisor, nested)
	s.expectReach(far, hypervisor)
}
