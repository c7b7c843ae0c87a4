package agentapi

import "net/netip"

const (
	// MovesPath is followed by the ID of a Move. The source PUTs snapshots of conntrack entries there, which servers do not
	// parse. The target's GET waits up to MaxWait for a newer one than it has, and then gets 304. Other nodes get 403.
	MovesPath = "/v1/moves/"
	// SnapshotNumber is the query parameter with the number of the snapshot that a PUT carries, or that the sender of a GET has.
	SnapshotNumber = "number"
	// SnapshotNumberHeader has the number of the snapshot in a response.
	SnapshotNumberHeader = "Kvnet-Snapshot"
	// CopyResultSuffix follows the path of a move. The target PUTs a CopyResult there.
	CopyResultSuffix = "/result"

	// MaxSnapshot is in bytes. It holds about 360,000 IPv4 entries, or half as many of IPv6.
	MaxSnapshot = 8 << 20
	// smallSnapshot is enough for most VMs.
	smallSnapshot = 256 << 10
)

// SnapshotRoom returns the size of the largest snapshot that fits into a memory budget. The last quarter is for small ones,
// so that a few busy VMs do not cost all others their connections.
func SnapshotRoom(budget, used int) int {
	large := min(budget*3/4-used, MaxSnapshot)
	small := min(budget-used, smallSnapshot)
	return max(large, small, 0)
}

// Moves is the section of the stream with all moves in which the node has a part.
type Moves struct {
	List []Move `json:"list,omitempty"`
}

// MovePhase says where the VM of a Move runs.
type MovePhase string

// A move is MoveCopying while its port has the target, MoveArrived once the port is bound there, and otherwise MoveAborted.
const (
	MoveCopying MovePhase = "copying"
	MoveArrived MovePhase = "arrived"
	MoveAborted MovePhase = "aborted"
)

// Move is a node's part in the live migration of one port. After the handover, the former source is the target of another
// move until its interface is removed.
type Move struct {
	// ID is the same on all servers, and for each migration of the port between the same nodes.
	ID    string    `json:"id"`
	Phase MovePhase `json:"phase"`
	// IsSource says that the node sends. Otherwise it is the target.
	IsSource bool `json:"isSource,omitempty"`
	// OnSource and OnTarget say which nodes still have an interface of the port.
	OnSource bool `json:"onSource,omitempty"`
	OnTarget bool `json:"onTarget,omitempty"`
	// Zone is the conntrack zone of the port's network.
	Zone uint16 `json:"zone"`
	// Addresses are the port's own, link-local and allowed ones.
	Addresses []netip.Prefix `json:"addresses,omitempty"`
	// Settled are the addresses of the zone's ports that run on this node and have not just arrived. No snapshot changes their entries,
	// apart from the one that a member has for their connection to a VIP.
	Settled []netip.Prefix `json:"settled,omitempty"`
	// Attached are the Addresses of all the zone's ports on this node. No cleanup deletes their entries.
	Attached []netip.Prefix `json:"attached,omitempty"`
	// Balancing is nil unless workers track connections for a load balancer of the port's network.
	Balancing *Balancing `json:"balancing,omitempty"`
	// Choices is nil unless workers track connections for a load balancer of the port's router.
	Choices *Choices `json:"choices,omitempty"`
}

// Choices says where a worker records the members that it has chosen for a port as a client of load balancers.
type Choices struct {
	Zone uint16 `json:"zone"`
	// Clients are the addresses that only the port has.
	Clients []netip.Prefix `json:"clients"`
}

// Balancing says where a worker tracks the connections to a port as a load balancer's member.
type Balancing struct {
	// NATZone translates from the VIPs, and ArrivalZone records by which path a connection arrives.
	NATZone     uint16       `json:"natZone"`
	ArrivalZone uint16       `json:"arrivalZone"`
	VIPs        []netip.Addr `json:"vips"`
	// Members are the addresses that only the port has.
	Members []netip.Prefix `json:"members"`
}

// CopyResult counts the entries of a move's last snapshot that the target lacks.
type CopyResult struct {
	// Snapshot is its number.
	Snapshot uint64 `json:"snapshot"`
	// Omitted entries did not fit into the snapshot.
	Omitted uint32 `json:"omitted,omitempty"`
	// NoRoom entries exceed the zone's share or the table.
	NoRoom uint32 `json:"noRoom,omitempty"`
	// Failed entries could not be written.
	Failed uint32 `json:"failed,omitempty"`
}
