// Package connlog has what servers and agents share of the connection log. Its types travel between them, and agents store
// Sources, so fields may be added, and none may change.
package connlog

import (
	"net/netip"
	"time"
)

// ControllerID is the id of the OpenFlow connections on which an agent gets the packets to log.
const ControllerID = 8

// NodeRate is how many packets a second a switch copies for all ports of its node.
const NodeRate = 2000

// RecoveryProbe is the urgent pointer of the keepalives with which a new gateway finds the VM that has a connection.
// Guests ignore it, because the URG flag is not set.
const RecoveryProbe = 0x6b76

// Verdict is what happened to a connection.
type Verdict string

// The verdicts. Audit means that only an audit group allowed the connection.
const (
	Allow Verdict = "allow"
	Deny  Verdict = "deny"
	Audit Verdict = "audit"
)

// Direction says who opened a connection.
type Direction string

// The directions, as the VM sees them.
const (
	Ingress Direction = "ingress"
	Egress  Direction = "egress"
)

// Sources tell an agent what the packets of its bridges stand for. They are immutable.
type Sources struct {
	// Bridges are those with a logged port.
	Bridges []string `json:"bridges,omitempty"`
	// Ports are the logged ones, by MAC.
	Ports map[string]Port `json:"ports,omitempty"`
	// Lists are the access lists of these ports, by number.
	Lists map[uint32]Decision `json:"lists,omitempty"`
	// Routers are those on this gateway that translate for ports which log allowed connections, by their SNAT zone.
	Routers map[uint16]Router `json:"routers,omitempty"`
}

// IsEmpty reports whether the node logs nothing. s may be nil.
func (s *Sources) IsEmpty() bool { return s == nil || len(s.Ports)+len(s.Routers) == 0 }

// Has reports whether a port is logged. s may be nil.
func (s *Sources) Has(id PortID) bool {
	if s == nil {
		return false
	}
	p, ok := s.Ports[id.MAC]
	return ok && p.Created == id.Created
}

// Port is a logged port.
type Port struct {
	Created int64 `json:"created"`
	// Zone is the conntrack zone of its network. Each packet carries it, so an agent that lags behind cannot
	// take a new port for an earlier one of another tenant.
	Zone      uint16 `json:"zone"`
	Meter     uint32 `json:"meter"`
	Namespace string `json:"namespace,omitempty"`
	VM        string `json:"vm,omitempty"`
	NetworkID string `json:"networkId"`
	// Rate is how many packets a second Meter passes.
	Rate uint32 `json:"rate,omitempty"`
	// Audit is set if the port has an audit group.
	Audit *PortAudit `json:"audit,omitempty"`
	// FloatingIPs are set if the port logs allowed connections. The pointer keeps Port comparable.
	FloatingIPs *[]FloatingIP `json:"floatingIps,omitempty"`
}

// PortAudit is what the agent needs to report a port's established connections and floods.
type PortAudit struct {
	// ID changes with the port's audit groups.
	ID uint16 `json:"id"`
	// Meter limits the copies of established connections.
	Meter   uint32   `json:"meter"`
	Bridges []string `json:"bridges,omitempty"`
	// Unbound says that the port gets floods together with the other unbound ports of its network.
	Unbound bool `json:"unbound,omitempty"`
}

// Decision is a verdict with the security group or firewall policy that gave it. It has neither if no rule matched.
type Decision struct {
	Verdict Verdict `json:"verdict,omitempty"`
	Group   string  `json:"group,omitempty"`
	Policy  string  `json:"policy,omitempty"`
	// Selector is in words, if the rule chooses its peers by labels.
	Selector string `json:"selector,omitempty"`
}

// Connection stands for all connections of a port that differ only in time, source port and the peer's address within its family.
type Connection struct {
	// Time, Peer and PeerName are those of the latest.
	Time      time.Time `json:"time"`
	Verdict   Verdict   `json:"verdict"`
	Direction Direction `json:"direction"`
	// Protocol is tcp, udp, sctp, icmp, icmpv6, or a number.
	Protocol string     `json:"protocol"`
	Peer     netip.Addr `json:"peer"`
	// PeerName is set only if the VM can resolve it.
	PeerName string `json:"peerName,omitempty"`
	// Peers cover all peers, if there are several.
	Peers Peers `json:"peers,omitzero"`
	// Port is the destination port. In a protocol with ports, 0 stands for those that a full list has no room for.
	Port   uint16 `json:"port,omitempty"`
	Group  string `json:"group,omitempty"`
	Policy string `json:"policy,omitempty"`
	// Selector is that of the latest's Decision.
	Selector string `json:"selector,omitempty"`
}
