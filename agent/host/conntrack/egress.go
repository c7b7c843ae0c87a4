package conntrack

import (
	"encoding/binary"
	"errors"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"kvnet/agent/host/filter"
	"kvnet/agentapi"
)

// Egress describes the node egress. Its connections are in the host's own zone, so they are counted by their router's address.
type Egress struct {
	// Address is that of the bridge. It is invalid on a host without one.
	Address netip.Prefix
	// Limit is each router's share of the table.
	Limit Limit
	// Routers run on the host. It is nil if they are not known.
	Routers []agentapi.EgressRouter
}

// ipv4 takes a sixth of the room of a netip.Addr, and a table may have a million flows.
type ipv4 [4]byte

func (ip ipv4) addr() netip.Addr { return netip.AddrFrom4(ip) }

// endpoint is the source of a tuple.
type endpoint struct {
	ip       ipv4
	protocol [1]byte
	port     uint16
}

func sourceOf(tuple []byte) (e endpoint) {
	transport := attribute(tuple, nl.CTA_TUPLE_PROTO)
	copy(e.ip[:], attribute(attribute(tuple, nl.CTA_TUPLE_IP), nl.CTA_IP_V4_SRC))
	copy(e.protocol[:], attribute(transport, nl.CTA_PROTO_NUM))
	if port := attribute(transport, nl.CTA_PROTO_SRC_PORT); len(port) == 2 {
		e.port = binary.BigEndian.Uint16(port)
	}
	return e
}

// flow is what the connections of one router share if they compete for the same source ports of the host.
type flow struct {
	router ipv4
	server endpoint
}

// flowOf reports false for an entry that no router has caused.
func flowOf(e entry, bridge netip.Prefix) (flow, bool) {
	if e.zone != 0 || !bridge.IsValid() {
		return flow{}, false
	}
	client := sourceOf(e.tuple)
	server := sourceOf(e.reply)
	switch {
	case client.ip.addr() == bridge.Addr():
		return flow{}, false
	case bridge.Contains(client.ip.addr()):
		return flow{client.ip, server}, true
	}
	// A helper has expected it.
	return flow{server.ip, client}, bridge.Contains(server.ip.addr()) && server.ip.addr() != bridge.Addr()
}

// egressUsage is one count of the node egress.
type egressUsage struct {
	bridge netip.Prefix
	// share is the limit of each router's entries; 0: it has none.
	share   uint32
	routers map[ipv4]count
	flows   map[flow]uint32
	servers map[endpoint]uint32
	// blocked are the routers of blocked namespaces.
	blocked map[ipv4]bool
}

func newEgressUsage(e Egress) *egressUsage {
	size, _ := readSysctl(sysctlMax) // it exists wherever the egress table does
	return &egressUsage{bridge: e.Address, share: e.Limit.Of(size), routers: map[ipv4]count{}, flows: map[flow]uint32{}, servers: map[endpoint]uint32{}}
}

func (u *egressUsage) add(e entry) {
	if f, ok := flowOf(e, u.bridge); ok {
		u.routers[f.router] = u.routers[f.router].with(e)
		u.flows[f]++
		u.servers[f.server]++
	}
}

func (u *egressUsage) block(routers []netip.Addr) {
	u.blocked = map[ipv4]bool{}
	for _, router := range routers {
		if router.Is4() {
			u.blocked[router.As4()] = true
		}
	}
}

// portShare is half of the ports that the other routers leave. So however many routers flood a server, some ports stay free.
func (u *egressUsage) portShare(f flow) uint32 {
	others := u.servers[f.server] - u.flows[f]
	return max((filter.MasqueradePorts-min(others, filter.MasqueradePorts))/2, 1)
}

// exceeds reports whether a flow's router has more than a function of its shares.
func (u *egressUsage) exceeds(f flow, of func(share uint32) uint32) bool {
	return u.share > 0 && u.routers[f.router].all > of(u.share) || u.flows[f] > of(u.portShare(f))
}

func whole(share uint32) uint32 { return share }

// evict reports whether to delete an entry, and then no longer counts it. A router loses its closed connections near its shares.
// What it has got beyond them since the last count goes too, unless a connection is established.
func (u *egressUsage) evict(e entry) bool {
	f, ok := flowOf(e, u.bridge)
	if !ok || u.flows[f] == 0 {
		return false
	}
	half := func(share uint32) uint32 { return share / 2 }
	if e.closed && (u.blocked[f.router] || u.exceeds(f, half)) || e.status&statusAssured == 0 && u.exceeds(f, whole) {
		u.routers[f.router] = count{all: u.routers[f.router].all - 1}
		u.flows[f]--
		u.servers[f.server]--
		return true
	}
	return false
}

func (u *egressUsage) needsEviction() bool {
	for f := range u.flows {
		if u.exceeds(f, whole) || u.routers[f.router].closed > 0 && (u.blocked[f.router] || u.exceeds(f, near)) {
			return true
		}
	}
	return false
}

func (u *egressUsage) exhausted() (list []filter.Exhausted) {
	for router := range u.blocked {
		list = append(list, filter.Exhausted{Router: router.addr()})
	}
	for router, c := range u.routers {
		if u.share > 0 && c.all >= u.share && !u.blocked[router] {
			list = append(list, filter.Exhausted{Router: router.addr()})
		}
	}
	for f, ports := range u.flows {
		if ports >= u.portShare(f) {
			list = append(list, filter.Exhausted{Router: f.router.addr(), Server: f.server.ip.addr()})
		}
	}
	return list
}

// headroom is by how many entries the table may grow before a router can be far beyond a share.
func (u *egressUsage) headroom() uint32 {
	const ports = filter.MasqueradePorts / 8
	if u.share == 0 {
		return ports
	}
	return min(u.share/4, ports)
}

// enforce blocks and evicts. It returns the routers that stay blocked. blocking says that some were before.
func (u *egressUsage) enforce(blocking bool) (list []filter.Exhausted, err error) {
	block := func() error {
		list = u.exhausted()
		if !blocking && len(list) == 0 {
			return nil
		}
		blocking = len(list) > 0
		return filter.SetExhausted(list)
	}
	err = block() // first, or a flood would replace what is deleted
	if u.needsEviction() {
		err = errors.Join(err, deleteIf(u.evict), block())
	}
	return list, err
}

// staleEntries says which entries of the node egress must go.
type staleEntries struct {
	// departed routers would leave their entries for days, to the next router with the address.
	departed map[netip.Addr]bool
	// untranslated flows began while the table was missing. They would never get NAT.
	untranslated bool
}

// EgressRouters returns the addresses of the routers that have entries behind a bridge.
func EgressRouters(bridge netip.Prefix) (map[netip.Addr]bool, error) {
	routers := map[netip.Addr]bool{}
	err := eachEntry(func(e entry) {
		if f, ok := flowOf(e, bridge); ok {
			routers[f.router.addr()] = true
		}
	})
	return routers, err
}

// DeleteEgressRouters deletes the entries of some routers' addresses. Those outlast the bridge, so it needs none.
func DeleteEgressRouters(routers map[netip.Addr]bool) error {
	if len(routers) == 0 {
		return nil
	}
	return deleteIf(func(e entry) bool {
		return e.zone == 0 && e.family == unix.AF_INET && (routers[sourceOf(e.tuple).ip.addr()] || routers[sourceOf(e.reply).ip.addr()])
	})
}

func (s staleEntries) delete(bridge netip.Prefix) error {
	if len(s.departed) == 0 && !s.untranslated {
		return nil
	}
	return deleteIf(func(e entry) bool {
		f, ok := flowOf(e, bridge)
		return ok && (s.departed[f.router.addr()] || s.untranslated && e.status&(statusSourceNAT|statusSeenReply) == 0)
	})
}
