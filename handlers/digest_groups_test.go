package handlers_test

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/model/state"
)

func init() { moreDigestStates = append(moreDigestStates, groupsExample) }

func groupsPick[T any](random *rand.Rand, from ...T) T { return from[random.IntN(len(from))] }

// groupsExample gives the ports of the example random groups and firewall policies, in both families.
func groupsExample(t *testing.T, seed int) state.View {
	random := rand.New(rand.NewPCG(uint64(seed), 7))
	oneIn := func(n int) bool { return random.IntN(n) == 0 }
	prefix := netip.MustParsePrefix
	l := guardedPageState(t)
	now := l.DB.Snapshot
	l.Put(&model.Policy{
		SecurityGroups: groupsPick(random, model.SecurityGroupsOn, model.SecurityGroupsOn, model.SecurityGroupsONOS),
		Guard:          true, NoHelpers: oneIn(4), Inherited: oneIn(3),
	})
	networks := []string{"flat1", "flat2", "vlan1", "vx1", "vx2"}
	for i, id := range networks {
		put(l, now().Network(id), func(n *model.Network) {
			if oneIn(2) {
				n.CIDR6 = prefix(fmt.Sprintf("2001:db8:a%d::/64", i))
			}
			if oneIn(3) {
				n.DHCP = new(false)
				n.IPv6Mode = model.ModeExternal
			}
		})
		if oneIn(8) {
			put(l, now().NetworkStatus(id), func(st *model.NetworkStatus) { st.Zone = 0 })
		}
	}
	if oneIn(2) {
		l.Edit("r4", func(r *model.Router) { r.Internal = []string{"vlan2"} })
	}
	logMode := func() model.LogMode {
		return groupsPick(random, model.LogNone, model.LogNone, model.LogDenied, model.LogAll)
	}
	service := func() (protocol string, low, high *int32) {
		protocol = groupsPick(random, "", "", "TCP", "UDP", "UDP", "SCTP", "ICMP", "01", "58", "47")
		if protocol == "47" || oneIn(3) || protocol == "" && !oneIn(4) {
			return protocol, nil, nil
		}
		low = new(groupsPick[int32](random, 0, 8, 21, 69, 128))
		return protocol, low, groupsPick(random, nil, low, new(*low+5))
	}
	peers := []netip.Prefix{{}, {}, prefix("10.0.0.0/8"), prefix("192.168.0.0/16"), prefix("2001:db8::/32"), prefix("::/0")}

	groups := []string{"a", "all", "b", "c", "web"}
	all := &model.SecurityGroup{ID: "all", Audit: oneIn(2)}
	for _, family := range []string{"IPv4", "IPv6"} {
		for _, direction := range []string{"ingress", "egress"} {
			all.Rules = append(all.Rules, model.SecurityGroupRule{Direction: direction, EtherType: &family})
		}
	}
	l.Put(all)
	for _, id := range []string{"a", "b", "c"} {
		g := &model.SecurityGroup{ID: id, Log: logMode(), Audit: oneIn(4)}
		g.Origin.Namespace = groupsPick(random, "", "", "red")
		for i := range random.IntN(9) {
			r := model.SecurityGroupRule{Direction: groupsPick(random, "ingress", "egress"), EtherType: new(groupsPick(random, "IPv4", "IPv6"))}
			protocol, low, high := service()
			if id == "c" && protocol == "ICMP" || id != "c" && protocol == "01" || id == "c" && protocol == "58" {
				protocol = "TCP" // v0.9.0 does not merge the rules for two spellings of ICMPv6
			}
			r.ID, r.Protocol, r.PortRangeMin, r.PortRangeMax = fmt.Sprint(i), &protocol, low, high
			switch random.IntN(5) {
			case 0, 1:
				r.RemoteGroupID = new(groupsPick(random, groups...))
			case 2:
				r.Cluster = true
			default:
				r.EtherType, r.RemoteIPPrefix = nil, groupsPick(random, peers...)
			}
			g.Rules = append(g.Rules, r)
		}
		l.Put(g)
	}

	policies := []string{"missing", "p0", "p1", "p2", "p3"}
	for _, name := range policies[1:] {
		p := &model.FirewallPolicy{
			Name: name, Priority: random.Int32N(3), Log: logMode(), NamedByPorts: true,
			Action: groupsPick(random, model.FirewallDeny, model.FirewallAllow, model.FirewallPass),
		}
		if oneIn(4) {
			p.NamedByPorts, p.Networks = false, []string{groupsPick(random, networks...)}
		}
		for range 1 + random.IntN(3) {
			r := model.FirewallRule{Direction: groupsPick(random, "ingress", "egress"), RemoteIPPrefix: groupsPick(random, peers...)}
			r.Protocol, r.PortRangeMin, r.PortRangeMax = service()
			if oneIn(4) {
				r.Except = []netip.Prefix{prefix("10.64.0.0/10"), prefix("2001:db8:8000::/33")}
			}
			p.Rules = append(p.Rules, r)
		}
		if seed%10 == 3 && name <= "p1" {
			p.Rules = append(p.Rules, model.FirewallRule{Direction: "egress", Protocol: "TCP", RemoteIPPrefix: prefix("11.0.0.0/24")})
			for i := range 260 {
				for _, peer := range []string{"11.%d.%d.0/24", "fd00:%d:%d::/64"} {
					r := model.FirewallRule{Direction: "egress", Protocol: "UDP", PortRangeMin: new(int32(53))}
					r.RemoteIPPrefix = prefix(fmt.Sprintf(peer, i/100, i%100*2))
					p.Rules = append(p.Rules, r)
				}
			}
		}
		l.Put(p)
	}

	addressless := handlertest.Port(0x91, groupsPick(random, networks...), "192.168.10.91", "cb")
	addressless.IP = netip.Addr{}
	l.Put(addressless)
	for p := range now().Ports() {
		put(l, p, func(p *model.Port) {
			p.SecurityGroups = slices.DeleteFunc(slices.Concat(groups, []string{"x"}), func(string) bool { return !oneIn(4) })
			p.FirewallPolicies = slices.DeleteFunc(slices.Clone(policies), func(name string) bool { return !oneIn(5) || name == "missing" && !oneIn(4) })
			if oneIn(4) {
				p.AllowedAddresses = []netip.Prefix{prefix("10.1.0.0/16"), prefix("2001:db8:ff::/64"), groupsPick(random, peers[2:]...)}
				p.AllowedMACs = nestedMACs[:1]
			}
		})
	}
	l.EditStatus("fa:16:3e:00:00:51", func(st *model.PortStatus) { st.HeldMACs = nestedMACs[:1] })
	for lb := range now().LoadBalancers() {
		put(l, lb, func(lb *model.LoadBalancer) {
			lb.VIP6 = model.DerivedVIP6
			lb.HealthCheck = groupsPick(random, &model.HealthCheck{Type: model.CheckPing}, &model.HealthCheck{Type: model.CheckTCP, Port: new(int32(80))})
		})
	}
	return now().CacheFacts()
}
