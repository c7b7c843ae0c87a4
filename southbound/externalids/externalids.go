// Package externalids names the keys of external_ids through which the server, the agent and the CNI
// plugin talk to each other in a host's OVSDB.
package externalids

// Cluster marks a row that a server has created or adopted. Its value is the cluster's id.
const Cluster = "kvnet"

// Adopted marks a row that was there before the server marked it. Its value says what the row held.
const Adopted = "kvnet-adopted"

// NodeType is a key of br-int. The server sets it to the type of the node.
const NodeType = "kvnet-node-type"

// Keys of an Interface row that say what is behind it.
const (
	InterfaceID = "iface-id"
	AttachedMAC = "attached-mac"
)

// Keys of an Interface row that the CNI plugin has created.
const (
	// Configuration holds the name of the CNI configuration, and marks the row as the plugin's. The Port
	// row has it too.
	Configuration = "kvnet-cni"
	ContainerID   = "kvnet-container-id"
	// IfName is the name of the interface in the container.
	IfName = "kvnet-ifname"
	// PodUID is absent if the container is not a pod's.
	PodUID = "kvnet-pod-uid"
	// MACRequest says that the plugin waits for a MACResponse. Its value is "true".
	MACRequest = "kvnet-mac-request"
	// MACResponse is the MAC that the leader has for the interface, or NoMAC.
	MACResponse = "kvnet-mac"
	// MACRefusal says why the ADD must fail. It comes instead of a MACResponse, so a plugin that does not know it times out.
	MACRefusal = "kvnet-mac-refusal"
	// ClusterIngress names the interface by which the pod forwards to the VM. That one has ClusterIngressOf, which names this one.
	ClusterIngress   = "kvnet-cluster-ingress"
	ClusterIngressOf = "kvnet-cluster-ingress-of"
)

// NoMAC is the MACResponse for an interface that may have any MAC.
const NoMAC = "none"

// Keys of the table Open_vSwitch that the leader writes.
const (
	// Term is the generation of the leader that may write.
	Term = "kvnet-term"
	// MACTerm is the Term of the last leader that responds to a MACRequest. One of an earlier release changes only Term.
	MACTerm = "kvnet-mac-term"
)

// Keys of the table Open_vSwitch that hold the agent's report. docs/develop/hosts.md describes their values.
const (
	Agent               = "kvnet-agent"
	AgentProblems       = Agent + "-problems"
	AgentCertExpiry     = Agent + "-cert-expiry"
	AgentKernelDatapath = Agent + "-kernel-datapath"
	AgentUDPPorts       = Agent + "-udp-ports"
	AgentMTU            = Agent + "-mtu"
	AgentDataInterface  = Agent + "-data-interface"
	AgentTunnelSource   = Agent + "-tunnel-source"
	AgentConntrack      = Agent + "-conntrack"
	AgentUplinks        = Agent + "-uplinks"
	AgentAddressed      = Agent + "-addressed"
	AgentMACs           = Agent + "-macs"
	AgentEgressFault    = Agent + "-egress-fault"
	AgentEgressCleaned  = Agent + "-egress-cleaned"
	AgentAllowTunnels   = Agent + "-allow-tunnels"
	AgentSwitchVersion  = Agent + "-switch-version"
	AgentNode           = Agent + "-node"
	AgentPurges         = Agent + "-purges"
	AgentCapturePort    = Agent + "-capture-port"
	AgentAllowCapture   = Agent + "-allow-capture"
	AgentLocks          = Agent + "-locks"
	// Only servers of v0.11.0 read these two. Without them, they would call the agent too old.
	AgentCopies = Agent + "-copies"
	AgentLogs   = Agent + "-logs"
)

// PresenceLock is the OVSDB lock that a running agent holds, if its report has AgentLocks.
const PresenceLock = "kvnet_agent"

// FullZone is the format with which a line of AgentProblems about a conntrack zone begins. Servers read the number from it, also
// from agents of earlier releases, so it must not change.
const FullZone = "conntrack zone %d"

// ExhaustedRouter is the same for a line about a router of the node egress, with its address.
const ExhaustedRouter = "egress address %s"

// FlappingUplink is the whole line about an uplink that the agent has to set up again and again.
const FlappingUplink = "something on the host keeps setting uplink %s down"
