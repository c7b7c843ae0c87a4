package store

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/ipam"
	"kvnet/model/netid"
	"kvnet/model/relation"
	"kvnet/model/state"
)

// AllocationError says why an object did not get an address or a segment id. Nothing was stored.
type AllocationError struct {
	// Network is the network whose pool was used. It is empty for a segment id.
	Network string
	// Exhausted says that the pool is empty. Otherwise a requested address is not available.
	Exhausted bool
	Reason    string
}

// Error implements error.
func (e *AllocationError) Error() string { return e.Reason }

// Allocation is what the caller knows about a pool and the store does not.
type Allocation struct {
	// Granted reports whether a namespace may use the network that the object takes its prefix from; nil: every one may.
	// What other namespaces have written into their own networks does not exhaust that pool.
	Granted func(namespace string) bool
	// Avoid reports whether a free address or prefix of a network should be allocated last. It may be nil.
	Avoid func(network string, value netip.Prefix) bool
	// Reserved reports whether one must not be allocated at all. It may be nil.
	Reserved func(network string, value netip.Prefix) bool
	// Restoring says that the object has had the values that it asks for, so they may have left their pool since.
	Restoring bool

	// anticipates says that the hold-downs that end soon do not count.
	anticipates bool
}

// maxAvoided bounds the values that one allocation passes, because tenants can name them.
const maxAvoided = 1024

func (a Allocation) grants(namespace string) bool { return a.Granted == nil || a.Granted(namespace) }

// choose returns the first unreserved value that is not to be avoided, or else the very first. free returns each value once.
func (a Allocation) choose(network string, free func() (netip.Prefix, bool)) (netip.Prefix, bool) {
	next := func() (netip.Prefix, bool) {
		for {
			if value, ok := free(); !ok || a.Reserved == nil || !a.Reserved(network, value) {
				return value, ok
			}
		}
	}
	first, ok := next()
	value := first
	for i := 0; ok && a.Avoid != nil && i < maxAvoided; i++ {
		if !a.Avoid(network, value) {
			return value, true
		}
		value, ok = next()
	}
	return first, first.IsValid()
}

func (a Allocation) chooseAddress(db state.View, o model.Object, network string, pool decide.AddressPool, from uint64) (netip.Addr, bool) {
	value, ok := a.choose(network, func() (netip.Prefix, bool) {
		for {
			ip, ok := pool.Next(from)
			if !ok {
				return netip.Prefix{}, false
			}
			pool.Use(ip)
			if !decide.OnlyOnRequest(db.Network(network), o.Kind(), ip) && !a.excludes(db, db.AddressHoldDown(o, network, ip)) &&
				!derivesUsedAddress(db, o, network, ip) {
				return netip.PrefixFrom(ip, ip.BitLen()), true
			}
		}
	})
	return value.Addr(), ok
}

// derivesUsedAddress reports whether another object than o has the IPv6 address that follows from an IPv4 address.
func derivesUsedAddress(db state.View, o model.Object, network string, ip netip.Addr) bool {
	if derived := model.WithIPv4(db.Network(network).Addressing6().Prefix, ip); derived.IsValid() {
		for h := range db.AddressHolders(network, derived) {
			if model.RefOf(db.HolderObject(h)) != model.RefOf(o) {
				return true
			}
		}
	}
	return false
}

// Allocate is PutUnder for one object, and fills in what the object lacks: the segment id of a tunnel
// network or its IPv6 prefix, the MAC and the external address of a router, the address of a floating IP, the VIP of a
// balancer, or the salt of a security group. An address that w.New has and w.Old had not must be a free one
// of its network's pool, or one that it may share. The transaction requires all new values to be unused. w.New is not modified.
// A new cidr6 beside cidr6From must be a free one of that pool.
func (s *Store) Allocate(ctx context.Context, t Term, w Write, a Allocation) (int64, error) {
	doing := fmt.Sprintf("write %s %q under term %d", w.New.Kind(), w.New.Key(), t.Term)
	return s.op(ctx, OpPut, doing, func(ctx context.Context) (int64, error) {
		_, rev, err := s.write(ctx, &t, Change{Write: w, Allocate: true, Allocation: a})
		return rev, err
	})
}

// PutAllocating is Allocate for a client of any server, and also returns the stored object. The values
// that w.New already has are stored as Create stores them: they need not be in a pool.
func (s *Store) PutAllocating(ctx context.Context, w Write) (stored model.Object, revision int64, err error) {
	revision, err = s.op(ctx, OpPut, fmt.Sprintf("write %s %q", w.New.Kind(), w.New.Key()), func(ctx context.Context) (int64, error) {
		objects, rev, err := s.write(ctx, nil, Change{Write: w, Allocate: true})
		if err == nil {
			stored = objects[0]
		}
		return rev, err
	})
	return stored, revision, err
}

// complete returns a copy of w.New with the values that it lacks. The search for each starts at a place
// that follows from the object's key: concurrent writers seldom want the same value, and an object that
// is created again gets its former one if that is free.
func complete(db state.View, w Write, a Allocation, inUse ...netip.Addr) (model.Object, error) {
	from := startOf(w.New, "")
	address := func(network string, ip netip.Addr) (netip.Addr, error) {
		if oldNetwork, oldIP := allocatedAddress(w.Old); ip.IsValid() && ip == oldIP && network == oldNetwork {
			return ip, nil
		}
		return poolAddress(db, w.New, network, ip, from, a, inUse)
	}
	var err error
	switch o := w.New.(type) {
	case *model.Network:
		n := *o
		if n.Type.IsTunnel() && n.SegmentID == "" {
			n.SegmentID, err = freeSegment(db, n, segmentStart(db, &n), a)
		}
		old, _ := w.Old.(*model.Network)
		keepsPrefix := n.CIDR6.IsValid() && old != nil && old.CIDR6 == n.CIDR6
		if err == nil && n.CIDR6From != "" && !keepsPrefix {
			n.CIDR6, err = freePrefix(db, &n, a)
		}
		return &n, err
	case *model.Router:
		r := *o
		if r.MAC.IsZero() {
			r.MAC = freeMAC(db, r, from, a)
		}
		if r.External != nil {
			var ip netip.Addr
			ip, err = address(r.External.NetworkID, r.SNATIP())
			r.External = &model.External{IPText: ip.String(), NetworkID: r.External.NetworkID, IP6: r.External.IP6}
		}
		return &r, err
	case *model.FloatingIP:
		f := *o
		if !joinsAddress(db, &f) {
			f.FloatingIP, err = address(f.NetworkName, f.FloatingIP)
		}
		return &f, err
	case *model.LoadBalancer:
		l := *o
		l.VIP, err = address(l.NetworkID, l.VIP)
		return &l, err
	case *model.SecurityGroup:
		g := *o
		g.Salt = cmp.Or(g.Salt, rand.Text())
		return &g, nil
	}
	return w.New, nil
}

// allocatedAddress returns the address that complete would allocate if an object lacked it.
func allocatedAddress(o model.Object) (network string, ip netip.Addr) {
	if l, ok := o.(*model.LoadBalancer); ok {
		return l.NetworkID, l.VIP
	}
	return externalAddress(o)
}

// joinsAddress reports whether the address of a floating IP is held by an object that shares it, and by none that does not.
// One with a ShareKey joins only its router, or a floating IP with that key.
func joinsAddress(db state.View, f *model.FloatingIP) (joins bool) {
	if !f.ShareAddress || !f.FloatingIP.IsValid() {
		return false
	}
	for h := range db.AddressHolders(f.NetworkName, f.FloatingIP) {
		switch holder := db.HolderObject(h); {
		case model.RefOf(holder) == model.RefOf(f):
		case f.SharesWith(holder):
			other, isFloating := holder.(*model.FloatingIP)
			joins = joins || !isFloating || f.ShareKey == "" || other.ShareKey == f.ShareKey
		default:
			return false
		}
	}
	return joins
}

func startOf(o model.Object, salt string) uint64 {
	sum := sha256.Sum256([]byte(claimant(o.Kind(), o.Key()) + salt))
	return binary.BigEndian.Uint64(sum[:])
}

// segmentStart depends on the name alone only for REST, whose networks must get their segments back when the store is
// rebuilt from files. Kubernetes records those of teams, and during a survey an unread node may have that of any name.
func segmentStart(db state.View, n *model.Network) uint64 {
	switch {
	case n.IsTeams():
		return startOf(n, n.Origin.UID)
	case db.Survey() != nil:
		return startOf(n, rand.Text())
	}
	return startOf(n, "")
}

func freeSegment(db state.View, n model.Network, from uint64, a Allocation) (string, error) {
	for i := range uint64(netid.AllocatedSegments) {
		id := netid.FirstAllocatedSegment + (from+i)%netid.AllocatedSegments
		n.SegmentID = strconv.FormatUint(id, 10)
		if db.NetworkBySegment(uint32(id)) == nil && !a.excludes(db, db.HoldDownsAgainst(&n)...) {
			return n.SegmentID, nil
		}
	}
	return "", &AllocationError{Exhausted: true, Reason: "all segment ids are in use"}
}

// freePrefix returns a cidr6 inside the routedPrefixes of n.CIDR6From that no other network has. If there is none, it
// returns one that only private networks have, which cannot be routed there. decide.PrefixClaims keeps it that way.
// If n has a cidr6, no other will do.
func freePrefix(db state.View, n *model.Network, a Allocation) (netip.Prefix, error) {
	provider := db.Network(n.CIDR6From)
	if provider == nil {
		return netip.Prefix{}, &AllocationError{Network: n.CIDR6From, Reason: fmt.Sprintf("network %s does not exist", n.CIDR6From)}
	}
	if a.Restoring && n.CIDR6.IsValid() && !slices.ContainsFunc(slices.Collect(db.NetworksByCIDR6(n.CIDR6)), func(other *model.Network) bool {
		return other.CIDR6From != "" || other.Origin.Namespace == ""
	}) {
		return n.CIDR6, nil // what a backup routes, or a team has written, does not count against a grant
	}
	var used, routable []netip.Prefix
	for other := range db.Networks() {
		if !other.CIDR6.IsValid() || other.ID == n.ID {
			continue
		}
		used = append(used, other.CIDR6)
		if other.CIDR6From != "" || other.Origin.Namespace == "" || a.grants(other.Origin.Namespace) || hasRouterFor6(db, other) {
			routable = append(routable, other.CIDR6)
		}
	}
	for r := range db.RoutersWithRouteExternal() { // static routes have prefixes too
		if st := db.RouterStatus(r.Name); st != nil {
			used, routable = append(used, st.Routed...), append(routable, st.Routed...)
		}
	}
	for o := range db.Objects(model.KindHoldDown) { // a network with such a prefix would not be routed for long
		h := o.(*model.HoldDown)
		if p := netid.Parse(h.Identifier).Prefix; p.Addr().Is6() && !h.IsFor(n) && !endsSoon(db, h) {
			used = append(used, p)
		}
	}
	if n.CIDR6.IsValid() {
		inPool := slices.ContainsFunc(provider.RoutedPrefixes, func(p netip.Prefix) bool { return p.Bits() <= n.CIDR6.Bits() && p.Overlaps(n.CIDR6) })
		if !inPool && !a.Restoring || slices.ContainsFunc(routable, n.CIDR6.Overlaps) {
			return netip.Prefix{}, &AllocationError{provider.ID, false, fmt.Sprintf("%s is not a free prefix in the routedPrefixes of network %s", n.CIDR6, provider.ID)}
		}
		return n.CIDR6, nil
	}
	for _, taken := range [][]netip.Prefix{used, routable} {
		next := func() (netip.Prefix, bool) {
			p, ok := ipam.FreePrefix(provider.RoutedPrefixes, taken, model.Prefix6Bits)
			taken = append(taken, p)
			return p, ok
		}
		if p, ok := a.choose(provider.ID, next); ok {
			return p, nil
		}
	}
	return netip.Prefix{}, &AllocationError{provider.ID, true, fmt.Sprintf("the routedPrefixes of network %s have no free IPv6 /64", provider.ID)}
}

// hasRouterFor6 reports whether a router of a network may route its cidr6, to any external network.
func hasRouterFor6(db state.View, n *model.Network) bool {
	db = db.In(model.IPv6)
	for r := range db.RoutersByInternal(n.ID) {
		if decide.WhyNotRoutable(db, r, n.CIDR6) == "" {
			return true
		}
	}
	return false
}

// freeMAC returns a locally administered unicast address that no port or router has.
func freeMAC(db state.View, r model.Router, from uint64, a Allocation) model.MAC {
	r.External = nil // a hold-down of its address says nothing about a MAC
	for ; ; from++ {
		r.MAC = model.MAC(binary.BigEndian.AppendUint64(nil, from)[2:])
		r.MAC[0] = 0x6e
		if db.HolderOfMAC(r.MAC) == nil && db.PortWithMAC(r.MAC) == nil && !a.excludes(db, db.HoldDownsAgainst(&r)...) {
			return r.MAC
		}
	}
}

// poolAddress returns an address of a network's pool that is free for obj: the requested one, if that is valid.
func poolAddress(db state.View, obj model.Object, network string, requested netip.Addr, from uint64, a Allocation, inUse []netip.Addr) (netip.Addr, error) {
	refuse := func(exhausted bool, format string, args ...any) error {
		return &AllocationError{network, exhausted, fmt.Sprintf(format, args...)}
	}
	n := db.Network(network)
	if n == nil {
		return netip.Addr{}, refuse(false, "network %s does not exist", network)
	}
	if n.Plain {
		return netip.Addr{}, refuse(false, "network %s is plain, so it has no addresses", network)
	}
	floating := obj.Kind() == model.KindFloatingIP && n.HasFloatingPool()
	poolOf := decide.AddressPoolOf
	name := fmt.Sprintf("the pool of network %s, %s to %s", network, n.IPPool.Start, n.IPPool.End)
	if floating {
		poolOf = decide.FloatingPoolOf
		name = fmt.Sprintf("the floatingPool of network %s, %s to %s", network, n.FloatingPool.Start, n.FloatingPool.End)
	}
	first, _ := decide.PoolRange(n)
	switch {
	case !requested.IsValid() && !floating && !first.IsValid():
		return netip.Addr{}, refuse(false, "the ipPool of network %s, %s to %s, has no IPv4 host address of its cidr %s: "+
			"correct it, and use floatingPool for floating IPs outside the cidr", network, n.IPPool.Start, n.IPPool.End, n.CIDR)
	case !requested.IsValid():
		pool := poolOf(db, n)
		for _, ip := range inUse {
			pool.Use(ip)
		}
		for _, named := range relation.AddressesNamedBy(obj) { // it cannot forward to itself
			pool.Use(named.Addr)
		}
		if ip, ok := a.chooseAddress(db, obj, network, pool, from); ok {
			return ip, nil
		}
		return netip.Addr{}, refuse(true, "all addresses in %s, are in use", name)
	case a.Restoring && decide.Usable(n, requested):
	case a.Restoring && obj.Kind() == model.KindFloatingIP && !n.Prefix().Contains(requested): // it has left the floatingPool
	case !decide.MayRequest(n, obj.Kind(), requested):
		if len(n.GrantedAddresses) > 0 {
			name += ", and the host addresses of its grantedAddresses"
		}
		return netip.Addr{}, refuse(false, "address %s is outside %s", requested, name)
	}
	for h := range db.AddressHolders(network, requested) {
		if holder := db.HolderObject(h); holder.Kind() != obj.Kind() || holder.Key() != obj.Key() {
			return netip.Addr{}, refuse(false, "address %s of network %s is in use: it is %s", requested, network, h.Describe(network))
		}
	}
	if !a.Restoring && a.excludes(db, db.AddressHoldDown(obj, network, requested)) {
		return netip.Addr{}, refuse(false, "address %s of network %s is in use: a gateway may still have the rules of its previous holder", requested, network)
	}
	return requested, nil
}
