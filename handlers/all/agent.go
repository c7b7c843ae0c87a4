package all

import (
	"kvnet/handlers/dhcp"
	"kvnet/handlers/icmp"
	"kvnet/handlers/internal/offload"
)

type (
	// AgentResponder serves one connection of an agent to a bridge.
	AgentResponder = offload.Responder
	// AgentPacket is its input.
	AgentPacket = offload.Packet
	// AgentReaction is its output.
	AgentReaction = offload.Reaction
)

// AgentService is a part of the leader's services that a node's agent runs too.
type AgentService struct {
	Name string
	// ID is what its OpenFlow connections choose.
	ID  uint16
	New func() AgentResponder
}

// The agent's services. The first is for the bridges of VMs, and the others for that of routers.
var (
	AgentDHCP      = AgentService{"dhcp", offload.GuestsID, dhcp.NewAgentResponder}
	AgentRouting   = AgentService{"routing", offload.RoutersID, icmp.NewAgentResponder}
	AgentFragments = AgentService{"fragments", offload.FragmentsID, icmp.NewAgentResponder}
)

// AgentLease makes a bridge send the packets of these services to the agent.
var AgentLease = offload.Lease
