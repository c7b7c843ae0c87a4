package bench

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"

	"kvnet/integration/lab"
	"kvnet/model"
	"kvnet/northbound/api"
)

// The scene in which limits are measured: one VXLAN network behind a router. All its ports are in a security group that admits
// itself, and are members of a load balancer.
const (
	scenePorts   = 100
	sceneWorkers = 10
	sceneGroup   = "all"
	sceneRouter  = "router"
)

func sceneAddress(i int) netip.Addr { return address(10<<24, 10+i) }

// sceneNetwork is the n-th network. Each has another MTU, which is the worst case for a router.
func sceneNetwork(n int) *model.Network {
	first, bits := address(10<<24, 0), 16
	if n > 0 {
		first, bits = address(10<<24|1<<16, n<<8), 24
	}
	return &model.Network{
		ID: networkID(n), Name: networkID(n), Type: model.NetworkVXLAN, SegmentID: fmt.Sprint(firstSegment + n), MTU: int32(9000 - n),
		CIDR: netip.PrefixFrom(first, bits).String(), GatewayIP: first.Next(), IPPool: model.IPPool{Start: first.Next(), End: first.Next()},
	}
}

func scenePort(i int) *model.Port {
	return &model.Port{
		VMName: fmt.Sprint("vm-", i), NetworkID: networkID(0), MAC: mac(0x02, i), IP: sceneAddress(i), SecurityGroups: []string{sceneGroup},
		DeviceID: model.DeviceID(lab.BridgeDPID(worker(i%sceneWorkers), lab.BrInt).String()),
	}
}

// groupOf returns a security group of n rules, which alternate in direction.
func groupOf(id string, n int, change func(i int, r *model.SecurityGroupRule)) *model.SecurityGroup {
	return &model.SecurityGroup{ID: id, Name: id, Rules: listOf(n, func(i int) model.SecurityGroupRule {
		r := model.SecurityGroupRule{ID: fmt.Sprint(i), SecurityGroupID: id, Direction: []string{"ingress", "egress"}[i%2]}
		change(i, &r)
		return r
	})}
}

func admitsItself(id string) *model.SecurityGroup {
	return groupOf(id, 2, func(_ int, r *model.SecurityGroupRule) { r.RemoteGroupID = &id })
}

// routerOf returns the router with some networks and routes, preceded by the networks that the scene lacks.
func routerOf(networks, routes int) (objects []model.Object) {
	r := &model.Router{
		Name: sceneRouter, MAC: mac(0xfa, 1), EnableSNAT: true, Internal: slices.Sorted(slices.Values(listOf(networks, networkID))),
		External: &model.External{IPText: "172.16.0.100", NetworkID: externalNet},
		Peer:     &model.PeerRouter{IP: netip.MustParseAddr("172.16.0.1"), MAC: mac(0x52, 1)},
		Routes: listOf(routes, func(i int) model.Route {
			return model.Route{Destination: netip.PrefixFrom(address(11<<24, i<<8), 24), Nexthop: sceneAddress(i % scenePorts)}
		}),
	}
	for n := 2; n < networks; n++ {
		objects = append(objects, sceneNetwork(n))
	}
	return append(objects, r)
}

// peeredRouter returns the router with some peerings, each of which lists some prefixes. No peer has consented.
func peeredRouter(peers, cidrs int) []model.Object {
	objects := routerOf(2, 0)
	objects[len(objects)-1].(*model.Router).Peerings = listOf(peers, func(peer int) model.Peering {
		listed := listOf(cidrs, func(i int) netip.Prefix { return netip.PrefixFrom(address(11<<24, (peer*cidrs+i)<<8), 24) })
		return model.Peering{Router: fmt.Sprint("peer", peer), Key: "4f9c27d1", CIDRs: listed}
	})
	return objects
}

// balancerOf returns the load balancer with a number of port masks. Each rule has one, and a target port, as long as that stays
// within the limit of rules.
func balancerOf(members, masks, sourceRanges int) *model.LoadBalancer {
	perRule := 1
	if masks > model.MaxLoadBalancerRules {
		perRule = 2
	}
	return &model.LoadBalancer{
		Name: "balancer", NetworkID: networkID(0), VIP: address(10<<24, 5), Members: listOf(members, sceneAddress),
		SourceRanges: listOf(sourceRanges, func(i int) netip.Prefix { return netip.PrefixFrom(address(12<<24, i<<8), 24) }),
		Rules: listOf(masks/perRule, func(i int) model.LoadBalancerRule {
			first := int32(1 + 4*i)
			r := model.LoadBalancerRule{Protocol: model.ProtocolTCP, PortRangeMin: &first, PortRangeMax: new(first + int32(perRule) - 1)}
			if perRule == 1 {
				r.TargetPort = new(30000 + first)
			}
			return r
		}),
	}
}

// scene returns all objects but the nodes.
func scene() []model.Object {
	external := &model.Network{
		ID: externalNet, Name: externalNet, Type: model.NetworkFLAT, MTU: 1500, CIDR: "172.16.0.0/16", GatewayIP: address(172<<24|16<<16, 1),
		IPPool: model.IPPool{Start: address(172<<24|16<<16, 10), End: address(172<<24|16<<16, 250)},
	}
	return slices.Concat(
		[]model.Object{external, sceneNetwork(0), sceneNetwork(1), admitsItself(sceneGroup)}, routerOf(2, 0),
		listOf(scenePorts, func(i int) model.Object { return scenePort(i) }), []model.Object{balancerOf(scenePorts, 1, 0)})
}

func listOf[T any](n int, element func(i int) T) (list []T) {
	for i := range n {
		list = append(list, element(i))
	}
	return list
}

// limitCase enlarges one object of the scene.
type limitCase struct {
	kind        model.Kind
	field, unit string // as in model.Size
	limit       int
	// objects returns what the object refers to and the scene lacks, and last the object with the size n.
	objects func(n int) []model.Object
}

func (c limitCase) String() string {
	return fmt.Sprintf("%s %s, %d %s", c.kind, c.field, c.limit, c.unit)
}

// limitCases returns a case for each limit, with contents that cost as much as they can. The seed chooses addresses.
func limitCases(seed uint64) []limitCase {
	const entries, masks = "entries", "port masks"
	hosts := func(n int) []netip.Addr {
		offsets := rand.New(rand.NewPCG(seed, 0)).Perm(1 << 15)
		return listOf(n, func(i int) netip.Addr { return address(10<<24|1<<15, offsets[i]) })
	}
	prefixes := func(n int) []netip.Prefix {
		all := hosts(n)
		return listOf(n, func(i int) netip.Prefix { return netip.PrefixFrom(all[i], 32) })
	}
	only := func(o model.Object) []model.Object { return []model.Object{o} }
	// rules have a prefix each, and ports that take one or two masks.
	rules := func(n int, masks int32) []model.Object {
		remotes := prefixes(n)
		return only(groupOf(sceneGroup, n, func(i int, r *model.SecurityGroupRule) {
			first := int32(1 + 4*i)
			r.RemoteIPPrefix, r.Protocol, r.PortRangeMin, r.PortRangeMax = remotes[i], new(model.ProtocolTCP), &first, new(first+masks-1)
		}))
	}
	return []limitCase{
		{model.KindNetwork, "hostRoutes", entries, model.MaxHostRoutes, func(n int) []model.Object {
			network, to := sceneNetwork(0), prefixes(n)
			network.HostRoutes = listOf(n, func(i int) model.HostRoute { return model.HostRoute{Destination: to[i], Nexthop: sceneAddress(0)} })
			return only(network)
		}},
		{model.KindNetwork, "dnses", entries, model.MaxDNSServers, func(n int) []model.Object {
			network := sceneNetwork(0)
			network.DNSes = hosts(n)
			return only(network)
		}},
		{model.KindNetwork, "routedPrefixes", entries, model.MaxRoutedPrefixes, func(n int) []model.Object {
			network := sceneNetwork(0)
			network.RoutedPrefixes = prefixes(n)
			return only(network)
		}},
		{model.KindNetwork, "blockedPrefixes", entries, model.MaxBlockedPrefixes, func(n int) []model.Object {
			network := sceneNetwork(0)
			network.BlockedPrefixes = prefixes(n)
			return only(network)
		}},
		{model.KindNetwork, "allowedPrefixes", entries, model.MaxBlockedPrefixes, func(n int) []model.Object {
			network := sceneNetwork(0)
			network.AllowedPrefixes = prefixes(n)
			return only(network)
		}},
		{model.KindNetwork, "dhcpOptions.searchDomains", entries, model.MaxSearchDomains, func(n int) []model.Object {
			network := sceneNetwork(0)
			network.DHCPOptions.SearchDomains = listOf(n, func(i int) string { return fmt.Sprintf("d%d.test", i) })
			return only(network)
		}},
		{model.KindNetwork, "dhcpOptions.ntpServers", entries, model.MaxNTPServers, func(n int) []model.Object {
			network := sceneNetwork(0)
			network.DHCPOptions.NTPServers = hosts(n)
			return only(network)
		}},
		{model.KindNetwork, "name", "bytes", model.MaxText, func(n int) []model.Object {
			network := sceneNetwork(0)
			network.Name = strings.Repeat("x", n)
			return only(network)
		}},
		{model.KindNetwork, "grantedMacs", entries, model.MaxGrantedMACs, func(n int) []model.Object {
			network := sceneNetwork(0)
			network.GrantedMACs = listOf(n, func(i int) model.MACRange { return model.MACRange{Start: mac(0x06, 2*i), End: mac(0x06, 2*i+1)} })
			return only(network)
		}},
		{model.KindPort, "allowedMacs", entries, model.MaxAllowedMACs, func(n int) []model.Object {
			p := scenePort(0)
			p.AllowedAddresses = prefixes(model.MaxAllowedAddresses)
			p.AllowedMACs = listOf(n, func(i int) model.MAC { return mac(0x06, i) })
			return only(p)
		}},
		{model.KindPort, "allowedAddresses", entries, model.MaxAllowedAddresses, func(n int) []model.Object {
			p := scenePort(0)
			p.AllowedAddresses = prefixes(n)
			return only(p)
		}},
		{model.KindPort, "securityGroups", entries, model.MaxPortSecurityGroups, func(n int) []model.Object {
			p := scenePort(0)
			p.SecurityGroups = listOf(n, func(i int) string { return fmt.Sprintf("group-%04d", i) })
			return append(listOf(n, func(i int) model.Object { return admitsItself(p.SecurityGroups[i]) }), p)
		}},
		{model.KindSecurityGroup, "rules", entries, model.MaxSecurityGroupRules, func(n int) []model.Object { return rules(n, 1) }},
		{model.KindSecurityGroup, "rules", masks, model.MaxSecurityGroupPortMasks, func(n int) []model.Object { return rules(n/2, 2) }},
		{model.KindSecurityGroup, "rules", "bytes of text", model.MaxListText, func(n int) []model.Object {
			return only(groupOf(sceneGroup, n/model.MaxText, func(i int, r *model.SecurityGroupRule) {
				r.ID = fmt.Sprintf("%0*d", model.MaxText-len(r.SecurityGroupID)-len(r.Direction), i)
			}))
		}},
		{model.KindRouter, "routes", entries, model.MaxRoutes, func(n int) []model.Object { return routerOf(2, n) }},
		{model.KindRouter, "internal", entries, model.MaxRouterNetworks, func(n int) []model.Object {
			return routerOf(n, model.MaxNetworksTimesRoutes/model.MaxRouterNetworks)
		}},
		{model.KindRouter, "internal × routes", entries, model.MaxNetworksTimesRoutes, func(n int) []model.Object {
			return routerOf(n/model.MaxRoutes, model.MaxRoutes)
		}},
		{model.KindRouter, "peerings", entries, model.MaxPeerings, func(n int) []model.Object { return peeredRouter(n, 1) }},
		{model.KindRouter, "peerings[].cidrs", entries, model.MaxPeeringCIDRs, func(n int) []model.Object { return peeredRouter(1, n) }},
		{model.KindLoadBalancer, "members", entries, model.MaxMembers, func(n int) []model.Object {
			// Only a member with a port has rules, so every hundredth gets one.
			ports := listOf(n/scenePorts-1, func(i int) model.Object { return scenePort((i + 1) * scenePorts) })
			return append(ports, balancerOf(n, 1, 0))
		}},
		{model.KindLoadBalancer, "sourceRanges", entries, model.MaxSourceRanges, func(n int) []model.Object {
			return only(balancerOf(scenePorts, 1, n))
		}},
		// In the next cases, ports that are no members are former ones, and keep their rules.
		{model.KindLoadBalancer, "rules", entries, model.MaxLoadBalancerRules, func(n int) []model.Object {
			b := balancerOf(model.MaxMemberPortMasks/model.MaxLoadBalancerRules, 0, 0)
			for i := range int32(n) {
				port := 1 + i
				b.Rules = append(b.Rules, model.LoadBalancerRule{
					Protocol: model.ProtocolTCP, PortRangeMin: &port, PortRangeMax: &port, TargetPort: new(30000 + port),
				})
			}
			return only(b)
		}},
		{model.KindLoadBalancer, "rules", masks, model.MaxLoadBalancerPortMasks, func(n int) []model.Object {
			return only(balancerOf(model.MaxMemberPortMasks/model.MaxLoadBalancerPortMasks, n, 0))
		}},
		{model.KindLoadBalancer, "members × rules", masks, model.MaxMemberPortMasks, func(n int) []model.Object {
			return only(balancerOf(2*n/model.MaxLoadBalancerRules, model.MaxLoadBalancerRules/2, 0))
		}},
		{model.KindLoadBalancer, "sourceRanges × rules", masks, model.MaxSourceRangePortMasks, func(n int) []model.Object {
			return only(balancerOf(8, n/model.MaxSourceRanges, model.MaxSourceRanges))
		}},
	}
}

// bodyOf returns an object of the scene as REST takes it.
func bodyOf(o model.Object) any {
	switch o := o.(type) {
	case *model.Network:
		return api.NetworkOf(o)
	case *model.Port:
		return api.PortOf(o)
	case *model.SecurityGroup:
		return api.SecurityGroupOf(o)
	case *model.Router:
		return api.RouterOf(o, "", o.Peer.MAC)
	case *model.LoadBalancer:
		return api.LoadBalancerOf(o)
	}
	panic("the scene has no " + o.Kind())
}
