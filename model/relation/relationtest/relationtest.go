// Package relationtest draws small sites whose objects refer to each other in every way, and also to missing ones. No two
// objects have the same MAC, segment id or address.
package relationtest

import (
	"fmt"
	"net/netip"
	"slices"

	"pgregory.net/rapid"

	"kvnet/model"
	"kvnet/model/state"
)

// perKind is how many names each kind has.
const perKind = 3

// Site is a state with drawn objects.
type Site struct{ DB *state.DB }

// NewSite draws most of the objects that can exist.
func NewSite(t *rapid.T) *Site {
	s := &Site{state.New()}
	s.apply(t, &model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true}, false)
	for _, draw := range kinds {
		for i := range perKind {
			if rapid.IntRange(0, 4).Draw(t, "absent") < 4 {
				s.apply(t, draw(drawer{t}, i), false)
			}
		}
	}
	return s
}

// Write creates, replaces or deletes one object.
func (s *Site) Write(t *rapid.T) model.Change {
	return s.apply(t, Draw(t), rapid.IntRange(0, 3).Draw(t, "delete") == 3)
}

func (s *Site) apply(t *rapid.T, o model.Object, deletes bool) model.Change {
	db := s.DB.Snapshot()
	revision := db.Revision() + 1
	c := model.Change{Kind: o.Kind(), Key: o.Key(), Old: db.Get(o.Kind(), o.Key()), New: o}
	*o.Revisions() = model.Meta{Created: revision, Modified: revision}
	if c.Old != nil {
		o.Revisions().Created = c.Old.Revisions().Created
	}
	if deletes {
		c.New = nil
	}
	if err := s.DB.Apply(revision, []state.Event{{Kind: c.Kind, Key: c.Key, Object: c.New}}); err != nil {
		t.Fatal(err)
	}
	return c
}

// Objects returns all objects of the kinds that clients write.
func Objects(db state.Snapshot) (all []model.Object) {
	for _, kind := range model.WantedKinds {
		all = slices.AppendSeq(all, db.Objects(kind))
	}
	return all
}

// Draw returns an object of any kind.
func Draw(t *rapid.T) model.Object {
	d := drawer{t}
	return kinds[rapid.IntRange(0, len(kinds)-1).Draw(t, "kind")](d, d.index())
}

var kinds = []func(drawer, int) model.Object{
	drawer.node, drawer.network, drawer.group, drawer.policy, drawer.router, drawer.port, drawer.loadBalancer, drawer.floatingIP,
}

type drawer struct{ t *rapid.T }

func (d drawer) index() int  { return rapid.IntRange(0, perKind-1).Draw(d.t, "index") }
func (d drawer) maybe() bool { return rapid.Bool().Draw(d.t, "maybe") }

// several returns up to two different values, in order.
func several[T any](d drawer, value func(int) T) (out []T) {
	for _, i := range slices.Compact(slices.Sorted(slices.Values(rapid.SliceOfN(rapid.IntRange(0, perKind-1), 0, 2).Draw(d.t, "indexes")))) {
		out = append(out, value(i))
	}
	return out
}

func name(i int) string           { return string(rune('a' + i)) }
func mac(i int) model.MAC         { return model.MAC{2, 0, 0, 0, 0, byte(i)} }
func bridge(i int) model.DeviceID { return model.DeviceID(fmt.Sprintf("of:%016x", i+1)) }

// The first host numbers of each use of addresses.
const (
	portHosts = 62 + iota*perKind // a pool spans two blocks of the address index
	vipHosts
	virtualHosts
	routerHosts
	floatingHosts
	endOfHosts
)

func address(network, host int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, byte(network), 0, byte(host)})
}
func prefix6(network int) netip.Prefix { return model.UniqueLocalPrefix(name(network)) }

// target returns an address that some object may have, usually in a given network.
func (d drawer) target(network int) netip.Addr {
	if rapid.IntRange(0, 3).Draw(d.t, "elsewhere") == 3 {
		network = d.index()
	}
	ip := address(network, rapid.IntRange(portHosts, endOfHosts-1).Draw(d.t, "host"))
	if rapid.IntRange(0, 3).Draw(d.t, "IPv6") == 3 {
		return model.WithIPv4(prefix6(network), ip)
	}
	return ip
}

func (d drawer) targets(network int) []netip.Addr {
	addresses := several(d, func(int) netip.Addr { return d.target(network) })
	slices.SortFunc(addresses, netip.Addr.Compare)
	return slices.Compact(addresses)
}

func (d drawer) node(i int) model.Object {
	return &model.Node{
		Hostname: name(i), Type: model.NodeWorker, EnableGateway: d.maybe(), IntegrationBridge: bridge(i), DataIP: address(9, i+1),
		PhysIntfs: several(d, func(j int) model.PhysicalIntf { return model.PhysicalIntf{Network: name(j), Intf: name(j)} }),
	}
}

func (d drawer) network(i int) model.Object {
	n := &model.Network{
		ID: name(i), Name: name(i), Type: model.NetworkVXLAN, SegmentID: fmt.Sprint(i + 1), MTU: 1400, Strict: true,
		CIDR: netip.PrefixFrom(address(i, 0), 24).String(), GatewayIP: address(i, 1), DNSes: d.targets(i),
		IPPool: model.IPPool{Start: address(i, portHosts), End: address(i, endOfHosts)},
	}
	if d.maybe() {
		n.Type, n.PhysicalNetwork = model.NetworkVLAN, name(d.index())
	}
	if d.maybe() {
		n.CIDR6 = prefix6(i)
	}
	if d.maybe() {
		n.HostRoutes = []model.HostRoute{{Destination: netip.MustParsePrefix("192.168.0.0/24"), Nexthop: d.target(i)}}
		n.DHCPOptions.NTPServers = d.targets(i)
	}
	return n
}

func (d drawer) group(i int) model.Object {
	g := &model.SecurityGroup{ID: name(i), Rules: several(d, func(j int) model.SecurityGroupRule {
		return model.SecurityGroupRule{ID: name(j), Direction: "egress", RemoteGroupID: new(name(j))}
	})}
	if d.maybe() {
		g.Rules = append(g.Rules, model.SecurityGroupRule{ID: "open", Direction: "ingress"})
	}
	return g
}

func (d drawer) policy(i int) model.Object {
	return &model.FirewallPolicy{
		Name: name(i), Priority: int32(i), Action: model.FirewallDeny, Networks: several(d, name), Ports: several(d, mac),
		Rules: []model.FirewallRule{{Direction: "ingress", Protocol: "TCP", PortRangeMin: new(int32(80 + i))}},
	}
}

func (d drawer) router(i int) model.Object {
	r := &model.Router{Name: name(i), MAC: mac(perKind + i), Internal: several(d, name)}
	if d.maybe() {
		external := d.index()
		r.External = &model.External{NetworkID: name(external), IPText: address(external, routerHosts+i).String()}
		r.Peer = &model.PeerRouter{IP: address(external, 254)}
	}
	if d.maybe() {
		r.Routes = []model.Route{{Destination: netip.MustParsePrefix("192.168.0.0/24"), Nexthop: d.target(d.index())}}
	}
	if peer := d.index(); peer != i {
		r.Peerings = []model.Peering{{Router: name(peer), Key: "4f9c27d1", CIDRs: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}}
	}
	if d.maybe() {
		r.Gateway = name(d.index())
	}
	return r
}

func (d drawer) port(i int) model.Object {
	network := d.index()
	p := &model.Port{MAC: mac(i), VMName: name(i), NetworkID: name(network), IP: address(network, portHosts+i), SecurityGroups: several(d, name)}
	if d.maybe() {
		p.DeviceID = bridge(d.index())
	}
	if d.maybe() {
		p.AllowedAddresses = []netip.Prefix{netip.PrefixFrom(address(network, virtualHosts), rapid.IntRange(31, 32).Draw(d.t, "bits"))}
	}
	return p
}

func (d drawer) loadBalancer(i int) model.Object {
	network := d.index()
	lb := &model.LoadBalancer{
		Name: "lb-" + name(i), NetworkID: name(network), VIP: address(network, vipHosts+i), Members: d.targets(network), PreserveClientAddress: d.maybe(),
		Rules: []model.LoadBalancerRule{{Protocol: "TCP", PortRangeMin: new(int32(80)), PortRangeMax: new(int32(80))}},
	}
	if d.maybe() {
		lb.VIP6 = model.DerivedVIP6
	}
	return lb
}

func (d drawer) floatingIP(i int) model.Object {
	network, target := d.index(), d.index()
	f := &model.FloatingIP{ID: name(i), RouterName: name(d.index()), NetworkName: name(network), FloatingIP: address(network, floatingHosts+i)}
	if f.FixedIP = address(d.index(), vipHosts+target); d.maybe() {
		f.VMName, f.FixedIP = new(name(target)), address(d.index(), portHosts+target)
	}
	return f
}
