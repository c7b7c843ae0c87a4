// Package offload lets a node's agent respond to packets in place of the leader.
//
//	a rule punts ─▸ 21 does the agent hold its lease? ─▸ 250 to the agent with a record, or else to the leader
//
// The record has all that a response needs. It is part of the rule, so it is as current as the switch's other rules.
//
// Agents and servers of different releases work together. So the records, the lease, the ids, and the tables and
// registers that a Responder names are a released format.
package offload

import (
	"net/netip"
	"time"

	"kvnet/handlers"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// The ids that the agent's OpenFlow connections choose. The switch has a queue for each, so fragments delay nothing else.
const (
	GuestsID    = 9
	RoutersID   = 10
	FragmentsID = 11
)

// Lease is what the agent holds on each bridge that it serves.
var Lease = flow.Lease{Table: flow.TableAgentLease, Priority: 1, Set: reg.AgentLease.Load(), Timeout: 2}

// LookUp precedes flow.TableMetered for the packets that the agent may get.
var LookUp flow.Action = flow.Resubmit{Table: flow.TableAgentLease}

// WhileLeased starts a rule that takes the packets of the leader's rule while the agent holds its lease.
func WhileLeased(leaders rule.Draft) rule.Draft { return leaders.Above().If(reg.AgentLease) }

// Responder serves one connection of the agent. It is not safe for concurrent use.
type Responder interface {
	// React may keep and modify the packet's frame.
	React(p Packet, now time.Time) Reaction
	// Tick is called about twice a second.
	Tick(now time.Time) Reaction
}

// Packet is what a rule has sent to the agent.
type Packet struct {
	desired.Packet
	Record    []byte
	Subject   handlers.Subject
	Registers [8]uint32
}

// Reaction is what a Responder sends to the switch.
type Reaction struct {
	Result  Result
	Outputs []Output
	Rules   []flow.TemporaryRule
}

// Result says what has become of a packet. It is the label of a metric.
type Result string

// The results.
const (
	Handled  Result = "handled"
	Ignored  Result = "ignored"
	Limited  Result = "limited"
	ToLeader Result = "to_leader"
)

// Output is a frame, and what the switch does with it.
type Output struct {
	InPort  uint32 // 0: the controller
	Actions []flow.Action
	Frame   []byte
}

// ForwardToLeader returns the packet to the leader's rule, as if the agent held no lease. inPort is Output.InPort.
func (p Packet) ForwardToLeader(inPort uint32) Reaction {
	actions := []flow.Action{
		p.Subject.Load(),
		reg.RouterFlags.Is(p.Registers[reg.RouterFlags]).Load(),
		flow.SetIP{Field: flow.FieldAddress, IP: netip.AddrFrom16(p.Register)},
		flow.Resubmit{Table: flow.TableMetered},
	}
	return Reaction{Result: ToLeader, Outputs: []Output{{inPort, actions, p.Frame}}}
}
