package testsite

import (
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"time"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/server"
	"kvnet/model"
)

// Layout is a network type and, for a tunnel network, the bridge that its VMs use.
type Layout struct {
	Kind    string
	OnBrInt bool // dedicatedBridge: false
}

// The layouts that tests use.
var (
	Flat          = Layout{Kind: "FLAT"}
	VLAN          = Layout{Kind: "VLAN"}
	VXLAN         = Layout{Kind: "VXLAN"}
	VXLANOnBrInt  = Layout{Kind: "VXLAN", OnBrInt: true}
	GRE           = Layout{Kind: "GRE"}
	GeneveOnBrInt = Layout{Kind: "GENEVE", OnBrInt: true}
)

func (l Layout) String() string {
	if l.OnBrInt {
		return l.Kind + " on br-int"
	}
	return l.Kind
}

// IsTunnel reports whether the network is an overlay.
func (l Layout) IsTunnel() bool { return l != Flat && l != VLAN }

// Every tenant uses these subnets.
const (
	FirstSubnet  = "10.10.0"
	SecondSubnet = "10.20.0"
)

// Network is a network that a test has created.
type Network struct {
	ID       string
	Subnet   string // the first three bytes of a /24
	Segment  int
	Bridge   string
	Tag      uint16
	Body     testbed.Object
	Warnings []string
	IPv6     bool
}

// Address returns an address in the family that the test uses.
func (n *Network) Address(last int) netip.Addr {
	if n.IPv6 {
		return IPv6Of(n.Address4(last))
	}
	return n.Address4(last)
}

// Address4 returns the IPv4 address that ends in last.
func (n *Network) Address4(last int) netip.Addr {
	return netip.MustParseAddr(fmt.Sprintf("%s.%d", n.Subnet, last))
}

// Router is a router that a test has created.
type Router struct {
	Name     string
	MAC      net.HardwareAddr
	SNAT     netip.Addr
	Routed6  bool
	Warnings []string
}

// Tenant is two networks behind a router with SNAT.
type Tenant struct {
	*Router
	First, Second *Network
}

// Next returns a number that is unique in the site.
func (s *Site) Next() int {
	s.serial++
	return s.serial
}

// NewName returns a unique name.
func (s *Site) NewName(prefix string) string { return prefix + strconv.Itoa(s.Next()) }

// NewMAC returns a unique MAC.
func (s *Site) NewMAC() net.HardwareAddr {
	n := s.Next()
	return net.HardwareAddr{0xfa, 0x16, 0x3e, 0, byte(n >> 8), byte(n)}
}

// NewExternalIP returns the next address of the external network.
func (s *Site) NewExternalIP() netip.Addr {
	const first, last, ofSite = 10, 249, 4 // the site's own routers keep theirs throughout
	if s.lastIP++; first+s.lastIP > last {
		s.lastIP = ofSite + 1
	}
	return netip.AddrFrom4([4]byte{172, 16, 0, byte(first + s.lastIP)})
}

// AddNetwork creates a network. The fields override those of its body. A provider network has the
// name of the physical network that all nodes have.
func (s *Site) AddNetwork(prefix string, l Layout, subnet string, fields ...testbed.Object) *Network {
	s.T.Helper()
	n := &Network{ID: s.NewName(prefix), Subnet: subnet, Bridge: lab.BrInt, IPv6: s.IPv6}
	body := testbed.Network{ID: n.ID, CIDR: subnet + ".0/24", Type: model.NetworkType(l.Kind), MTU: 1400, PoolEnd: 250}.Body()
	if l != Flat {
		body["segmentId"] = strconv.Itoa(100 + s.serial)
	}
	if !l.IsTunnel() {
		body["name"] = "flt"
	}
	if l.OnBrInt {
		body["dedicatedBridge"] = false
	}
	if s.IPv6 {
		body["cidr6"], body["gatewayIp6"] = n.Prefix(), n.Address(1)
	}
	for _, f := range fields {
		maps.Copy(body, f)
	}
	if id, ok := body["segmentId"].(string); ok {
		var err error
		n.Segment, err = strconv.Atoi(id)
		s.NoError(err)
	}
	if l == VLAN {
		n.Tag = uint16(n.Segment)
	}
	if l.IsTunnel() && !l.OnBrInt {
		n.Bridge = model.TenantBridge(uint32(n.Segment))
	}
	n.Body, n.Warnings = body, s.Add("network", n.ID, body)
	return n
}

// AddRouter creates a router with SNAT.
func (s *Site) AddRouter(prefix string, mac net.HardwareAddr, networks ...*Network) *Router {
	s.T.Helper()
	r := &Router{Name: s.NewName(prefix), MAC: mac, SNAT: s.NewExternalIP()}
	var ids []string
	for _, n := range networks {
		ids = append(ids, n.ID)
	}
	body := testbed.RouterBody(r.Name, mac.String(), "external", r.SNAT.String(), ids...)
	if s.RouterGateway != "" {
		body["gateway"] = s.RouterGateway
	}
	r.Warnings = s.Add("router", r.Name, body)
	if ovs.VirtualClock() {
		// A new router asks for its upstream router's MAC after 200 ms. On this clock, the test's next steps take no time.
		time.Sleep(250 * time.Millisecond)
	}
	return r
}

// AddTenant creates two networks and their router.
func (s *Site) AddTenant(prefix string, l Layout) *Tenant {
	s.T.Helper()
	first, second := s.AddNetwork(prefix, l, FirstSubnet), s.AddNetwork(prefix, l, SecondSubnet)
	return &Tenant{Router: s.AddRouter(prefix, s.NewMAC(), first, second), First: first, Second: second}
}

// AddFloatingIP creates a floating IP whose id starts with prefix.
func (s *Site) AddFloatingIP(prefix string, r *Router, vmName string, fixed netip.Addr) (address netip.Addr, warnings []string) {
	s.T.Helper()
	id, address := s.NewName(prefix), s.NewExternalIP()
	return address, s.Add("floating-ip", id, testbed.Object{
		"id": id, "routerName": r.Name, "networkName": "external", "floatingIp": address, "fixedIp": fixed, "vmName": vmName,
	})
}

// AddGroup creates a security group, and returns its id.
func (s *Site) AddGroup(id string, rules ...testbed.Object) string {
	s.T.Helper()
	s.Add("security-group", id, testbed.GroupBody(id, rules...))
	return id
}

// Prefix returns the prefix in the family that the test uses.
func (n *Network) Prefix() string {
	if n.IPv6 {
		return netip.PrefixFrom(n.Address(0), 64).Masked().String()
	}
	return n.Subnet + ".0/24"
}

// Body returns the body of the tenant's router.
func (t *Tenant) Body() testbed.Object {
	body := testbed.RouterBody(t.Name, t.MAC.String(), "external", t.SNAT.String(), t.First.ID, t.Second.ID)
	if t.Routed6 {
		body["routeExternal6"] = true
	}
	return body
}

// UpdateRouter writes a tenant's router with some other fields, and returns the warnings.
func (s *Site) UpdateRouter(t *Tenant, fields testbed.Object) []string {
	s.T.Helper()
	body := t.Body()
	maps.Copy(body, fields)
	return s.Send(http.MethodPut, server.ObjectPath("router", t.Name), body)
}

// VIPFields give a load balancer the VIPs that end in last.
func (n *Network) VIPFields(last int) testbed.Object {
	if n.IPv6 {
		return testbed.Object{"vip": n.Address4(last), "vip6": "auto"}
	}
	return testbed.Object{"vip": n.Address4(last)}
}
