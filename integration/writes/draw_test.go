package writes

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"

	"kvnet/model"
)

var tenants = []string{"blue", "red"}

// commonName is that of a router which the files of both tenants may have.
const commonName = "inner"

// Every network on a physical one has these prefixes, so that its wire decides what collides.
var (
	lan  = netip.MustParsePrefix("172.16.0.0/24")
	lan6 = netip.MustParsePrefix("2001:db8:f::/64")
)

// Drawn addresses end in firstHost to lastHost, and pools go on to lastInPool. One that ends in firstAllocated or more
// stands for an address that kvnet allocates.
const (
	firstHost, lastHost = 10, 49
	lastInPool          = 99
	firstAllocated      = 200
)

func host(prefix netip.Prefix, n int) netip.Addr {
	bytes := prefix.Addr().As4()
	bytes[3] = byte(n)
	return netip.AddrFrom4(bytes)
}

func isAllocated(ip netip.Addr) bool { return ip.Is4() && ip.As4()[3] >= firstAllocated }

// drawer draws objects that fit into a site, and often collide with it.
type drawer struct {
	*rand.Rand
	site site
	// focus is the last byte of every drawn address, or 0.
	focus     int
	allocated int
}

func pick[T any](d *drawer, from ...T) T { return from[d.IntN(len(from))] }

func (d *drawer) oneIn(n int) bool { return d.IntN(n) == 0 }

// sometimes returns a value in one of three draws, and otherwise zero.
func sometimes[T any](d *drawer, value T) (zero T) { return pick(d, zero, zero, value) }

func prefixes(texts ...string) (out []netip.Prefix) {
	for _, text := range texts {
		out = append(out, netip.MustParsePrefix(text))
	}
	return out
}

// address draws an address of a prefix. One in three is that of an object of the site, on any wire.
func (d *drawer) address(prefix netip.Prefix) netip.Addr {
	if d.focus != 0 {
		return host(prefix, d.focus)
	}
	var used []netip.Addr
	for _, o := range d.site.sorted() {
		if ip := addressOf(o); prefix.Contains(ip) {
			used = append(used, ip)
		}
	}
	if len(used) > 0 && d.oneIn(3) {
		return pick(d, used...)
	}
	return host(prefix, firstHost+d.IntN(lastHost-firstHost+1))
}

func addressOf(o model.Object) (ip netip.Addr) {
	switch o := o.(type) {
	case *model.Network:
		return o.GatewayIP
	case *model.Port:
		return o.IP
	case *model.Router:
		return o.SNATIP()
	case *model.FloatingIP:
		return o.FloatingIP
	case *model.LoadBalancer:
		return o.VIP
	}
	return ip
}

// addressFor is address for an object. One that is stored often keeps its own, and a new one may leave it to kvnet.
func (d *drawer) addressFor(o model.Object, prefix netip.Prefix) netip.Addr {
	switch stored := d.site[model.RefOf(o)]; {
	case d.focus != 0:
	case stored == nil && d.oneIn(4):
		d.allocated++
		return host(prefix, firstAllocated+d.allocated%50)
	case prefix.Contains(addressOf(stored)) && d.oneIn(2):
		return addressOf(stored)
	}
	return d.address(prefix)
}

// address6 draws an IPv6 address that another object may derive from its IPv4 address.
func (d *drawer) address6(n *model.Network) netip.Addr {
	if !n.CIDR6.IsValid() || !d.oneIn(3) {
		return netip.Addr{}
	}
	return model.WithIPv4(n.CIDR6, d.address(n.Prefix()))
}

func (d *drawer) bandwidth() model.Bandwidth {
	return sometimes(d, model.Bandwidth{IngressKbps: new(int32(1000)), EgressKbps: new(int32(2000))})
}

func numberOf(tenant string) int { return 1 + slices.Index(tenants, tenant) }

func portMAC(tenant string, n int) model.MAC {
	return model.MAC{2, 0, 0, 0, byte(numberOf(tenant)), byte(n)}
}

// physicalNetwork returns a FLAT network with the LAN's prefixes.
func physicalNetwork(id, physical string) *model.Network {
	return &model.Network{
		ID: id, Name: id, Type: model.NetworkFLAT, PhysicalNetwork: physical, MTU: 1500, CIDR: lan.String(), CIDR6: lan6, GatewayIP: host(lan, 1),
		IPPool:      model.IPPool{Start: host(lan, firstHost), End: host(lan, lastInPool)},
		GrantedMACs: []model.MACRange{{Start: model.MAC{2}, End: model.MAC{2, 0, 0, 0, 0xff, 0xff}}},
	}
}

var externalNetworks = []string{"outside", "partner"}

// externalNetwork draws one of the administrator's networks.
func (d *drawer) externalNetwork(id string) *model.Network {
	n := physicalNetwork(id, "lan")
	if id == "partner" {
		n.PhysicalNetwork = pick(d, "dmz", "dmz", "lan")
	}
	n.RoutedPrefixes = sometimes(d, prefixes("10.0.0.0/8"))
	n.BlockedPrefixes = sometimes(d, prefixes("198.51.100.0/24"))
	n.AllowedPrefixes = sometimes(d, prefixes("198.51.100.0/28"))
	n.DistributedFloatingIPs = d.oneIn(3)
	floating := netip.MustParsePrefix("198.18.0.0/24")
	n.FloatingPool = sometimes(d, model.IPPool{Start: host(floating, firstHost), End: host(floating, lastInPool)})
	return n
}

var networkNames = []string{"a", "b", "lan", "inner"}

func (d *drawer) network(tenant, name string) *model.Network {
	n := physicalNetwork(tenant+"/"+name, pick(d, "lan", "dmz"))
	switch {
	case name != "lan":
		prefix := netip.MustParsePrefix(fmt.Sprintf("10.%d.%d.0/24", numberOf(tenant), slices.Index(networkNames, name)))
		n.Type, n.SegmentID = pick(d, model.NetworkVXLAN, model.NetworkGENEVE), fmt.Sprint(100+d.IntN(12))
		n.PhysicalNetwork, n.GrantedMACs, n.MTU = "", nil, 1400
		n.CIDR, n.GatewayIP, n.IPPool = prefix.String(), host(prefix, 1), model.IPPool{Start: host(prefix, firstHost), End: host(prefix, lastInPool)}
		n.CIDR6 = netip.MustParsePrefix(fmt.Sprintf("fd00:%d:%d::/64", numberOf(tenant), slices.Index(networkNames, name)))
		n.DedicatedBridge = sometimes(d, new(false))
	case d.oneIn(3):
		n.Type, n.SegmentID = model.NetworkVLAN, pick(d, "7", "8")
	}
	if name == "lan" && !d.oneIn(3) || d.oneIn(5) {
		n.GatewayIP = d.address(n.Prefix())
	}
	n.GatewayIP6 = d.address6(n)
	n.IPv6Mode = pick(d, "", "", "", model.ModeDHCPv6, model.ModeSLAAC)
	n.DefaultRoute = d.oneIn(2)
	n.DHCP = sometimes(d, new(true))
	n.DNSes = sometimes(d, []netip.Addr{netip.MustParseAddr("192.0.2.53")})
	n.DNSDomain = sometimes(d, "internal")
	n.ClusterIngress = d.oneIn(6)
	if n.Type == model.NetworkVXLAN {
		n.EVPN = pick(d, nil, nil, d.evpn())
	}
	n.HostRoutes = sometimes(d, []model.HostRoute{{Destination: prefixes("192.0.2.0/24")[0], Nexthop: host(n.Prefix(), 2)}})
	n.Bandwidth = d.bandwidth()
	n.DHCPOptions = sometimes(d, model.DHCPOptions{
		HostName: true, DomainName: "test", SearchDomains: []string{"test"}, NTPServers: []netip.Addr{host(lan, 2)}, BootServer: host(lan, 2), BootFile: "boot",
	})
	return n
}

// evpn draws one of a few VNIs, for which networks and routers compete.
func (d *drawer) evpn() *model.EVPN {
	return &model.EVPN{VNI: pick[uint32](d, 10100, 10200, 10300), RouteTargets: pick(d, nil, []string{"64500:1"})}
}

// networkOf draws one of a tenant's stored networks, or nil.
func (d *drawer) networkOf(tenant string) *model.Network {
	return get[*model.Network](d.site, tenant+"/"+pick(d, "a", "a", "b", "lan", "lan"))
}

func (d *drawer) port(tenant string) model.Object {
	number := 1 + d.IntN(3)
	n := d.networkOf(pick(d, tenant, tenant, pick(d, tenants...)))
	if n == nil {
		return nil
	}
	p := &model.Port{MAC: portMAC(tenant, number), VMName: fmt.Sprint(tenant, "/vm", number), NetworkID: n.ID, Bandwidth: d.bandwidth()}
	p.IP = d.addressFor(p, n.Prefix())
	if n.IPv6Mode != model.ModeSLAAC {
		p.IP6 = d.address6(n)
	}
	p.DeviceID = sometimes(d, model.DeviceID("of:00000000000000a2"))
	p.SecurityGroups = sometimes(d, []string{tenant + "/group"})
	if d.oneIn(4) {
		p.AllowedAddresses = []netip.Prefix{netip.PrefixFrom(d.address(n.Prefix()), 32)}
	}
	if other := portMAC(pick(d, tenants...), 1+d.IntN(4)); other != p.MAC && d.oneIn(4) {
		p.AllowedMACs = []model.MAC{other}
	}
	return p
}

func (d *drawer) router(tenant string) model.Object {
	r := &model.Router{Name: tenant + "/" + pick(d, "r1", "r2"), Bandwidth: d.bandwidth()}
	r.MAC = model.MAC{2, 0, 0, 1, 0, byte(d.IntN(16))}
	r.Internal = pick(d, []string{tenant + "/a"}, []string{tenant + "/b"}, []string{tenant + "/a", tenant + "/b"}, []string{tenant + "/lan"})
	if stored := get[*model.Router](d.site, r.Name); stored != nil && d.oneIn(2) {
		r.MAC, r.Internal = stored.MAC, stored.Internal
	}
	if d.oneIn(8) {
		r.Name, r.Internal = commonName, []string{tenant + "/inner"}
		return r
	}
	if slices.Contains(r.Internal, tenant+"/lan") { // which overlaps the external networks
		return r
	}
	external := get[*model.Network](d.site, pick(d, externalNetworks...))
	r.EnableSNAT = !d.oneIn(5)
	r.External = &model.External{NetworkID: external.ID, IPText: d.addressFor(r, lan).String(), IP6: d.address6(external)}
	r.Peer = &model.PeerRouter{IP: external.GatewayIP, IP6: sometimes(d, external.Gateway6()), MAC: sometimes(d, upstreamMAC)}
	r.RouteExternal, r.RouteExternal6 = r.EnableSNAT && d.oneIn(4), d.oneIn(4)
	if n := get[*model.Network](d.site, r.Internal[0]); n != nil && d.oneIn(3) {
		r.Routes = []model.Route{{Destination: prefixes("10.99.0.0/24")[0], Nexthop: host(n.Prefix(), 3), RouteExternal: r.RouteExternal}}
	}
	if r.EVPN = sometimes(d, d.evpn()); r.EVPN != nil {
		r.EVPN.CIDRs, r.EVPN.RoutedPrefixes = prefixes("100.64.0.0/16"), sometimes(d, prefixes("10.0.0.0/8"))
	}
	other := tenants[2-numberOf(tenant)]
	r.Peerings = sometimes(d, []model.Peering{{Router: other + "/r1", Key: "4f9c27d1", CIDRs: prefixes(fmt.Sprintf("10.%d.0.0/16", numberOf(other)))}})
	return r
}

func (d *drawer) loadBalancer(tenant string) model.Object {
	n := d.networkOf(tenant)
	if n == nil {
		return nil
	}
	lb := &model.LoadBalancer{Name: tenant + "/" + pick(d, "lb1", "lb2", "lb3"), NetworkID: n.ID, Members: []netip.Addr{d.address(n.Prefix())}}
	lb.VIP = d.addressFor(lb, n.Prefix())
	lb.VIP6 = pick(d, d.address6(n), d.address6(n), model.DerivedVIP6)
	if others := ownedBy[*model.LoadBalancer](d.site, tenant); len(others) > 0 && d.oneIn(3) {
		other := pick(d, others...)
		lb.NetworkID, lb.Members, lb.VIP6 = other.NetworkID, other.Members, other.VIP6
		lb.VIP = pick(d, other.VIP, d.address(netip.PrefixFrom(other.VIP, 24).Masked()))
	}
	lb.Members = slices.DeleteFunc(slices.Clone(lb.Members), func(ip netip.Addr) bool { return ip == lb.VIP })
	first := int32(80 + d.IntN(3))
	rule := model.LoadBalancerRule{Protocol: pick(d, "TCP", "TCP", "UDP"), PortRangeMin: &first, PortRangeMax: new(first + 1)}
	if !d.oneIn(4) {
		rule.PortRangeMax, rule.TargetPort = &first, sometimes(d, new(int32(8080)))
	}
	lb.Rules = []model.LoadBalancerRule{rule}
	lb.SessionAffinity = sometimes(d, int32(60))
	lb.SourceRanges = sometimes(d, prefixes("192.0.2.0/24"))
	lb.PreserveClientAddress = d.oneIn(4)
	two := new(int32(2))
	lb.HealthCheck = sometimes(d, &model.HealthCheck{
		Type: model.CheckHTTP, Port: new(int32(8080)), Path: new("/up"), Interval: two, Timeout: two, HealthyAfter: two, UnhealthyAfter: two,
	})
	return lb
}

func (d *drawer) floatingIP(tenant string) model.Object {
	var targets []*model.FloatingIP
	for _, r := range ownedBy[*model.Router](d.site, tenant) {
		if r.External == nil {
			continue
		}
		for _, p := range ownedBy[*model.Port](d.site, tenant) {
			if slices.Contains(r.Internal, p.NetworkID) {
				targets = append(targets, &model.FloatingIP{RouterName: r.Name, FixedIP: p.IP, VMName: &p.VMName})
			}
		}
		for _, lb := range ownedBy[*model.LoadBalancer](d.site, tenant) {
			if slices.Contains(r.Internal, lb.NetworkID) {
				targets = append(targets, &model.FloatingIP{RouterName: r.Name, FixedIP: lb.VIP, ShareAddress: !d.oneIn(3)})
			}
		}
	}
	if len(targets) == 0 {
		return nil
	}
	f := pick(d, targets...)
	router := get[*model.Router](d.site, f.RouterName)
	f.ID, f.NetworkName = tenant+"/"+pick(d, "f1", "f2", "f3"), router.External.NetworkID
	f.FloatingIP = d.addressFor(f, lan)
	if f.ShareAddress && d.focus == 0 && d.oneIn(2) {
		f.FloatingIP = router.SNATIP()
	}
	return f
}

func (d *drawer) securityGroup(tenant string) model.Object {
	g := &model.SecurityGroup{ID: tenant + "/group", Name: tenant + "/group", Log: sometimes(d, model.LogDenied), Audit: d.oneIn(3)}
	rule := model.SecurityGroupRule{
		ID: tenant + "/rule", SecurityGroupID: g.ID, Direction: "ingress", EtherType: new("IPv4"), Protocol: new("TCP"),
		PortRangeMin: new(int32(80)), PortRangeMax: new(int32(81)),
	}
	switch d.IntN(3) {
	case 0:
		rule.RemoteGroupID = &g.ID
	case 1:
		rule.RemoteIPPrefix = lan
	default:
		rule.Cluster, rule.RemoteIPPrefix = true, netip.PrefixFrom(model.ClusterIngressSource, 32)
	}
	g.Rules = []model.SecurityGroupRule{rule}
	return g
}

func (d *drawer) firewallPolicy(tenant string) model.Object {
	p := &model.FirewallPolicy{Name: tenant + "/policy", Priority: int32(1 + d.IntN(3)), Action: "Deny", Log: sometimes(d, model.LogDenied)}
	if d.oneIn(2) {
		p.Networks = []string{tenant + "/a"}
	} else {
		p.Ports = []model.MAC{portMAC(tenant, 1)}
	}
	p.Rules = []model.FirewallRule{{
		ID: "smtp", Direction: "egress", EtherType: "IPv4", Protocol: "TCP", PortRangeMin: new(int32(25)), PortRangeMax: new(int32(25)),
		RemoteIPPrefix: lan, Except: prefixes("172.16.0.0/28"),
	}}
	return p
}

// object draws a new object of a tenant, or another version of a stored one.
func (d *drawer) object(tenant string) model.Object {
	network := func(tenant string) model.Object { return d.network(tenant, pick(d, "a", "b", "lan", "lan", "inner")) }
	for {
		draw := pick(d, network, network, d.port, d.port, d.port, d.router, d.router, d.router, d.loadBalancer, d.loadBalancer, d.loadBalancer,
			d.floatingIP, d.floatingIP, d.floatingIP, pick(d, d.securityGroup, d.firewallPolicy))
		if o := draw(tenant); o != nil {
			return o
		}
	}
}

// rotation returns two or three objects of a tenant, each with a value of the next one. It is empty if there are too few.
func (d *drawer) rotation(tenant string) []model.Object {
	switch d.IntN(7) {
	case 0:
		return rotate(d, tenant, func(to, from *model.Network) bool {
			to.SegmentID = from.SegmentID
			return to.Type.IsTunnel() && from.Type.IsTunnel()
		})
	case 1:
		return rotate(d, tenant, func(to, from *model.Port) bool {
			to.NetworkID, to.IP, to.IP6 = from.NetworkID, from.IP, from.IP6
			return true
		})
	case 2:
		return rotate(d, tenant, func(to, from *model.Router) bool {
			to.Internal, to.Routes = from.Internal, nil
			return to.External != nil && from.External != nil
		})
	case 3:
		return rotate(d, tenant, func(to, from *model.Router) bool {
			hadOne := to.External != nil
			to.External = from.External
			return hadOne && from.External != nil
		})
	case 4:
		return rotate(d, tenant, func(to, from *model.LoadBalancer) bool {
			to.NetworkID, to.VIP, to.VIP6, to.Members = from.NetworkID, from.VIP, from.VIP6, from.Members
			return true
		})
	case 5:
		return rotate(d, tenant, func(to, from *model.FloatingIP) bool {
			to.FloatingIP = from.FloatingIP
			return true
		})
	}
	return rotate(d, tenant, func(to, from *model.FloatingIP) bool {
		to.RouterName, to.NetworkName, to.FixedIP, to.VMName, to.ShareAddress = from.RouterName, from.NetworkName, from.FixedIP, from.VMName, from.ShareAddress
		return true
	})
}

func rotate[T model.Object](d *drawer, tenant string, move func(to, from T) (fits bool)) (out []model.Object) {
	all := ownedBy[T](d.site, tenant)
	d.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	all = all[:min(len(all), 2+d.IntN(2))]
	for i, o := range all {
		next := clone(o)
		if len(all) < 2 || !move(next, all[(i+1)%len(all)]) {
			return nil
		}
		out = append(out, next)
	}
	return out
}
