package handlers

import (
	"kvnet/handlers/internal/reg"
	"kvnet/southbound/flow"
)

// Package reg names all registers. These are the ones that the agent and diagnosis read, on the bridges of VMs.
const (
	RegDirection   = 1 // which end security groups evaluate
	RegMulticast   = 5 // 1: the destination MAC is multicast; on br-tun too
	RegZone        = 6 // the conntrack zone of the network of the evaluated port
	RegMigrated    = 7 // the result of flow.TableRunning; on br-tun too
	RegLog         = 7 // in a copy for the connection log: the number of the deciding list
	RegLogVerdict  = 3 // likewise: its verdict, or a connlog.Step
	RegLogOldStamp = 2 // likewise, for an established connection under audit: its connlog.Stamp
	RegLogNewStamp = 4 // likewise: the agent's present one
)

// Values of RegDirection.
const (
	DirectionEgress  = 0
	DirectionIngress = 2
	// DirectionStateless is ingress for a packet that counts as the first of its connection.
	DirectionStateless = 3
	// DirectionForged tells flow.TableDrops that port security has dropped the packet.
	DirectionForged = 4
	// DirectionDeniedEgress and DirectionDeniedIngress tell it that a firewall policy has.
	DirectionDeniedEgress  = 8
	DirectionDeniedIngress = 10
)

// NotMigrated is in RegMigrated after a lookup that has found nothing. No earlier use of the register sets this bit.
const NotMigrated = 1 << 31

// Conntrack marks. In a network's zone, the mark is a hash of the port that opened the connection. In the zone of
// a client's worker, it is reg.Member.
const (
	// In the arrival zone of a member's worker.
	MarkGateway  = 0 // the connection arrives through the gateway
	MarkDirect   = 1
	MarkBalanced = 2 // the client's worker has chosen the member
	MarkItself   = 3 // likewise, and the member is its own client

	// In a router's SNAT zone. A connection that began on another gateway, or under the rules of an earlier
	// release, has none. Neither has a remapped one, once the leader has looked it up.
	MarkUnchecked = 1 // its SYN or a datagram has been translated
	MarkPortKept  = 2 // it has the VM's port, so its end is not reported
	MarkReported  = 3 // it is a UDP flow that the leader has looked up, or that has sent again with its port kept
)

// Load is the action that writes a register.
func Load(register int, value uint32) flow.Action { return reg.Register(register).Is(value).Load() }
