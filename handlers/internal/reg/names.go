package reg

// Registers on the bridges of VMs. Where one has several names, they are in the order of the pipeline.
const (
	origin      Register = 0
	direction   Register = 1
	DNS         Register = 2 // who holds the lease for local names
	unbound     Register = 2
	PendingMark Register = 3 // the conntrack mark that is still to be committed
	Segment     Register = 4 // on br-tun too
	multicast   Register = 5 // on br-tun too
	dnsMetered  Register = 6
	Zone        Register = 6 // the conntrack zone of the evaluated port's network
	exempt      Register = 7
	Tracked     Register = 7 // in tunnel networks: a member's packet has left the forward stage to be tracked
	migrated    Register = 7 // the result of flow.TableRunning; on br-tun too
)

// No earlier use of the register sets this bit.
const notMigratedBit = 1 << 31

// Values on the bridges of VMs.
var (
	FromVM        = origin.Is(1)
	FromElsewhere = origin.Is(0) // an uplink, a tunnel or the controller

	// Egress and Ingress say which end of a packet security groups evaluate.
	Egress  = direction.Is(0)
	Ingress = direction.Is(2)
	// Stateless is ingress for a packet that counts as the first of its connection.
	Stateless = direction.Is(3)
	// AnyIngress matches Ingress and Stateless.
	AnyIngress = direction.Bits(2, 2)
	NotIngress = direction.Bits(0, 2)
	// Forged tells flow.TableDrops that port security has dropped the packet.
	Forged = direction.Is(4)
	// DeniedEgress and DeniedIngress tell it that a firewall policy has.
	DeniedEgress  = direction.Is(8)
	DeniedIngress = direction.Is(10)

	ToUnbound     = unbound.Is(1) // unbound interfaces get the frame
	NoPendingMark = PendingMark.Is(0)
	DNSMetered    = dnsMetered.Is(1) // a query has passed its port's meter

	Multicast    = multicast.Is(1)
	Unicast      = multicast.Is(0)
	MulticastBit = multicast.Bits(1, 1)
	UnicastBit   = multicast.Bits(0, 1)

	// Exempt says that the source port may use its address although a node has it too.
	Exempt    = exempt.Is(1)
	NotExempt = exempt.Bits(0, 1)

	// NotMigrated is left by a lookup in flow.TableRunning that has found nothing. MaybeMigrated matches until then.
	NotMigrated   = migrated.Is(notMigratedBit)
	MaybeMigrated = migrated.Bits(0, notMigratedBit)
)

// Port security has register 3 for one table at a time, and clears it.
const (
	allowedMAC   Register = 3
	FragmentPort Register = 3 // the UDP destination port or ICMPv6 type of a first fragment
	VRRPSource   Register = 3 // what is known of the source of a VRRP advertisement
)

// Values of port security.
var (
	AllowedMAC   = allowedMAC.Is(1) // the source MAC is one of the port's allowed ones
	MACUnchecked = allowedMAC.Is(0)
)

// Registers in a packet's copy for the connection log.
const (
	LogLabelBit Register = 0 // for an established connection under audit: where ct_label has this port's connlog.Stamp
	LogOldStamp Register = 2 // that stamp
	LogVerdict  Register = 3 // the verdict, or a connlog.Step
	LogNewStamp Register = 4 // the agent's present stamp
	LogList     Register = 7 // the number of the deciding list
)

// Registers of a plain network, on br-int and br-tun. flow.LearnMAC reads and writes them.
const (
	MACLow       Register = 1 // the last four bytes of the MAC that is looked up
	MACHigh      Register = 2 // its first two bytes, and above them the frame's outer VLAN id
	Location     Register = 3 // where the switch has learned that MAC
	FromLocation Register = 6 // where the frame has come from
)

// ControlFrame says that a flooded frame passes its port's meter for control frames. No location on br-int has this number.
var ControlFrame = Location.Is(2)

// Registers on a worker's br-tun.
const (
	translated  Register = 0
	peering     Register = 0 // what a packet between peers has to do with load balancers
	central     Register = 1
	LengthCheck Register = 2 // where flow.CheckLength writes
	Arrival     Register = 3 // the mark to commit in the arrival zone
	MemberMTU   Register = 6 // the MTU of the members' network, on the path to flow.TableBalanceClient
	VIPMark     Register = 6 // on a member's worker: the mark to commit if the client is a peer
	MTURank     Register = 7 // how many of the distinct MTUs of a router's tunnel networks are smaller than that of the sender's
)

// Values on a worker's br-tun.
var (
	// Translated says that a reply has the VIP as its source by now, although rules still see the member's address.
	Translated = translated.Is(1)
	// ForGateway says that the gateway routes the packet, and not the worker.
	ForGateway    = central.Is(1)
	NotForGateway = central.Bits(0, 1)
	// NotByThisNode is ForGateway for a packet that flow.TableFloating has returned. MaybeByThisNode matches until then.
	NotByThisNode   = central.Is(3)
	MaybeByThisNode = central.Bits(0, 2)
	// ExceedsMTU says that the packet is too large for the next network.
	ExceedsMTU = LengthCheck.Is(1)
	FitsMTU    = LengthCheck.Is(0)

	// The stages of the length check towards a peer replace the rank.
	Measured = MTURank.Is(1 << 16)
	FitsPeer = MTURank.Is(2 << 16)
)

// Values on a worker's br-tun for the packets between peers.
var (
	EntersPeering = peering.Is(0)
	ToPeersVIP    = peering.Is(2)
	// MemberToPeer says that a member's packet is being looked up. One of the next three follows.
	MemberToPeer     = peering.Is(3)
	DirectToPeer     = peering.Is(4)
	BalancedForPeer  = peering.Is(5)
	RecoveredForPeer = peering.Is(6) // it is the reply to a probe, and Member has its sender
)

// LengthStages are the bits of Measured and FitsPeer, which no rank has.
const LengthStages = 3 << 16

// Registers of a load balancer's choice, on br-tun and on gateways.
const (
	Balancer Register = 1 // its group
	Member   Register = 2 // the AddressBits of the member
	Slot     Register = 3
)

// No group has these numbers.
var (
	NoBalancer = Balancer.Is(0)
	NoMember   = Balancer.Is(1) // no member can take the packet
	SecondPass = Balancer.Is(2) // the packet has met the rule that sends it through its table again
)

// Registers on a gateway.
const (
	hairpin     Register = 0
	Scratch     Register = 2 // holds a value between two actions of one rule
	FloatingIP  Register = 2 // the AddressBits of the floating IP whose fragment passes conntrack
	SNATMark    Register = 2 // the mark to commit in the SNAT zone
	resolved    Register = 3
	RouterFlags Register = 4
	NextHop     Register = 5 // the AddressBits of a static route's next hop in the external network; 0: none
	External    Register = 6 // the key of the external network
	SNATLabel   Register = 7 // the label of a connection in the SNAT zone
	BlockList   Register = 7 // from flow.TableGwLeave on: the list of blocked destinations
	Neighbour   Register = 7 // after that: the IPv4 next hop
)

// Values on a gateway.
var (
	// PastHairpin says that the packet needs no translation to return into its own network.
	PastHairpin   = hairpin.Is(1)
	BeforeHairpin = hairpin.Is(0)
	// Resolved says that the switch has learned the next hop's MAC.
	Resolved   = resolved.Is(1)
	Unresolved = resolved.Is(0)
)

// Registers on the bridges of VMs and on gateways.
const (
	agent         Register = 2 // in flow.TableMetered
	Advertisement Register = 7 // holds a value between two actions of a neighbour advertisement, which then leaves the bridge
)

// AgentLease says that the node's agent holds its lease. It differs from the values of DNS, which has the same register.
var AgentLease = agent.Is(8)

// RouterFlag is a bit of RouterFlags.
type RouterFlag uint32

// The flags.
const (
	TooLarge      RouterFlag = 1 << iota // where flow.CheckLength writes
	LengthChecked                        // the packet fits the next network
	StaticRoute                          // a static route leads into an internal network
	Punt                                 // the packet goes to the controller, by the router's slow meter
	PuntBulk                             // likewise, by its meter for packets that are to be fragmented
	ForceSNAT                            // it passes SNAT although its router has routeExternal
	Unheld                               // it goes to the controller because no port holds its destination
	PuntPeered                           // on br-tun: it goes to the controller because it exceeds a peer's MTU
)

// Set matches the packets with the flag.
func (f RouterFlag) Set() Value { return RouterFlags.Bits(uint32(f), uint32(f)) }

// Unset matches the packets without the flag.
func (f RouterFlag) Unset() Value { return RouterFlags.Bits(0, uint32(f)) }

// Only is the flag without any other.
func (f RouterFlag) Only() Value { return RouterFlags.Is(uint32(f)) }
