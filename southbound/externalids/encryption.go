package externalids

// Keys of the agent's report about encrypted tunnels.
const (
	AgentWireGuardKey     = Agent + "-wireguard-key"
	AgentEncryption       = Agent + "-encryption"
	AgentEncryptionPorts  = Agent + "-encryption-ports"
	AgentUnreachablePeers = Agent + "-unreachable-peers"
)

// EncryptionGoal is the goal of the agent's task, by which servers recognise its line of AgentProblems. It must not change.
const EncryptionGoal = "encrypt tunnels"
