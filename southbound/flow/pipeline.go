package flow

// Tables of the gateway's and worker's integration bridge (br-int) and of br-tun,
// by the names that ONOS gives them.
const (
	TableStatInbound  uint8 = 0  // STAT_INBOUND_TABLE
	TableDHCP         uint8 = 5  // DHCP_TABLE
	TableGwHairpin    uint8 = 10 // kvnet's own: replies to clients in a balancer's own network
	TableGwMembers    uint8 = 30 // kvnet's own
	TableGwEntry      uint8 = 31 // GW_ENTRY_TABLE (the SNAT seed: PRE_FLAT_TABLE)
	TableGwDrop       uint8 = 32 // GW_DROP_TABLE (the SNAT seed: FLAT_TABLE)
	TableGwResumed    uint8 = 33 // kvnet's own
	TableGwTracked    uint8 = 34 // kvnet's own: what conntrack has said of a packet
	TableARP          uint8 = 35 // ARP_TABLE
	TableGwSNATPort   uint8 = 36 // kvnet's own: what begins or ends a connection, after SNAT
	TableGwOtherPort  uint8 = 37 // kvnet's own: says whether SNAT has kept the source port
	TableACLEgress    uint8 = 40 // ACL_EGRESS_TABLE
	TableACLRecirc    uint8 = 43 // ACL_RECIRC_TABLE
	TableACLIngress   uint8 = 44 // ACL_INGRESS_TABLE
	TableACLConntrack uint8 = 45 // ACL_CT_TABLE
	TableGwAffinity   uint8 = 50 // kvnet's own: switches learn there which client has which member
	TableGwSlots      uint8 = 51 // kvnet's own: which member has a slot of a balancer
	TableGwMember     uint8 = 52 // kvnet's own: translates new connections to the member that is chosen
	TableForwarding   uint8 = 80 // FORWARDING_TABLE
	// TableGwMetered has the rules with a meter, and only those of bandwidth limits follow it. Open
	// vSwitch forgets its meters when it is restarted, and what puts its rules back ends at the first
	// one that is refused.
	TableGwMetered uint8 = 250 // kvnet's own

	TableTunnelDefault uint8 = 0 // TUNNEL_DEFAULT_TABLE of br-tun
)

// Tables of the tenant bridges. Those of access lists have the numbers that they have on
// br-int.
const (
	TableTenantARP        uint8 = 30 // TENANT_ARP_TABLE
	TableTenantICMP       uint8 = 35 // TENANT_ICMP_TABLE
	TableTenantForwarding uint8 = 80 // TENANT_FORWARDING_TABLE
)

// Priorities of rules, by the names that ONOS gives them.
const (
	PriorityMovingDrop         uint16 = 44000 // kvnet's own: row M-1 of docs/develop/onos-differences.md
	PriorityICMP               uint16 = 43000 // PRIORITY_ICMP_RULE
	PriorityDHCP               uint16 = 42000 // PRIORITY_DHCP_RULE
	PriorityLBToSNAT           uint16 = 41701 // kvnet's own: row L-11 of docs/develop/onos-differences.md
	PriorityLBAnswer           uint16 = 41700 // likewise
	PriorityLBReset            uint16 = 41601 // likewise
	PriorityLBInside           uint16 = 41600 // likewise
	PriorityLBCheck            uint16 = 41550 // kvnet's own: row L-h of docs/develop/onos-differences.md
	PriorityLBError            uint16 = 41501 // kvnet's own: row L-11 of docs/develop/onos-differences.md
	PriorityLB                 uint16 = 41500 // PRIORITY_LB_RULE
	PriorityLBResumed          uint16 = 41400 // kvnet's own: row L-20 of docs/develop/onos-differences.md
	PriorityARPGateway         uint16 = 41000 // PRIORITY_ARP_GATEWAY_RULE
	PriorityInternalRouting    uint16 = 41000 // PRIORITY_INTERNAL_ROUTING_RULE
	PriorityInternalDrop       uint16 = 40900 // kvnet's own: row S-5 of docs/develop/onos-differences.md
	PriorityStaticRoute        uint16 = 40850 // kvnet's own
	PriorityFloatingUpstream   uint16 = 40800 // PRIORITY_FLOATING_IP_UPSTREAM_RULE
	PriorityFloatingDownstream uint16 = 40700 // PRIORITY_FLOATING_IP_DOWNSTREAM_RULE
	PriorityRelated            uint16 = 40660 // kvnet's own: data connections of FTP and TFTP
	PriorityLBHairpinPort      uint16 = 40651 // kvnet's own: row L-h of docs/develop/onos-differences.md
	PriorityLBHairpin          uint16 = 40650 // kvnet's own: row L-2 of docs/develop/onos-differences.md
	PriorityLBDirect           uint16 = 40640 // kvnet's own: row L-11 of docs/develop/onos-differences.md
	PriorityReset              uint16 = 40600 // kvnet's own: row S-20 of docs/develop/onos-differences.md
	PriorityBeginningEnd       uint16 = 40590 // kvnet's own: row S-22 of docs/develop/onos-differences.md
	PriorityMTU                uint16 = 40510 // kvnet's own, plus the length of the prefix
	PriorityStatefulSNAT       uint16 = 40500 // PRIORITY_STATEFUL_SNAT_RULE
	PriorityRouted             uint16 = 40499 // kvnet's own: row R-8 of docs/develop/onos-differences.md
	PriorityUnknownConnection  uint16 = 40450 // kvnet's own: row S-21 of docs/develop/onos-differences.md
	PriorityARPDefault         uint16 = 40000 // PRIORITY_ARP_DEFAULT_RULE
	PriorityLBTunnel           uint16 = 33000 // PRIORITY_LB_GATEWAY_TUN_BRIDGE_RULE
	PriorityTunnel             uint16 = 31000 // PRIORITY_TUNNEL_RULE
	PriorityForwarding         uint16 = 30000 // PRIORITY_FORWARDING_RULE
	PriorityRoutedTunnel       uint16 = 29999 // kvnet's own: row R-8 of docs/develop/onos-differences.md
	PriorityIPIngress          uint16 = 19000 // PRIORITY_IP_INGRESS_RULE
	PriorityIPEgress           uint16 = 18000 // PRIORITY_IP_EGRESS_RULE
	PriorityLow                uint16 = 10000 // LOW
	PriorityUnknown            uint16 = 1     // kvnet's own
)

// Priorities of the UDP that leaves by SNAT, in TableGwEntry. They are above the rules that take its fragments.
const (
	PrioritySNATUDP = PriorityStatefulSNAT + 2 + iota
	PrioritySNATStoredUDP
	PrioritySNATHelperUDP
)

// Cookies and the ids of groups and meters of kvnet's own. The low 56 bits of a cookie are a hash of
// the rule as sent (southbound/reconcile).
const (
	CookieMark uint64 = 0x6b << 56
	CookieMask uint64 = 0xff << 56

	GroupIDMin uint32 = 0x6b000000
	GroupIDMax uint32 = 0x6bffffff
	MeterIDMin uint32 = 0x6b000000
)

// MeterRate is how many packets a second each meter lets pass. It protects the controller from
// what anybody outside can send. A gateway that takes over a router with some thousand
// connections needs some seconds to have asked about all of them.
const MeterRate uint32 = 1000

// Names of ports that the pipeline relies on.
const (
	PortIntToTun = "int-to-tun" // br-int of a gateway, towards br-tun
	PortTunToInt = "tun-to-int" // br-tun of a gateway, towards br-int
)
