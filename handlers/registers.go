package handlers

import "kvnet/southbound/flow"

// This file names every register and conntrack mark. A patch port clears the registers, so each kind of bridge has
// its own meanings. None depends on the address family.

// Registers on the bridges of VMs. The metadata is the Subject.
const (
	RegOrigin       = 0 // OriginVM, or 0 for a frame from an uplink, a tunnel or the controller
	RegDirection    = 1 // which end security groups evaluate
	RegUnbound      = 2 // 1: unbound interfaces get the frame
	RegDNS          = 2 // before that: who holds the lease for local names
	RegMark         = 3 // the conntrack mark that is still to be committed
	RegFragmentPort = 3 // before that, in port security: the UDP destination port or ICMPv6 type of a first fragment
	RegVRRPSource   = 3 // likewise: what is known of the source of a VRRP advertisement
	RegAllowedMAC   = 3 // likewise: 1 if the source MAC is one of the port's allowed ones
	RegSegment      = 4 // the Segment; on br-tun too
	RegMulticast    = 5 // 1: the destination MAC is multicast; on br-tun too
	RegZone         = 6 // the conntrack zone of the network of the evaluated port
	RegDNSMetered   = 6 // before that: 1 if a DNS query has passed its port's meter
	RegExempt       = 7 // 1: the source port may use its address although a node has it too
	RegTracked      = 7 // in tunnel networks: MarkDirect once a member's packet has left the forward stage to be tracked
	RegMigrated     = 7 // after that: the result of flow.TableRunning; on br-tun too
	RegLog          = 7 // in a copy for the connection log: the number of the deciding list
	RegLogVerdict   = 3 // likewise: its verdict, or a connlog.Step
	RegLogLabelBit  = 0 // likewise, for an established connection under audit: where ct_label has this port's connlog.Stamp
	RegLogOldStamp  = 2 // likewise: that stamp
	RegLogNewStamp  = 4 // likewise: the agent's present one
)

// Registers on a worker's br-tun.
const (
	RegTranslated = 0 // 1: a reply has the VIP as its source by now, although rules still see the member's address
	RegCentral    = 1 // 1: the gateway routes the packet
	RegTooLarge   = 2 // 1: it exceeds the next network's MTU
	RegDirect     = 3 // how it has arrived: the mark to commit in the arrival zone
	RegMemberMTU  = 6 // the MTU of the members' network, on the path to flow.TableBalanceClient
	RegMTURank    = 7 // how many of the distinct MTUs of a router's tunnel networks are smaller than that of the sender's
)

// Registers of a plain network, on br-int and br-tun. flow.LearnMAC reads and writes them.
const (
	RegMACLow       = 1 // the last four bytes of the MAC that is looked up
	RegMACHigh      = 2 // its first two bytes, and above them the frame's outer VLAN id
	RegLocation     = 3 // where the switch has learned that MAC; 0: nowhere
	RegFromLocation = 6 // where the frame has come from
)

// Registers of a load balancer's choice, on br-tun and on gateways.
const (
	RegBalancer = 1 // its group
	RegMember   = 2 // the AddressBits of the member
	RegSlot     = 3
)

// Registers on a gateway. The metadata is AdmittedBy a router, and from flow.TableGwLeave on the router's Subject.
const (
	RegPastHairpin  = 0 // 1: the packet needs no translation to return into its own network
	RegFloatingIP   = 2 // the AddressBits of the floating IP whose fragment passes conntrack
	RegResolved     = 3 // 1: the switch has learned the next hop's MAC
	RegRouterFlags  = 4 // the flags below
	RegNextHop      = 5 // the AddressBits of a static route's next hop in the external network; 0: none
	RegExternal     = 6 // the key of the external network
	RegSNATMark     = 7 // the mark to commit in the SNAT zone
	RegNeighbourKey = 7 // from flow.TableGwLeave on: the list of blocked destinations, and then the IPv4 next hop
)

// RegAgent says in flow.TableMetered whether the node's agent holds its lease, on the bridges of VMs and on gateways.
const RegAgent = 2

// RegScratch holds a value between two actions of a neighbour advertisement, after which the packet leaves the bridge.
//
// The address register, flow.FieldAddress, holds an IPv6 next hop or an address for the controller. An IPv4 address
// for the controller is in flow.FieldReg11, and its port in flow.FieldReg10. An IPv4 packet for the agent has its source MAC
// in the first six bytes. In flow.TableFirewallRules it stands for the port's policies.
const RegScratch = 7

// Values of RegOrigin and RegDirection.
const (
	OriginVM = 1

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

// Flags in RegRouterFlags.
const (
	FlagTooLarge      = 1 << iota // where flow.CheckLength writes
	FlagLengthChecked             // the packet fits the next network
	FlagStaticRoute               // a static route leads into an internal network
	FlagPunt                      // the packet goes to the controller, by the router's slow meter
	FlagPuntBulk                  // likewise, by its meter for packets that are to be fragmented
	FlagTranslate                 // it passes SNAT although its router has routeExternal
	FlagUnheld                    // it goes to the controller because no port holds its destination
)

// Conntrack marks. In a network's zone, the mark is a hash of the port that opened the connection. In the zone of
// a client's worker, it is RegMember.
const (
	// In the arrival zone of a member's worker.
	MarkGateway  = 0 // the connection arrives through the gateway
	MarkDirect   = 1
	MarkBalanced = 2 // the client's worker has chosen the member
	MarkItself   = 3 // likewise, and the member is its own client

	// In a router's SNAT zone. A connection that began on another gateway, or under the rules of an earlier
	// release, has none. Neither has a remapped one, once the leader has looked it up.
	MarkUnchecked = 1 // its SYN has been translated
	MarkPortKept  = 2 // it has the VM's port, so its end is not reported
)

var registerFields = [...]flow.Field{flow.FieldReg0, flow.FieldReg1, flow.FieldReg2, flow.FieldReg3, flow.FieldReg4, flow.FieldReg5, flow.FieldReg6, flow.FieldReg7}

// Field returns the field of a register.
func Field(register int) flow.Field { return registerFields[register] }

// Load is the action that writes a register.
func Load(register int, value uint32) flow.Action {
	return flow.Load{Field: registerFields[register], Value: uint64(value)}
}
