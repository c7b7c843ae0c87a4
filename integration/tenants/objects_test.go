package tenants

import (
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"strconv"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
)

// layout is a network type and, for a tunnel network, the bridge that its VMs use.
type layout struct {
	kind    string
	onBrInt bool // dedicatedBridge: false
}

var (
	flat         = layout{kind: "FLAT"}
	vlan         = layout{kind: "VLAN"}
	vxlan        = layout{kind: "VXLAN"}
	vxlanOnBrInt = layout{kind: "VXLAN", onBrInt: true}
	gre          = layout{kind: "GRE"}
	geneveBrInt  = layout{kind: "GENEVE", onBrInt: true}
)

func (l layout) String() string {
	if l.onBrInt {
		return l.kind + " on br-int"
	}
	return l.kind
}

func (l layout) isTunnel() bool { return l != flat && l != vlan }

// Every tenant uses these subnets.
const (
	firstSubnet  = "10.10.0"
	secondSubnet = "10.20.0"
)

type network struct {
	id       string
	subnet   string // the first three bytes of a /24
	segment  int
	bridge   string
	tag      uint16
	body     object
	warnings []string
	ipv6     bool
}

// address returns an address in the family that the test uses.
func (n *network) address(last int) netip.Addr {
	if n.ipv6 {
		return ipv6Of(n.address4(last))
	}
	return n.address4(last)
}

func (n *network) address4(last int) netip.Addr {
	return netip.MustParseAddr(fmt.Sprintf("%s.%d", n.subnet, last))
}

type router struct {
	name     string
	mac      net.HardwareAddr
	snat     netip.Addr
	routed6  bool
	warnings []string
}

// tenant is two networks behind a router with SNAT.
type tenant struct {
	*router
	first, second *network
}

func (s *site) next() int {
	s.serial++
	return s.serial
}

func (s *site) newName(prefix string) string { return prefix + strconv.Itoa(s.next()) }

func (s *site) newMAC() net.HardwareAddr {
	n := s.next()
	return net.HardwareAddr{0xfa, 0x16, 0x3e, 0, byte(n >> 8), byte(n)}
}

func (s *site) newExternalIP() netip.Addr {
	const first, last, ofSite = 10, 249, 4 // the site's own routers keep theirs throughout
	if s.lastIP++; first+s.lastIP > last {
		s.lastIP = ofSite + 1
	}
	return netip.AddrFrom4([4]byte{172, 16, 0, byte(first + s.lastIP)})
}

// addNetwork creates a network. The fields override those of its body. A provider network has the
// name of the physical network that all nodes have.
func (s *site) addNetwork(prefix string, l layout, subnet string, fields ...object) *network {
	s.t.Helper()
	n := &network{id: s.newName(prefix), subnet: subnet, bridge: lab.BrInt, ipv6: s.ipv6}
	body := testbed.Network{ID: n.id, CIDR: subnet + ".0/24", Type: model.NetworkType(l.kind), MTU: 1400, PoolEnd: 250}.Body()
	if l != flat {
		body["segmentId"] = strconv.Itoa(100 + s.serial)
	}
	if !l.isTunnel() {
		body["name"] = "flt"
	}
	if l.onBrInt {
		body["dedicatedBridge"] = false
	}
	if s.ipv6 {
		body["cidr6"], body["gatewayIp6"] = n.prefix(), n.address(1)
	}
	for _, f := range fields {
		maps.Copy(body, f)
	}
	if id, ok := body["segmentId"].(string); ok {
		var err error
		n.segment, err = strconv.Atoi(id)
		s.must(err)
	}
	if l == vlan {
		n.tag = uint16(n.segment)
	}
	if l.isTunnel() && !l.onBrInt {
		n.bridge = model.TenantBridge(uint32(n.segment))
	}
	n.body, n.warnings = body, s.create("network", n.id, body)
	return n
}

func (s *site) addRouter(prefix string, mac net.HardwareAddr, networks ...*network) *router {
	s.t.Helper()
	r := &router{name: s.newName(prefix), mac: mac, snat: s.newExternalIP()}
	var ids []string
	for _, n := range networks {
		ids = append(ids, n.id)
	}
	r.warnings = s.create("router", r.name, testbed.RouterBody(r.name, mac.String(), "external", r.snat.String(), ids...))
	return r
}

func (s *site) addTenant(prefix string, l layout) *tenant {
	s.t.Helper()
	first, second := s.addNetwork(prefix, l, firstSubnet), s.addNetwork(prefix, l, secondSubnet)
	return &tenant{s.addRouter(prefix, s.newMAC(), first, second), first, second}
}

// addFloatingIP creates a floating IP whose id starts with prefix.
func (s *site) addFloatingIP(prefix string, r *router, vmName string, fixed netip.Addr) (address netip.Addr, warnings []string) {
	s.t.Helper()
	id, address := s.newName(prefix), s.newExternalIP()
	return address, s.create("floating-ip", id, object{
		"id": id, "routerName": r.name, "networkName": "external", "floatingIp": address, "fixedIp": fixed, "vmName": vmName,
	})
}

func (s *site) addGroup(id string, rules ...object) string {
	s.t.Helper()
	s.create("security-group", id, testbed.GroupBody(id, rules...))
	return id
}

// vmSpec is a guest, its interface at the switch, and its port.
type vmSpec struct {
	guest  lab.HostConfig
	bridge string
	port   object // nil: it has none
}

type vmOption func(*vmSpec)

func inGroups(ids ...string) vmOption { return func(v *vmSpec) { v.port["securityGroups"] = ids } }

func allowed(prefix string) vmOption {
	return func(v *vmSpec) { v.port["allowedAddresses"] = []string{prefix} }
}

func onBridge(bridge string) vmOption { return func(v *vmSpec) { v.bridge = bridge } }

func withMAC(mac net.HardwareAddr) vmOption {
	return func(v *vmSpec) { v.guest.MAC, v.port["macAddress"] = mac.String(), mac.String() }
}

// unconfigured leaves the guest without an address, for DHCP.
func unconfigured(v *vmSpec) { v.guest.Address, v.guest.Gateway = "", "" }

func withoutIPAddress(v *vmSpec) { delete(v.port, "ipAddress") }

// unbound leaves the interface without attached-mac and iface-id.
func unbound(v *vmSpec) { v.guest.InterfaceID = "" }

func withoutPort(v *vmSpec) { v.port = nil }

// portBody is the body of a port that allows all traffic. It has no deviceId.
func portBody(vmName string, n *network, mac net.HardwareAddr, ip netip.Addr) object {
	return testbed.PortBody(vmName, n.id, mac.String(), ip.String(), "", allowAll)
}

// addVM plugs in a VM whose address ends in last, binds it by attached-mac, and creates its port.
// The role has at most seven letters, because it is part of an interface name.
func (s *site) addVM(role string, n *network, worker string, last int, options ...vmOption) *host {
	s.t.Helper()
	name, mac, ip := s.newName(role), s.newMAC(), n.address4(last)
	v := vmSpec{
		guest: lab.HostConfig{
			Name: name, MAC: mac.String(), Address: ip.String() + "/24", Gateway: n.address4(1).String(), VLAN: n.tag, MTU: 1400,
			InterfaceID: "default/" + name + "/eth0",
		},
		bridge: n.bridge, port: portBody(name, n, mac, ip),
	}
	for _, option := range options {
		option(&v)
	}
	h := s.newHost(s.PlugVM(s.ctx, worker, v.bridge, v.guest), v.guest.MAC, ip.String())
	h.worker, h.port = worker, v.port
	s.t.Cleanup(func() { s.unplug(h) })
	if v.port != nil {
		h.warnings = s.create("port", v.guest.MAC, v.port)
	}
	if n.ipv6 && v.guest.Address != "" {
		return s.withIPv6(h, n.address(1))
	}
	return h
}

func (s *site) unplug(vm *host) {
	s.t.Helper()
	s.must(s.Node(vm.worker).Vsctl(s.ctx, "--if-exists", "del-port", vm.Tap))
}

func (s *site) deleteVM(vm *host) {
	s.t.Helper()
	s.unplug(vm)
	s.write(http.MethodDelete, server.ObjectPath("port", vm.mac.String()), nil)
}

// updatePort changes fields of a VM's port.
func (s *site) updatePort(vm *host, fields object) {
	s.t.Helper()
	maps.Copy(vm.port, fields)
	s.write(http.MethodPut, server.ObjectPath("port", vm.mac.String()), vm.port)
}

// addMachine connects a machine that is not a VM to a segment, without a VLAN tag.
func (s *site) addMachine(role, segment string, ip netip.Addr) *host {
	s.t.Helper()
	c := lab.HostConfig{Name: s.newName(role), MAC: s.newMAC().String(), Address: ip.String() + "/24"}
	machine, err := s.AddSegmentHost(s.ctx, segment, c)
	s.must(err)
	s.t.Cleanup(func() { s.must(machine.IP(s.ctx, "link", "set", "eth0", "down")) })
	h := s.newHost(machine, c.MAC, ip.String())
	if s.ipv6 {
		return s.withIPv6(h, netip.Addr{})
	}
	return h
}
