package flow

// Tables of the bridges that VMs attach to: br-int of a worker, and tenant bridges. A worker's br-tun
// uses those with the same purpose. docs/pipeline.md describes them.
const (
	TableClassify     uint8 = 0  // by the port that a frame entered
	TableClassifyMAC  uint8 = 2  // by source MAC, for unbound interfaces
	TableTunnelSource uint8 = 3  // br-tun: by the sending node
	TablePortSecurity uint8 = 10 // the source port's MAC and addresses
	TableClaims       uint8 = 11 // ARP from other addresses than the port's own
	TableServices     uint8 = 15 // DHCP, ARP and pings of the gateway address, live migration
	TableEgress       uint8 = 20 // the source port's security groups
	TableForward      uint8 = 60 // by destination MAC
	TableNotLocal     uint8 = 61 // multicast, and unicast for no local port
	TableFloodTrack   uint8 = 62 // one conntrack lookup for all receivers of a flood
	TableFlood        uint8 = 63 // the flood lists
	TableIngress      uint8 = 70 // the destination port's security groups
	TableGroupRules   uint8 = 71 // the rules of security groups, for both directions
	TableGroupAllowed uint8 = 72 // what follows when a rule allows a packet
	TableGroupCommit  uint8 = 73 // records a connection that the source port opens
	TableOutput       uint8 = 81 // to the destination port
	TableLearned      uint8 = 82 // the switch learns here where unbound ports are
	TableUnbound      uint8 = 83 // to all unbound interfaces of a segment
	TableUplink       uint8 = 84 // to the segment's uplink, or to br-tun
	TableInterface    uint8 = 85 // to one unbound interface
	TableUntag        uint8 = 86 // removes the VLAN tag of a frame from an uplink
	TableMigrated     uint8 = 87 // the switch learns here that a VM runs at its migration target
	// TableMetered has the rules that send to the controller. It is last for the reason given at
	// TableGwMetered.
	TableMetered = TableGwMetered
)

// Priorities in these tables. Each table has a default rule with priority 0.
const (
	PriorityFallback  uint16 = 10  // replaces the default rule
	PriorityGeneral   uint16 = 100 // for a class of frames
	PrioritySpecific  uint16 = 200 // for one port, network or address
	PriorityException uint16 = 300 // wins over a specific rule
)

// ZoneEmpty is a conntrack zone in which nothing is committed, so every packet begins a connection
// there. No router or network gets it.
const ZoneEmpty uint16 = 32768
