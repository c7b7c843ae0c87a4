package isolation

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// The cluster has two tenants, red and blue. Each has a router with four dual-stack networks:
//
//	front   VXLAN   10.0.1.0/24
//	back    GENEVE  10.0.2.0/24, with the VIPs 10.0.2.100 and 10.0.2.101
//	vlan    VLAN    10.0.3.0/24, on the physical network lan
//	public  VXLAN   198.51.100.0/24 for red and 203.0.113.0/24 for blue, routed without NAT
//
// They share the FLAT network 10.0.4.0/24 on lan, which also carries the tunnels, and the external network 172.16.0.0/24.
// Tests write IPv4 addresses, from which those of IPv6 are derived.

// vms are the VMs of each tenant. An appliance may send from any address, so its packets get past port security.
var vms = []struct {
	name, network string
	host          byte
	worker        string
	appliance     bool
}{
	{"client", "front", 11, "w1", false},
	{"peer", "front", 12, "w1", false},
	{"remote", "front", 13, "w2", false}, // has a floating IP
	{"appliance", "front", 14, "w1", true},
	{"server", "back", 21, "w2", false}, // the member of both load balancers
	{"db", "back", 22, "w2", false},     // accepts only TCP 5432 from the group "clients", and opens nothing
	{"vlan1", "vlan", 31, "w1", false},
	{"vlan2", "vlan", 32, "w2", false},
	{"vlan-appliance", "vlan", 34, "w1", true},
	{"public", "public", 41, "w1", false},
	{"public-appliance", "public", 44, "w1", true},
}

// layout says where routers run and VMs attach.
type layout struct {
	name, gateway string
	tenantBridges bool
	sharedRules   bool // as in the server
	tunnels       model.Family
}

var layouts = []layout{
	{name: "dedicated gateway", gateway: "gw"},
	{name: "dedicated gateway, shared rules", gateway: "gw", sharedRules: true},
	{name: "combined node and tenant bridges", gateway: "combined", tenantBridges: true},
	{name: "combined node and tenant bridges, shared rules", gateway: "combined", tenantBridges: true, sharedRules: true},
}

// cluster is the stored state.
type cluster struct {
	*handlertest.Lab
	layout
	ports map[string]model.MAC // by names such as "red/client"
}

var (
	ip     = netip.MustParseAddr
	prefix = netip.MustParsePrefix
)

func newCluster(t testing.TB, l layout) *cluster {
	c := &cluster{handlertest.New(t), l, map[string]model.MAC{}}
	c.Put(&model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true, TunnelFamily: l.tunnels})
	for i, name := range []string{"w1", "w2", "combined", "gw"} {
		c.addNode(name, byte(i+1))
	}
	c.addNetwork(model.NetworkFLAT, "ext-net", "", "172.16.0.0/24", "external")
	c.addNetwork(model.NetworkFLAT, "flat", "", "10.0.4.0/24", "lan")
	c.addTenant("red", 1, "198.51.100.0/24", "client")
	c.addTenant("blue", 2, "203.0.113.0/24", "peer")
	return c
}

func hostMAC(n byte) model.MAC { return model.MAC{0x52, 0x54, 0, 0, 0, n} }

func (c *cluster) addNode(name string, n byte) {
	node := handlertest.Node(model.NodeWorker, name, n)
	if name == "gw" {
		node = handlertest.Node(model.NodeGateway, name, n)
	}
	if c.tunnels == model.IPv6 {
		node.ManagementIP, node.DataIP = node.DataIP, tunnelAddress6(node.DataIP)
	}
	node.PhysIntfs, node.EnableGateway = []model.PhysicalIntf{{Network: "lan"}, {Network: "external"}}, name == "combined"
	if node.IsGateway() {
		node.GatewayBridgeName = new("external")
	}
	c.Put(node)
	c.Put(&model.NodeStatus{
		Hostname: name, Life: node.Created, InterfacesKnown: true, PluginInterfaces: true,
		SharedUplink: true, HostMACs: []model.MAC{hostMAC(n)}, ExternalMAC: model.MAC{0xfe, 0, 0, 0, 1, n},
	})
}

// in6 returns the IPv6 address that stands for an IPv4 one. Each /24 has a /64.
func in6(a netip.Addr) netip.Addr {
	b := a.As4()
	return netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, 0, b[0], b[1], b[2], 12: b[0], b[1], b[2], b[3]})
}

// tunnelAddress6 returns the address for IPv6 tunnels that stands for an IPv4 one.
func tunnelAddress6(a netip.Addr) netip.Addr {
	return netip.AddrFrom16([16]byte{0xfd, 0xf1, 15: a.As4()[3]})
}

// bothFamilies returns IPv4 prefixes of at least 24 bits, and those that stand for them in IPv6.
func bothFamilies(prefixes ...string) (out []netip.Prefix) {
	for _, text := range prefixes {
		p := prefix(text)
		bits := 96 + p.Bits()
		if p.Bits() == 24 {
			bits = 64
		}
		out = append(out, p, netip.PrefixFrom(in6(p.Addr()), bits).Masked())
	}
	return out
}

func (c *cluster) addNetwork(kind model.NetworkType, id, segment, cidr, physical string) {
	n := handlertest.Network(kind, id, segment, cidr)
	n.CIDR6, n.GatewayIP6, n.MTU, n.PhysicalNetwork, n.Strict = bothFamilies(cidr)[1], in6(n.GatewayIP), 1450, physical, true
	if kind.IsTunnel() {
		n.DedicatedBridge = new(c.tenantBridges)
	}
	c.Put(n)
	c.Put(&model.NetworkStatus{ID: id, Life: n.Created, Zone: model.ZoneNetworks + uint16(n.Created)})
}

// addTenant adds the nth tenant. Its VM with the name trusted is the member of the group "clients".
func (c *cluster) addTenant(tenant string, n byte, public, trusted string) {
	c.addNetwork(model.NetworkVXLAN, tenant+"-front", fmt.Sprint(1000+int(n)), "10.0.1.0/24", "")
	c.addNetwork(model.NetworkGENEVE, tenant+"-back", fmt.Sprint(2000+int(n)), "10.0.2.0/24", "")
	c.addNetwork(model.NetworkVLAN, tenant+"-vlan", fmt.Sprint(100+int(n)), "10.0.3.0/24", "lan")
	c.addNetwork(model.NetworkVXLAN, tenant+"-public", fmt.Sprint(4000+int(n)), public, "")
	c.addGroup(tenant+"-open", model.SecurityGroupRule{Direction: "ingress"}, model.SecurityGroupRule{Direction: "egress"})
	c.addGroup(tenant + "-clients")
	c.addGroup(tenant+"-db", model.SecurityGroupRule{
		Direction: "ingress", Protocol: new("TCP"), PortRangeMin: new(int32(5432)), PortRangeMax: new(int32(5432)),
		RemoteGroupID: new(tenant + "-clients"),
	})
	for _, vm := range vms {
		p := c.newPort(tenant+"/"+vm.name, tenant+"-"+vm.network, model.MAC{0xfa, 0x16, 0x3e, 0, n, vm.host}, vm.worker)
		switch {
		case vm.appliance:
			p.AllowedAddresses = []netip.Prefix{prefix("0.0.0.0/0"), prefix("::/0")}
		case vm.name == "db":
			p.SecurityGroups = []string{tenant + "-db"}
		case vm.name == trusted:
			p.SecurityGroups = []string{tenant + "-clients", tenant + "-open"}
		}
		c.plug(p)
	}
	c.plug(c.newPort(tenant+"/flat", "flat", model.MAC{0xfa, 0x16, 0x3e, 0, n, 50 + n}, "w1"))

	r := handlertest.Router(tenant, tenant+"-back", tenant+"-front", tenant+"-public", tenant+"-vlan")
	r.MAC[5], r.External.IPText, r.RouteExternal, r.RouteExternal6 = n, fmt.Sprintf("172.16.0.%d0", n), true, true
	c.Put(r)
	c.Complete(tenant, c.gateway, uint16(n))
	c.Decide(tenant, func(s *model.RouterStatus) { s.Routed = bothFamilies(public) })

	c.addBalancer(tenant, "10.0.2.100", nil)
	c.addBalancer(tenant, "10.0.2.101", bothFamilies("10.0.1.11/32", "10.0.2.1/32", "10.0.3.31/32", "192.0.2.0/28"))
	for i, f := range []*model.FloatingIP{
		{FixedIP: ip("10.0.2.100"), ShareAddress: true}, // on the SNAT address
		{FixedIP: ip("10.0.2.101")},
		{FixedIP: ip("10.0.1.13"), VMName: new(tenant + "/remote"), UseGatewayMAC: true},
	} {
		f.ID, f.RouterName, f.FloatingIP = fmt.Sprint(tenant, i), tenant, ip(fmt.Sprintf("172.16.0.%d%d", n, i))
		c.Put(f)
	}
}

func (c *cluster) addGroup(id string, rules ...model.SecurityGroupRule) {
	g := &model.SecurityGroup{ID: id, Name: id}
	for _, r := range rules {
		for _, family := range []string{"IPv4", "IPv6"} {
			r.EtherType = &family
			g.Rules = append(g.Rules, r)
		}
	}
	c.Put(g)
}

// addBalancer adds a load balancer for TCP and UDP port 8080.
func (c *cluster) addBalancer(tenant, vip string, sources []netip.Prefix) {
	lb := &model.LoadBalancer{
		Name: tenant + "-" + vip, NetworkID: tenant + "-back", VIP: ip(vip), VIP6: model.DerivedVIP6,
		Members: []netip.Addr{ip("10.0.2.21")}, SourceRanges: sources,
	}
	for _, protocol := range []string{"TCP", "UDP"} {
		lb.Rules = append(lb.Rules, model.LoadBalancerRule{Protocol: protocol, PortRangeMin: new(int32(8080)), PortRangeMax: new(int32(8080))})
	}
	c.Put(lb)
	c.Put(&model.LoadBalancerStatus{Name: lb.Name, Life: lb.Created, GroupID: flow.GroupIDMin + uint32(lb.Created), Members: lb.Members})
}

// newPort returns a port whose groups allow everything. Its address ends as its MAC does.
func (c *cluster) newPort(name, network string, mac model.MAC, worker string) *model.Port {
	db := c.DB.Snapshot()
	address := db.Network(network).GatewayIP.As4()
	address[3], c.ports[name] = mac[5], mac
	return &model.Port{
		VMName: name, NetworkID: network, MAC: mac, IP: netip.AddrFrom4(address),
		DeviceID: db.Node(worker).IntegrationBridge, SecurityGroups: []string{tenantOf(name) + "-open"},
	}
}

// plug stores a port, and binds it to an interface with the name of its VM.
func (c *cluster) plug(p *model.Port) {
	c.Put(p)
	c.Bind(p.Key(), p.VMName, c.DB.Snapshot().Network(p.NetworkID).Bridge())
}

func (c *cluster) port(name string) *model.Port { return c.DB.Snapshot().Port(c.ports[name]) }

// edit stores a changed copy of an object.
func edit[T any, P interface {
	*T
	model.Object
}](c *cluster, o P, change func(P)) {
	changed := *o
	change(&changed)
	c.Put(P(&changed))
}

// addUnbound adds an interface to br-int of w1 that no port is bound to.
func (c *cluster) addUnbound(name string, tag uint16) {
	edit(c, c.DB.Snapshot().NodeStatus("w1"), func(st *model.NodeStatus) {
		st.Unbound = append(slices.Clone(st.Unbound), model.UnboundInterface{Name: name, Bridge: model.BridgeIntegration, Tag: tag})
	})
}
