package state

import (
	"cmp"
	"iter"
	"maps"
	"net/netip"
	"slices"

	"kvnet/model"
)

// In returns the view of an address family. The IPv4 view, which is the default, has the objects as they are stored.
//
// In the IPv6 view, the address fields of networks, ports, routers and load balancers hold their IPv6 values, and
// those without IPv6 do not exist, nor do floating IPs. So code that is written for one family serves both. Lists of
// addresses, such as routes, keep the entries of both families.
func (v View) In(f model.Family) View {
	v.family = f
	return v
}

// Family returns the address family of the view.
func (v View) Family() model.Family { return v.family }

// Addressing6 returns what the IPv6 addresses in a network follow from.
func (v View) Addressing6(network string) model.Addressing6 {
	return addressing.Of(v, network).Addressing6
}

type subnet6 struct {
	model.Addressing6
	gateway netip.Addr
}

// The facts of this file are set in init, because the accessors that they call use them.
var (
	addressing *Fact[string, subnet6]
	vips6      *Fact[string, netip.Addr]
)

func init() {
	addressing = NewFact(func(db View, id string) subnet6 {
		if n := db.Network(id); n != nil {
			return subnet6{n.Addressing6(), n.Gateway6()}
		}
		return subnet6{}
	})
	vips6 = NewFact(func(db View, name string) netip.Addr {
		if l := db.In(model.IPv6).LoadBalancer(name); l != nil {
			return l.VIP
		}
		return netip.Addr{}
	})
}

// inFamily returns stored objects as the view shows them.
func inFamily[T model.Object](v View, stored iter.Seq[T]) iter.Seq[T] {
	if v.family == model.IPv4 {
		return stored
	}
	return func(yield func(T) bool) {
		for o := range stored {
			if x, ok := v.inIPv6(o).(T); ok && !yield(x) {
				return
			}
		}
	}
}

// inIPv6 returns a stored object as the IPv6 view shows it, or nil.
func (v View) inIPv6(stored model.Object) model.Object {
	switch o := stored.(type) {
	case *model.Network:
		return networkInIPv6(o)
	case *model.Port:
		ip := v.Addressing6(o.NetworkID).OfPort(o)
		if !ip.IsValid() {
			return nil
		}
		p := *o
		p.IP, p.IP6 = ip, ip
		return &p
	case *model.Router:
		return v.routerInIPv6(o)
	case *model.LoadBalancer:
		if !o.VIP6.IsValid() {
			return nil
		}
		a := v.Addressing6(o.NetworkID)
		l := *o
		if l.VIP = a.OfLoadBalancer(o); !l.VIP.IsValid() || !a.Served() {
			return nil
		}
		return &l
	case *model.FloatingIP:
		return nil
	}
	return stored
}

func networkInIPv6(stored *model.Network) model.Object {
	if !stored.CIDR6.IsValid() {
		return nil
	}
	n := *stored
	n.CIDR, n.GatewayIP, n.IPPool, n.DHCP = n.CIDR6.String(), n.Gateway6(), model.IPPool{}, new(n.IPv6Mode != model.ModeExternal)
	return &n
}

// As returns an object of the IPv4 view, which need not be stored, as this view shows it, or nil.
func (v View) As(o model.Object) model.Object {
	if v.family == model.IPv4 {
		return o
	}
	return v.inIPv6(o)
}

// RouterAs is As for a router.
func (v View) RouterAs(r *model.Router) *model.Router {
	r, _ = v.As(r).(*model.Router)
	return r
}

// routerInIPv6 leaves out the internal networks whose IPv6 another router serves.
func (v View) routerInIPv6(stored *model.Router) model.Object {
	var internal []string
	for _, id := range stored.Internal {
		if v.Addressing6(id).Served() {
			internal = append(internal, id)
		}
	}
	if len(internal) == 0 {
		return nil
	}
	r := *stored
	r.Internal, r.EnableSNAT, r.RouteExternal, r.External, r.Peer = internal, false, r.RouteExternal6, nil, nil
	if stored.External == nil {
		return &r
	}
	external := addressing.Of(v, stored.External.NetworkID)
	if ip := external.OfRouter(stored); ip.IsValid() {
		r.External = &model.External{IPText: ip.String(), IP6: ip, NetworkID: stored.External.NetworkID}
		r.Peer = &model.PeerRouter{IP: external.gateway}
		if stored.Peer != nil {
			r.Peer.IP = cmp.Or(stored.Peer.IP6, r.Peer.IP)
		}
	}
	return &r
}

// portByAddress6 prefers the port whose IPv4 address or MAC yields ip to one that was given it. The holder of that IPv4
// address may have another IPv6 one. Then the ports that duplicate it come last, so that only one of them uses ip.
func (v View) portByAddress6(networkID string, ip netip.Addr) *model.Port {
	if !ip.Is6() {
		return nil
	}
	a, ip4 := v.Addressing6(networkID), model.EmbeddedIPv4(ip)
	has := func(p *model.Port) bool { return p != nil && p.IP == ip && p.NetworkID == networkID }
	var derived *model.Port
	if model.WithIPv4(a.Prefix, ip4) == ip {
		derived = oldest(v.PortsByAddress(networkID, ip4))
	} else if mac := model.EmbeddedMAC(ip); model.WithMAC(a.Prefix, mac) == ip {
		derived = v.Port(mac)
	}
	if has(derived) {
		return derived
	}
	return cmp.Or(oldestWhere(v.PortsByAddress(networkID, ip), has), oldestWhere(v.PortsByAddress(networkID, ip4), has))
}

// routerByAddress6 is like portByAddress6.
func (v View) routerByAddress6(networkID string, ip netip.Addr) *model.Router {
	has := func(r *model.Router) bool { return r != nil && r.SNATIP() == ip }
	with := func(ip netip.Addr) iter.Seq[*model.Router] {
		return v.RoutersBySNAT(networkID, ip)
	}
	ip4 := model.EmbeddedIPv4(ip)
	if derived := oldest(with(ip4)); has(derived) {
		return derived
	}
	return cmp.Or(oldestWhere(with(ip), has), oldestWhere(with(ip4), has))
}

// oldestWhere returns the oldest of the objects that keep accepts.
func oldestWhere[T model.Object](objects iter.Seq[T], keep func(T) bool) T {
	return oldest(slices.Values(slices.DeleteFunc(slices.Collect(objects), func(o T) bool { return !keep(o) })))
}

func (v View) loadBalancersByVIP6(vip netip.Addr) iter.Seq[string] {
	var found []string
	for _, key := range []netip.Addr{model.EmbeddedIPv4(vip), vip} {
		for name := range names(v, typed(v.t).loadBalancers, loadBalancerByVIP, key.String()) {
			if vip.IsValid() && vips6.Of(v, name) == vip {
				found = append(found, name)
			}
		}
	}
	slices.Sort(found)
	return slices.Values(slices.Compact(found))
}

// MemberAddress returns the address in the view's family of a member that a load balancer lists. It is invalid if the
// member has none: a virtual address belongs to one family.
func (v View) MemberAddress(networkID string, listed netip.Addr) netip.Addr {
	if v.family == model.IPv4 || listed.Is6() {
		return listed
	}
	a := v.Addressing6(networkID)
	switch p := v.In(model.IPv4).HolderOfAddress(networkID, listed); {
	case p == nil && a.Mode == model.ModeDHCPv6: // the clients of a deleted VM still get their resets
		return model.WithIPv4(a.Prefix, listed)
	case p != nil && p.IP == listed:
		return a.OfPort(p)
	}
	return netip.Addr{}
}

// ListedAs is the inverse of MemberAddress. It is invalid if ip is not a member of the load balancer.
func (v View) ListedAs(l *model.LoadBalancer, ip netip.Addr) netip.Addr {
	candidates := []netip.Addr{ip}
	if v.family == model.IPv6 {
		candidates = append(candidates, model.EmbeddedIPv4(ip))
		if p := v.PortByAddress(l.NetworkID, ip); p != nil {
			candidates = append(candidates, v.In(model.IPv4).Port(p.MAC).IP)
		}
	}
	for _, listed := range candidates {
		if _, ok := slices.BinarySearchFunc(l.Members, listed, netip.Addr.Compare); ok && v.MemberAddress(l.NetworkID, listed) == ip {
			return listed
		}
	}
	return netip.Addr{}
}

// MembersOf returns the addresses of a load balancer's members in the view's family, ascending.
func (v View) MembersOf(l *model.LoadBalancer) []netip.Addr {
	if v.family == model.IPv4 {
		return l.Members
	}
	var out []netip.Addr
	for _, listed := range l.Members {
		if ip := v.MemberAddress(l.NetworkID, listed); ip.IsValid() {
			out = append(out, ip)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return slices.Compact(out)
}

// WithAllMembers returns a stored load balancer whose Members and Instances have the addresses of both families. Its
// status is about those.
func (v View) WithAllMembers(stored *model.LoadBalancer) *model.LoadBalancer {
	v = v.In(model.IPv6)
	if v.inIPv6(stored) == nil {
		return stored
	}
	l := *stored
	l.Members, l.Instances = slices.Concat(l.Members, v.MembersOf(stored)), maps.Clone(l.Instances)
	slices.SortFunc(l.Members, netip.Addr.Compare)
	l.Members = slices.Compact(l.Members)
	for listed, instance := range stored.Instances {
		if ip := v.MemberAddress(l.NetworkID, listed); ip.IsValid() {
			l.Instances[ip] = instance
		}
	}
	return &l
}
