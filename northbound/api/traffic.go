package api

import (
	"time"

	"kvnet/model"
)

// TrafficKinds are the kinds of objects that have traffic counters.
var TrafficKinds = []model.Kind{model.KindPort, model.KindRouter, model.KindFloatingIP, model.KindLoadBalancer}

// TrafficCounter counts Ethernet frames.
type TrafficCounter struct {
	Packets uint64 `json:"packets" validate:"required" example:"1200"`
	Bytes   uint64 `json:"bytes" validate:"required" example:"1480000"`
} // @name TrafficCounter

// Drops counts the packets that were dropped for one reason.
type Drops struct {
	// Ingress is towards the port or router, and egress from it.
	Reason string `json:"reason" validate:"required" enums:"portSecurity,securityGroupEgress,securityGroupIngress,noRoute,bandwidthEgress,bandwidthIngress,blockedPrefix,otherProtocol,dnsLimit,firewallEgress,firewallIngress,floodLimit,sourceRanges" example:"securityGroupIngress"`
	// Description is the reason in words.
	Description string `json:"description" validate:"required" example:"security group, ingress"`
	Packets     uint64 `json:"packets" validate:"required" example:"3"`
} // @name Drops

// MemberTraffic is what a load balancer has forwarded to one member, and the member's replies. It includes the
// member's other traffic through the gateway.
type MemberTraffic struct {
	Address  string         `json:"address" validate:"required" example:"10.0.0.5"`
	Sent     TrafficCounter `json:"sent" validate:"required"`
	Received TrafficCounter `json:"received" validate:"required"`
} // @name MemberTraffic

// LoggedConnection stands for the connections of a port that differ only in time, source port and peer.
type LoggedConnection struct {
	// Time is that of the latest.
	Time time.Time `json:"time" validate:"required" example:"2026-01-01T00:00:00Z"`
	// Verdict is audit if only an audit group has allowed it.
	Verdict string `json:"verdict" validate:"required" enums:"deny,audit" example:"deny"`
	// Direction is egress if the VM has opened it.
	Direction string `json:"direction" validate:"required" enums:"ingress,egress" example:"ingress"`
	// Protocol is tcp, udp, sctp, icmp, icmpv6, or a number.
	Protocol string `json:"protocol" validate:"required" example:"tcp"`
	// Peer is the address of the other end of the latest.
	Peer string `json:"peer" validate:"required" example:"10.0.0.6"`
	// PeerName is its local DNS name, if the VM can resolve that.
	PeerName string `json:"peerName,omitempty" example:"web.internal"`
	// Peers are up to four prefixes that cover all peers, if there are several.
	Peers *[]string `json:"peers,omitempty" example:"10.0.0.6/32,10.0.1.0/28"`
	// Port is the destination port. Audited TCP, UDP or SCTP without one stands for the ports that the list has no room for.
	Port uint16 `json:"port,omitempty" example:"25"`
	// Group is the id of the audit group.
	Group string `json:"group,omitempty" example:"wide"`
	// Policy is the firewall policy that has denied it. A denial without one means that no group allows it.
	Policy string `json:"policy,omitempty" example:"no-smtp"`
	// Selector says which peers the deciding rule chooses by label.
	Selector string `json:"selector,omitempty" example:"namespaces with env=prod"`
} // @name LoggedConnection

// Traffic has the counters of one object, for IPv4 and IPv6 together. They are kept by the switches, and start
// again when the object moves to another node.
type Traffic struct {
	Kind string `json:"kind" validate:"required" enums:"port,router,floating-ip,loadbalancer" example:"port"`
	Key  string `json:"key" validate:"required" example:"52:54:00:00:00:05"`
	// Name is the VM of a port, or the address of a floating IP.
	Name string `json:"name,omitempty" example:"team-a/vm1"`
	// Time is when the switches were read.
	Time time.Time `json:"time" validate:"required" example:"2026-01-01T00:00:00Z"`
	// Sent is what a port's VM has sent, what has left for the external network through a router or floating IP,
	// or the replies of a load balancer's members.
	Sent TrafficCounter `json:"sent" validate:"required"`
	// Received is the opposite direction.
	Received TrafficCounter `json:"received" validate:"required"`
	// Routed is what a router has forwarded between its internal networks, and from them to its peers.
	Routed *TrafficCounter `json:"routed,omitempty"`
	// Drops has every reason that applies to the kind, always in the same order.
	Drops []Drops `json:"drops,omitempty"`
	// Members are those of a load balancer.
	Members []MemberTraffic `json:"members,omitempty"`
	// Connections are the last 10 denied and 100 audited ones of a logged port, newest first. Lists omit them.
	Connections []LoggedConnection `json:"connections,omitempty"`
	// Unread names the switches that did not respond. Their share is missing from the counters.
	Unread []string `json:"unread,omitempty" example:"worker-1/br-int"`
} // @name Traffic

// TrafficList has the counters of several objects of one kind, sorted by key.
type TrafficList struct {
	Items []Traffic `json:"items" validate:"required"`
} // @name TrafficList
