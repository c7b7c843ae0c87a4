package model

// Host is what the leader knows of the Open vSwitch of a node whose bridges kvnet makes.
// It exists in memory only.
type Host struct {
	Meta
	Hostname string
	// InitRequest is that of the node when its database was asked last.
	InitRequest uint64
	// Managed reports whether the database answers and this leader may write to it. If
	// not, Reason says why.
	Managed bool
	Reason  string `rules:"-"`
	// Reachable says that the database responds, even if the host is not Managed.
	Reachable bool `rules:"-"`
	// Misconfiguration has the parts of Reason if the fault is in the servers' settings. Otherwise it is zero.
	Misconfiguration Misconfiguration `rules:"-"`
	// Unsupported says that kvnet cannot serve the host: it is another controller's, or has no datapath.
	Unsupported bool `rules:"-"`
	// LockedOut says that the host belongs to another cluster, or to a newer leader of this one.
	LockedOut bool `rules:"-"`
	// Datapath is the datapath type of its bridges.
	Datapath string      `rules:"-"`
	Agent    AgentReport `rules:"-"`
	// EgressFault is what the agent's probe has found.
	EgressFault EgressFault
	// TunnelPorts are the UDP ports of the tunnels that the switch has. It is nil until the database has been read.
	TunnelPorts *TunnelPorts `rules:"-"`
	// SharedUplink says that the host itself is on the network of an uplink.
	SharedUplink bool `rules:"-"`
	// MACs become NodeStatus.HostMACs.
	MACs []MAC `rules:"-"`
	// Settled reports whether the host is configured as wanted, apart from what Faults and
	// OtherFaults list.
	Settled bool
	// Faults are sentences about br-int, br-tun and the bridges to physical networks:
	// what can't be as it is wanted. OtherFaults are about all else.
	Faults, OtherFaults []string
}

// Misconfiguration says why the servers' settings leave a host without controllers, and how to correct them.
type Misconfiguration struct{ Cause, Remedy string }

func (m Misconfiguration) Error() string { return m.Cause + ": " + m.Remedy }

// Kind implements Object.
func (*Host) Kind() Kind { return KindHost }

// Key implements Object.
func (h *Host) Key() string { return h.Hostname }

// Interface is an interface of a bridge, as the database of a node's Open vSwitch
// describes it. It exists in memory only.
type Interface struct {
	Meta
	Hostname string
	Name     string
	Bridge   string // its name
	// DPID is the bridge's datapath id; 0 as long as it has none.
	DPID DPID
	// Up reports whether the link is up.
	Up bool
	// AttachedMAC is the address of the VM behind it, and ID names the VM's interface, if
	// whoever plugged the VM in says so: attached-mac and iface-id of external_ids. ovs-cni
	// gives no MAC, and its ID is the UID of the VM's pod, a slash, and the interface's name
	// there.
	AttachedMAC MAC
	ID          string
	// Tag is the VLAN id of an access port; 0: the port is a trunk.
	Tag uint16
	// Plugin says that kvnet's CNI plugin has created the interface. It needs no tag, and passes nothing
	// unless it is bound. That of a pod has the ID that ovs-cni would give it and no AttachedMAC, because
	// the pod's author chooses its MAC.
	Plugin bool
	// Pod is NAMESPACE/POD/INTERFACE if the plugin has created it for a pod. It is for messages, and binds nothing.
	Pod string
	// ClusterIngress names the switch port by which the pod forwards to the VM behind this interface; empty: it has none.
	ClusterIngress string
	// IPRequest is zero unless the plugin configures the interface for a pod.
	IPRequest IPRequest
}

// HasTagOf reports whether the interface's VLAN tag fits a network. On br-int any other tag puts it into
// another network.
func (i *Interface) HasTagOf(n *Network) bool {
	return i.Plugin || i.Bridge != BridgeIntegration || i.Tag == n.VLAN()
}

// Kind implements Object.
func (*Interface) Kind() Kind { return KindInterface }

// Key implements Object.
func (i *Interface) Key() string { return i.Hostname + "/" + i.Name }
