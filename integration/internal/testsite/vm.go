package testsite

import (
	"maps"
	"net"
	"net/http"
	"net/netip"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/server"
)

// VMSpec is a guest, its interface at the switch, and its port.
type VMSpec struct {
	Guest  lab.HostConfig
	Bridge string
	Port   testbed.Object // nil: it has none
}

// VMOption changes a VM before AddVM creates it.
type VMOption func(*VMSpec)

// InGroups replaces the port's security groups.
func InGroups(ids ...string) VMOption { return func(v *VMSpec) { v.Port["securityGroups"] = ids } }

// Allowed sets the port's allowedAddresses.
func Allowed(prefix string) VMOption {
	return func(v *VMSpec) { v.Port["allowedAddresses"] = []string{prefix} }
}

// OnBridge plugs the VM into another bridge than its network's.
func OnBridge(bridge string) VMOption { return func(v *VMSpec) { v.Bridge = bridge } }

// WithMAC chooses the MAC of guest and port.
func WithMAC(mac net.HardwareAddr) VMOption {
	return func(v *VMSpec) { v.Guest.MAC, v.Port["macAddress"] = mac.String(), mac.String() }
}

// Unconfigured leaves the guest without an address, for DHCP.
func Unconfigured(v *VMSpec) { v.Guest.Address, v.Guest.Gateway = "", "" }

// WithoutIPAddress creates the port without an address.
func WithoutIPAddress(v *VMSpec) { delete(v.Port, "ipAddress") }

// Unbound leaves the interface without attached-mac and iface-id.
func Unbound(v *VMSpec) { v.Guest.InterfaceID = "" }

// WithoutPort creates no port.
func WithoutPort(v *VMSpec) { v.Port = nil }

// PortBody is the body of a port that allows all traffic. It has no deviceId.
func PortBody(vmName string, n *Network, mac net.HardwareAddr, ip netip.Addr) testbed.Object {
	return testbed.PortBody(vmName, n.ID, mac.String(), ip.String(), "", AllowAll)
}

// AddVM plugs in a VM whose address ends in last, binds it by attached-mac, and creates its port.
// The role has at most seven letters, because it is part of an interface name.
func (s *Site) AddVM(role string, n *Network, worker string, last int, options ...VMOption) *Host {
	s.T.Helper()
	name, mac, ip := s.NewName(role), s.NewMAC(), n.Address4(last)
	v := VMSpec{
		Guest: lab.HostConfig{
			Name: name, MAC: mac.String(), Address: ip.String() + "/24", Gateway: n.Address4(1).String(), VLAN: n.Tag, MTU: 1400,
			InterfaceID: "default/" + name + "/eth0",
		},
		Bridge: n.Bridge, Port: PortBody(name, n, mac, ip),
	}
	for _, option := range options {
		option(&v)
	}
	h := s.NewHost(s.PlugVM(s.Ctx, worker, v.Bridge, v.Guest), v.Guest.MAC, ip.String())
	h.Worker, h.Port = worker, v.Port
	s.undo(func() { s.Unplug(h) })
	if v.Port != nil {
		h.Warnings = s.Add("port", v.Guest.MAC, v.Port)
	}
	if n.IPv6 && v.Guest.Address != "" {
		return s.WithIPv6(h, n.Address(1))
	}
	return h
}

// Unplug removes a VM's interface from its switch.
func (s *Site) Unplug(vm *Host) {
	s.T.Helper()
	s.NoError(s.Node(vm.Worker).Vsctl(s.Ctx, "--if-exists", "del-port", vm.Tap))
}

// DeleteVM unplugs a VM, and deletes its port.
func (s *Site) DeleteVM(vm *Host) {
	s.T.Helper()
	s.Unplug(vm)
	s.Send(http.MethodDelete, server.ObjectPath("port", vm.MAC.String()), nil)
}

// UpdatePort changes fields of a VM's port.
func (s *Site) UpdatePort(vm *Host, fields testbed.Object) {
	s.T.Helper()
	maps.Copy(vm.Port, fields)
	s.Send(http.MethodPut, server.ObjectPath("port", vm.MAC.String()), vm.Port)
}

// AddMachine connects a machine that is not a VM to a segment, without a VLAN tag.
func (s *Site) AddMachine(role, segment string, ip netip.Addr) *Host {
	s.T.Helper()
	c := lab.HostConfig{Name: s.NewName(role), MAC: s.NewMAC().String(), Address: ip.String() + "/24"}
	machine, err := s.AddSegmentHost(s.Ctx, segment, c)
	s.NoError(err)
	s.T.Cleanup(func() { s.NoError(machine.IP(s.Ctx, "link", "set", "eth0", "down")) })
	h := s.NewHost(machine, c.MAC, ip.String())
	if s.IPv6 {
		return s.WithIPv6(h, netip.Addr{})
	}
	return h
}

// AddGuest plugs in a VM whose name and addresses the test has chosen, binds it by attached-mac, and creates its port.
// Unlike AddVM it captures nothing and serves nothing, and the VM outlives a subtest.
func (s *Site) AddGuest(n testbed.Network, worker string, c lab.HostConfig, groups ...string) *lab.Host {
	s.T.Helper()
	c.InterfaceID = c.Name
	vm := s.PlugVM(s.Ctx, worker, n.Bridge(), c)
	ip := netip.MustParsePrefix(c.Address).Addr()
	s.Create(s.Ctx, "port", testbed.PortBody(c.Name, n.ID, c.MAC, ip.String(), "", groups...))
	return vm
}
