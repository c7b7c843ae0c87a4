package order

import (
	"net/netip"

	"kvnet/model"
)

// This file draws the fields that most objects leave out.

var (
	floatingPool = model.IPPool{Start: netip.MustParseAddr("198.18.0.1"), End: netip.MustParseAddr("198.18.0.2")}
	nestedMACs   = []model.MAC{{2, 0, 0, 0, 3, 1}, {2, 0, 0, 0, 3, 2}}
	behindVM     = netip.MustParsePrefix("10.77.0.0/24")
)

// sometimes sets a field one time in three.
func sometimes[T any](w *world, field *T, values ...T) {
	if w.rnd.IntN(3) == 0 {
		*field = pick(w, values...)
	}
}

// addr6 returns an address of a network, whose id ends in its number.
func addr6(network string, host byte) netip.Addr {
	return netip.AddrFrom16([16]byte{0: 0xfd, 7: network[len(network)-1], 15: host})
}

func (w *world) prefixes() []netip.Prefix {
	return []netip.Prefix{netip.MustParsePrefix(pick(w, "10.0.0.0/8", "10.10.0.0/24", "192.0.2.0/24", "fd00::/16"))}
}

func (w *world) drawOptional(o model.Object) {
	if written, ok := o.(interface{ WrittenBy() *model.Origin }); ok {
		sometimes(w, written.WrittenBy(), model.Origin{Kind: pick(w, "VirtualRouter", "Router.kvnet.io"), Namespace: pick(w, "red", "blue"), Name: o.Key()})
	}
	switch x := o.(type) {
	case *model.Network:
		w.drawOptionalOfNetwork(x)
	case *model.Router:
		sometimes(w, &x.RouteExternal6, true)
		w.drawPeerings(x)
		sometimes(w, &x.Routes, []model.Route{{Destination: behindVM, Nexthop: w.addr4(0), RouteExternal: pick(w, true, false)}})
		if x.External != nil && x.Peer != nil {
			sometimes(w, &x.External.IP6, addr6(x.External.NetworkID, 100))
			sometimes(w, &x.Peer.IP6, addr6(x.External.NetworkID, 3))
		}
	case *model.Port:
		sometimes(w, &x.AllowedMACs, nestedMACs[:1], nestedMACs[1:])
		sometimes(w, &x.IP6, addr6(x.NetworkID, 10), addr6(x.NetworkID, 11))
		x.SecurityGroups = pick(w, nil, groupIDs[:1], groupIDs[1:], groupIDs)
		sometimes(w, &x.FirewallPolicies, policyNames[:1], policyNames[1:])
		web := model.Labels{"app": "web"}
		sometimes(w, &x.Labels, &model.PortLabels{Namespace: model.Labels{"env": pick(w, "dev", "prod")}, VM: pick(w, nil, model.Labels{}, web), Instance: pick(w, nil, web)})
		sometimes(w, &x.IPGiven, true)
		sometimes(w, &x.InterfaceIDs, []string{"pod/net1"})
		sometimes(w, &x.Incarnation, 1, 2)
	case *model.FloatingIP:
		sometimes(w, &x.FloatingIP, floatingPool.Start)
		sometimes(w, &x.UseGatewayMAC, true)
		sometimes(w, &x.VMName, new("vm"))
	case *model.LoadBalancer:
		w.drawOptionalOfBalancer(x)
	}
}

func (w *world) drawOptionalOfNetwork(n *model.Network) {
	if n.Type.IsTunnel() && w.rnd.IntN(4) == 0 {
		plain := model.PlainNetwork(n.ID, 1446)
		plain.SegmentID = n.SegmentID
		plain.Bandwidth = n.Bandwidth
		*n = *plain
		return
	}
	for _, list := range []*[]netip.Prefix{&n.RoutedPrefixes, &n.BlockedPrefixes, &n.AllowedPrefixes, &n.ClusterPrefixes} {
		sometimes(w, list, w.prefixes())
	}
	sometimes(w, &n.MTU, 1400, 1500)
	sometimes(w, &n.DefaultRoute, true)
	sometimes(w, &n.HostRoutes, []model.HostRoute{{Destination: behindVM, Nexthop: n.GatewayIP}})
	sometimes(w, &n.IPPool, model.IPPool{Start: n.GatewayIP.Next(), End: n.GatewayIP.Next()})
	sometimes(w, &n.FloatingPool, floatingPool)
	sometimes(w, &n.DistributedFloatingIPs, true)
	sometimes(w, &n.DNSes, []netip.Addr{w.addr4(0)})
	sometimes(w, &n.DNSDomain, "internal")
	sometimes(w, &n.NoDefaultDNS, true)
	sometimes(w, &n.ExternalIPv4, true)
	sometimes(w, &n.Shared, true)
	sometimes(w, &n.DHCPOptions, model.DHCPOptions{
		HostName: true, DomainName: "red.test", SearchDomains: []string{"test"}, NTPServers: []netip.Addr{w.addr4(0)}, BootServer: w.addr4(0), BootFile: "boot",
	})
	sometimes(w, &n.ClusterIngress, true)
	sometimes(w, &n.GrantedMACs, []model.MACRange{{Start: nestedMACs[0], End: nestedMACs[0]}})
	sometimes(w, &n.CIDR6, netip.PrefixFrom(addr6(n.ID, 0), 64))
	if n.CIDR6.IsValid() {
		sometimes(w, &n.GatewayIP6, addr6(n.ID, 2))
		sometimes(w, &n.IPv6Mode, model.ModeSLAAC, model.ModeExternal)
	}
}

func (w *world) drawOptionalOfBalancer(lb *model.LoadBalancer) {
	two := new(int32(2))
	sometimes(w, &lb.HealthCheck, &model.HealthCheck{Type: model.CheckPing},
		&model.HealthCheck{Type: model.CheckHTTP, Port: two, Path: new("/up"), Interval: two, Timeout: two, HealthyAfter: two, UnhealthyAfter: two})
	sometimes(w, &lb.Instances, map[netip.Addr]string{w.addr4(0): "1"})
	sometimes(w, &lb.PreserveClientAddress, true)
	sometimes(w, &lb.SessionAffinity, 60)
	sometimes(w, &lb.SourceRanges, w.prefixes())
	sometimes(w, &lb.VIP6, model.DerivedVIP6)
	if len(lb.Rules) != 1 { // a port with a target must be in no other rule
		return
	}
	if r := &lb.Rules[0]; r.PortRangeMin != nil && *r.PortRangeMin == *r.PortRangeMax {
		sometimes(w, &r.TargetPort, new(int32(8080)))
	}
}
