package changes

import (
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"

	"kvnet/integration/internal/testbed"
	"kvnet/model"
)

var floatingPool = model.IPPool{Start: netip.MustParseAddr("198.18.0.201"), End: netip.MustParseAddr("198.18.0.202")}

// changeFloatingAddress moves a floating IP between the external network's prefix and its floatingPool.
func (s *site) changeFloatingAddress(*tenant) string {
	f := pick(s, s.floating)
	former := f.address
	addresses := []netip.Addr{floatingPool.Start, floatingPool.End, testbed.External.Address(201), testbed.External.Address(202)}
	f.address = pickOther(s, addresses, s.floating[0].address, s.floating[1].address)
	for _, t := range s.tenants {
		s.touched[t] = true
	}
	return fmt.Sprintf("the floating IP %s becomes %s", former, f.address)
}

// poolTenant returns the tenant that has an address of the floatingPool, or nil.
func (s *site) poolTenant(ip netip.Addr) *tenant {
	for _, f := range s.floating {
		switch {
		case f.address != ip || !floatingPool.Contains(ip):
		case f.vm != nil:
			return f.vm.network.tenant
		case f.balancer != nil:
			return f.balancer.network.tenant
		}
	}
	return nil
}

// routeFloatingPool gives the upstream router the routes that BGP would.
func (s *site) routeFloatingPool() {
	s.t.Helper()
	for _, f := range s.floating {
		if t := s.poolTenant(f.address); t != nil {
			s.must(s.outside.netlink.RouteReplace(&netlink.Route{Dst: ipNet(netip.PrefixFrom(f.address, 32)), Gw: t.external(model.IPv4).AsSlice()}))
		}
	}
}

// lacksNextHop reports whether an address of the floatingPool works only while the upstream router remembers a MAC.
func (s *site) lacksNextHop(ip netip.Addr) bool {
	t := s.poolTenant(ip)
	return floatingPool.Contains(ip) && (t == nil || !t.snat && !t.routed[model.IPv4])
}

// changeDistribution sets or removes distributedFloatingIps. That changes the floating IPs' MACs, and no flow's fate.
func (s *site) changeDistribution(*tenant) string {
	s.distributes = !s.distributes
	for _, t := range s.tenants {
		s.touched[t] = true
	}
	return fmt.Sprintf("distributedFloatingIps becomes %t", s.distributes)
}
