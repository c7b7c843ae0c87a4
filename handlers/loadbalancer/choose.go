package loadbalancer

import (
	"encoding/binary"
	"hash/fnv"
	"math/bits"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// The member of a new connection is chosen in one of two ways, which both write its number into
// register 2. The rule for that member then makes the connection.
//
// Mostly a select group chooses. Open vSwitch does that by a hash that differs from host to host. That
// is good enough for TCP, where a member answers for its connections after the gateway's death. UDP
// has nobody who could say whose a packet is, and clients with session affinity come back later. So
// the balancer has slots for these: some bits of a packet's source name one, and each slot has a
// member, which is the same on every gateway.

var balancerRegister, memberRegister, slotRegister = handlers.Field(handlers.RegBalancer), handlers.Field(handlers.RegMember), handlers.Field(handlers.RegSlot)

// location is a load balancer on a switch that chooses members: its router's gateway, or a client's worker. Both
// choose alike, so a slot has the same member everywhere.
type location struct {
	config
	sw model.DPID // 0: the rules are copied to several switches
	// table is where a choice begins, for the packets that match unknown.
	table   uint8
	unknown flow.Match
	// beforeRefusal prepares a packet that the leader is to answer with a reset.
	beforeRefusal []flow.Action
	meter         uint32 // the router's, for packets to the leader
}

// rule returns a rule for IP at the location.
func (l location) rule(table uint8, priority uint16, m flow.Match, actions ...flow.Action) flow.Rule {
	m.EthType = flow.EthTypeIPv4
	return flow.Rule{Switch: l.sw, Table: table, Priority: priority, Match: m, Actions: actions}
}

// choice is a balancer with the members that get new connections.
type choice struct {
	location
	members []netip.Addr // in the order of their addresses
}

// inUse are the members of a balancer that get new connections: those that packets can reach and that
// are not DOWN. If all of these are, nothing is gained by leaving them out. One that waits for its first success is never used.
var inUse = state.NewFamilyFact(func(db state.View, name string) (in []netip.Addr) {
	lb := db.LoadBalancer(name)
	if lb == nil {
		return nil
	}
	f := configs.Of(db, name)
	for _, ip := range db.MembersOf(lb) {
		if f.reaches(db, ip) && !f.leavesOut(db, ip) && !AwaitsCheck(db, name, ip) {
			in = append(in, ip)
		}
	}
	return in
})

// leavesOut reports whether a member is DOWN while another one isn't.
func (f config) leavesOut(db state.View, ip netip.Addr) bool {
	return isDown.Of(db, memberKey{f.name, ip}) && oneUp.Of(db, f.name)
}

// AwaitsCheck reports whether a member gets no connections because it has yet to pass its first health check.
// One that cannot be checked does not wait.
func AwaitsCheck(db state.View, lb string, member netip.Addr) bool {
	if db = viewOf(db, lb, member); !unproven.Of(db, memberKey{lb, member}) {
		return false
	}
	_, missing := ProbeSource(db, lb, member)
	return missing == nil
}

var unproven = state.NewFamilyFact(func(db state.View, k memberKey) bool {
	lb := db.LoadBalancer(k.lb)
	if lb == nil || lb.HealthCheck == nil || len(lb.Instances) == 0 {
		return false
	}
	instance := lb.Instances[db.ListedAs(lb, k.ip)]
	return instance != "" && db.LoadBalancerStatus(k.lb).HealthOf(k.ip).For(instance).AwaitsFirstSuccess()
})

var isDown = state.NewFamilyFact(func(db state.View, k memberKey) bool {
	return db.LoadBalancerStatus(k.lb).HealthOf(k.ip).State == model.MemberDown
})

var oneUp = state.NewFamilyFact(func(db state.View, name string) bool {
	lb := db.LoadBalancer(name)
	if lb == nil {
		return false
	}
	f, st := configs.Of(db, name), db.LoadBalancerStatus(name)
	return slices.ContainsFunc(db.MembersOf(lb), func(ip netip.Addr) bool {
		return st.HealthOf(ip).State != model.MemberDown && f.reaches(db, ip) && !AwaitsCheck(db, name, ip)
	})
})

// choice has no members if the gateway has no path to their network.
func (f front) choice(db state.View) choice {
	if !f.hasPath(db) {
		return choice{location: f.location}
	}
	return choice{f.location, inUse.Of(db, f.name)}
}

// begin returns Lb-D: the rules that choose a member for new connections to an address.
func (c choice) begin(address netip.Addr, served []service) (rules []flow.Rule) {
	for _, x := range served {
		m := c.unknownTo(address, x)
		switch x.protocol {
		case flow.ProtoICMP:
			m.ICMPType = flow.Uint8(icmpEchoRequest)
		case flow.ProtoTCP:
			m.TCPFlags = opening
		}
		actions, next := c.choose(x.protocol)
		rules = append(rules, c.fromClients(m, next, actions...)...)
	}
	return rules
}

// unknownTo matches the packets for a service whose connection has no member at the location.
func (l location) unknownTo(address netip.Addr, x service) flow.Match {
	m := l.unknown
	m.IPDst, m.IPProto, m.TPDst = flow.Host(address), x.protocol, x.ports
	return m
}

// fromClients returns a rule for each source range.
func (l location) fromClients(m flow.Match, next uint8, actions ...flow.Action) (rules []flow.Rule) {
	for _, m.IPSrc = range l.clients {
		r := l.rule(l.table, flow.PriorityLB, m, actions...)
		r.Goto = next
		rules = append(rules, r)
	}
	return rules
}

// selecting is Lb-G with Lb-B: a select group with a bucket for each member.
func (c choice) selecting() flow.Group {
	g := flow.Group{Switch: c.sw, ID: c.group, Type: flow.GroupSelect}
	for _, ip := range c.members {
		g.Buckets = append(g.Buckets, flow.Bucket{Weight: 1, Actions: []flow.Action{toMember(ip), flow.Resubmit{Table: flow.TableGwMember}}})
	}
	g.Buckets = evenly(g.Buckets)
	return g
}

// evenly weights buckets so that their shares differ little. Open vSwitch deals them a power of
// two of hash values: at least 16, and enough for the lightest bucket to get one. So ten equal buckets get one
// or two. Splitting a twelfth off one bucket gives each twelve values or more. Beyond 256 values Open vSwitch
// hashes each connection by itself, which is even too, but takes an upcall. So up to 64 members make do with fewer values.
func evenly(buckets []flow.Bucket) []flow.Bucket {
	const maxHashValues, maxInDatapath = 256, 64
	if bits.OnesCount(uint(len(buckets))) <= 1 {
		return buckets
	}
	weight := uint16(12)
	if len(buckets) <= maxInDatapath {
		weight = min(weight, uint16(maxHashValues/len(buckets)))
	}
	for i := range buckets {
		buckets[i].Weight = weight
	}
	buckets[0].Weight--
	return append(buckets, flow.Bucket{Weight: 1, Actions: buckets[0].Actions})
}

// toMember writes which member a new connection gets.
func toMember(ip netip.Addr) flow.Action {
	return flow.Load{Field: memberRegister, Value: uint64(handlers.AddressBits(ip))}
}

// choose is the way to a member for a new connection, and the table where it goes on.
func (c choice) choose(protocol uint8) (way []flow.Action, table uint8) {
	switch {
	case len(c.members) == 0 && protocol == flow.ProtoTCP:
		return c.refuse()
	case !c.slotted(protocol):
		return []flow.Action{c.speaks(), flow.ToGroup{ID: c.group}}, 0
	}
	n := c.slotBits()
	if c.affinity != 0 {
		var slot flow.Action = flow.Move{From: flow.FieldIPSrc, To: slotRegister, Bits: n}
		if c.family == model.IPv6 { // its clients may differ in any part of the address
			slot = flow.HashSource{Max: 1<<n - 1, Into: slotRegister}
		}
		return []flow.Action{c.speaks(), slot, flow.Resubmit{Table: flow.TableGwAffinity}}, flow.TableGwSlots
	}
	// The lowest bit of a port is nearly always 0 in Linux.
	const ofAddress = 3
	return []flow.Action{c.speaks(), flow.Move{From: flow.FieldIPSrc, To: slotRegister, Bits: ofAddress},
		flow.Move{From: flow.FieldUDPSrc, FromBit: 1, To: slotRegister, ToBit: ofAddress, Bits: n - ofAddress}}, flow.TableGwSlots
}

// slotted reports whether slots choose the members for a protocol.
func (c choice) slotted(protocol uint8) bool {
	return len(c.members) > 1 && (protocol == flow.ProtoUDP || c.affinity != 0)
}

// slots are Lb-S: each slot has a member.
func (c choice) slots() (rules []flow.Rule) {
	if !slices.ContainsFunc(c.served, func(x service) bool { return c.slotted(x.protocol) }) {
		return nil
	}
	add := func(priority uint16, of flow.Registers, actions ...flow.Action) {
		r := c.rule(flow.TableGwSlots, priority, flow.Match{Registers: of}, actions...)
		r.Goto = flow.TableGwMember
		rules = append(rules, r)
	}
	free := c.speaksFor()
	if c.affinity != 0 {
		// The switch knows the client's member if register 2 has it.
		add(flow.PriorityLBResumed, c.speaksFor())
		free = free.And(handlers.RegMember, 0, 1<<32-1)
	}
	for i, ip := range slotsOf(c.members, 1<<c.slotBits()) {
		add(flow.PriorityLB, free.And(handlers.RegSlot, uint32(i), 1<<32-1), toMember(ip))
	}
	return rules
}

// slotBits is the number of bits that name a slot. There are at least 16 slots for each member of
// up to 256, so that their shares differ by a sixteenth at most.
func (c choice) slotBits() uint8 {
	const least, most = 6, 12
	return uint8(min(max(bits.Len(uint(16*len(c.members)-1)), least), most))
}

// slotsOf gives n slots, a power of two, to members: as many to each, but for one, and when a
// member comes or goes few others change. It is the way of Google's Maglev: each member has an order of
// its own in which it wants the slots, and they take turns.
func slotsOf(members []netip.Addr, n uint32) []netip.Addr {
	type turn struct{ next, skip uint32 }
	turns := make([]turn, len(members))
	for i, ip := range members {
		h := fnv.New64a()
		_, _ = h.Write(binary.BigEndian.AppendUint32(nil, handlers.AddressBits(ip))) // it never fails. Both families get the same slots.
		sum := h.Sum64()
		turns[i] = turn{uint32(sum), uint32(sum>>32) | 1} // odd numbers reach each slot
	}
	slots := make([]netip.Addr, n)
	for filled := uint32(0); filled < n; filled++ {
		i := int(filled) % len(members)
		t := &turns[i]
		for slots[t.next%n].IsValid() {
			t.next += t.skip
		}
		slots[t.next%n] = members[i]
	}
	return slots
}

// chosen are Lb-T: a new connection becomes one to the member that was chosen, on its port.
func (f front) chosen(ip netip.Addr) (rules []flow.Rule) {
	to := func(priority uint16, m flow.Match, port uint16) {
		m.Registers = f.speaksFor().And(handlers.RegMember, handlers.AddressBits(ip), 1<<32-1)
		rules = append(rules, f.rule(flow.TableGwMember, priority, m, append(f.remember(ip), flow.CT{
			Commit: true, Zone: f.zone, Table: flow.TableGwDrop, NAT: flow.NAT{Kind: flow.NATDestination, IPMin: ip, IPMax: ip, PortMin: port, PortMax: port},
		})...))
	}
	to(flow.PriorityLB, flow.Match{}, 0)
	for _, x := range f.served {
		if x.target != 0 {
			to(flow.PriorityLBInside, flow.Match{IPProto: x.protocol, TPDst: x.ports}, x.target)
		}
	}
	return rules
}

// remember has the switch learn that a client has a member, as long as the balancer's session
// affinity says. What is learned ends with the rules of the member.
func (f config) remember(ip netip.Addr) []flow.Action {
	if f.affinity == 0 {
		return nil
	}
	return []flow.Action{flow.Learn{
		Table: flow.TableGwAffinity, Priority: flow.PriorityLB, IdleTimeout: f.affinity, Cookie: uint64(f.group-flow.GroupIDMin+1)<<32 | uint64(handlers.AddressBits(ip)),
		If: flow.Load{Field: balancerRegister, Value: uint64(f.group)}, Then: flow.Load{Field: memberRegister, Value: uint64(handlers.AddressBits(ip))},
	}}
}
