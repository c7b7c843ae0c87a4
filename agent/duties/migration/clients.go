package migration

import (
	"net/netip"

	"go4.org/netipx"

	"kvnet/agent/host/conntrack"
	"kvnet/agentapi"
)

// localClients has the sockets on a target that are connected to a VIP of the port's network. The zero value stays empty.
//
// If the load balancer preserves the client's address, such a connection has two entries in the network's zone: the client's
// to the VIP, and the member's to its own address. The target needs a copy of the second even if the client is settled.
// But that entry admits responses to the client's socket, so only the target's own table can justify it, and no snapshot.
type localClients struct {
	vips    map[netip.Addr]bool
	members *netipx.IPSet
	sockets map[socket]bool
}

type socket struct {
	protocol uint8
	address  netip.AddrPort
}

func clientOf(t conntrack.Tuple) socket {
	client, _ := t.Addresses()
	return socket{t.Protocol, netip.AddrPortFrom(client, t.Source.Port)}
}

func newLocalClients(b agentapi.Balancing) localClients {
	c := localClients{vips: map[netip.Addr]bool{}, members: setOf(b.Members), sockets: map[socket]bool{}}
	for _, vip := range b.VIPs {
		c.vips[vip] = true
	}
	return c
}

// observe takes in one of the target's own entries.
func (c localClients) observe(t conntrack.Tuple) {
	if _, destination := t.Addresses(); c.vips[destination] {
		c.sockets[clientOf(t)] = true
	}
}

// haveOpened reports whether a record is the member's entry for the connection of a local client.
func (c localClients) haveOpened(r conntrack.Record) bool {
	_, member := r.Addresses()
	// A helper or a master would admit further connections, and a member's entry has neither a mark nor NAT.
	isPlain := !r.HasHelper && !r.Expected && r.Mark == 0 && !r.Translated
	return c.sockets[clientOf(r.Tuple)] && c.members.Contains(member) && isPlain && isCopyable(r)
}
