package api

import (
	"slices"

	"kvnet/internal/dedup"
	"kvnet/model"
)

// Nodes is the body of POST and PUT of nodes.
type Nodes struct {
	Nodes *[]Node `json:"nodes" validate:"required,dive"`
} // @name KubevirtNodes

// Node is ONOS's form of a node. The state is written and never read.
type Node struct {
	// The unique name of the node.
	Hostname *string `json:"hostname" validate:"required,key" example:"worker-1" minLength:"1" maxLength:"4096"`
	// A WORKER runs VMs, and a GATEWAY runs routers. For both, use WORKER with enableGateway.
	Type *string `json:"type" validate:"required,oneof=MASTER WORKER GATEWAY OTHER" example:"WORKER"`
	// The current state. Read-only.
	State *string `json:"state" read:"-" readonly:"true" enums:"PRE_ON_BOARD,ON_BOARDED,INIT,DEVICE_CREATED,COMPLETE,INCOMPLETE" example:"COMPLETE"`
	// Why the node is not COMPLETE, or a problem of a COMPLETE node. Read-only.
	Reason *string `json:"reason,omitempty" read:"-" readonly:"true" example:"ovsdb at 192.0.2.201:6650 refused the connection"`
	// Whether the gateway is drained. Read-only: use drain and undrain to change it.
	Drained *bool `json:"drained,omitempty" read:"-" readonly:"true" example:"true"`
	// The external networks with distributedFloatingIps in which the node answers for the floating IPs of its own VMs. Read-only.
	FloatingNetworks []string `json:"floatingNetworks,omitempty" read:"-" readonly:"true" example:"outside"`
	// The address at which the servers reach the node's OVSDB.
	ManagementIP *string `json:"managementIp" validate:"required,address" example:"192.0.2.201" format:"ip"`
	// The datapath id of br-int. By default it is derived from the hostname.
	IntegrationBridge *string `json:"integrationBridge,omitempty" validate:"omitempty,device" example:"of:0000000000000001" format:"device"`
	// The datapath id of br-tun. By default it is derived from the hostname.
	TunnelBridge *string `json:"tunnelBridge,omitempty" validate:"omitempty,device" example:"of:0000000000000002" format:"device"`
	// The node's tunnel endpoint address.
	DataIP *string `json:"dataIp,omitempty" validate:"omitempty,host" example:"198.51.100.201" format:"ip"`
	// The node's physical networks and their uplinks.
	PhysIntfs []PhysicalInterface `json:"phyIntfs,omitempty" validate:"dive"`
	// The physical network in phyIntfs that connects a gateway to external networks.
	GatewayBridgeName *string `json:"gatewayBridgeName,omitempty" example:"external"`
	// Makes a WORKER a gateway too. A PUT that leaves it out keeps the stored value, unless it changes the type or
	// removes gatewayBridgeName. Responses have it only if it is true.
	EnableGateway *bool `json:"enableGateway,omitempty" example:"false"`
} // @name KubevirtNode

// PhysicalInterface is an interface of a node in a provider network.
type PhysicalInterface struct {
	// The name of the physical network.
	Network *string `json:"network" validate:"required" example:"physnet1"`
	// The uplink: a NIC or a bridge of the host.
	Intf *string `json:"intf" validate:"required" example:"eth1"`
	// The datapath id of the physical network's bridge. By default it is derived from network, intf and the hostname.
	PhysBridge *string `json:"physBridgeId,omitempty" validate:"omitempty,device" example:"of:0000000000000003" format:"device"`
} // @name KubevirtPhyInterface

func (n *Nodes) Hostnames() (out []string) {
	for i := range *n.Nodes {
		out = append(out, *(*n.Nodes)[i].Hostname)
	}
	return out
}

// Entity implements Body.
func (*Nodes) Entity() string { return "KubevirtNode" }

// Check implements Body.
func (n *Nodes) Check(f *model.Faults) {
	for i := range *n.Nodes {
		var own model.Faults
		(*n.Nodes)[i].Model().Validate(&own)
		for _, x := range own {
			f.Add("nodes[%d].%s", i, x)
		}
	}
}

// Models returns the nodes as they are stored when they are new.
func (n *Nodes) Models() []*model.Node {
	out := make([]*model.Node, len(*n.Nodes))
	for i := range out {
		out[i] = (*n.Nodes)[i].Model()
	}
	return out
}

// Model is the node as it is stored when it is new. Bridges that the client
// leaves out get the ids that ONOS gives them.
func (n *Node) Model() *model.Node {
	out := &model.Node{
		Hostname:          *n.Hostname,
		Type:              model.NodeType(*n.Type),
		ManagementIP:      address(n.ManagementIP),
		DataIP:            address(n.DataIP),
		IntegrationBridge: model.DeviceID(text(n.IntegrationBridge)),
		TunnelBridge:      model.DeviceID(text(n.TunnelBridge)),
		GatewayBridgeName: n.GatewayBridgeName,
		EnableGateway:     n.EnableGateway != nil && *n.EnableGateway,
	}
	if out.IntegrationBridge == "" {
		out.IntegrationBridge = model.BridgeDeviceID("br-int-" + out.Hostname)
	}
	if out.TunnelBridge == "" {
		out.TunnelBridge = model.BridgeDeviceID("br-tun-" + out.Hostname)
	}
	for _, p := range n.PhysIntfs {
		intf := model.PhysicalIntf{Network: *p.Network, Intf: *p.Intf, PhysBridge: model.DeviceID(text(p.PhysBridge))}
		if intf.PhysBridge == "" {
			intf.PhysBridge = model.BridgeDeviceID(intf.Network + intf.Intf + out.Hostname)
		}
		out.PhysIntfs = append(out.PhysIntfs, intf)
	}
	out.PhysIntfs = dedup.List(out.PhysIntfs)
	return out
}

// Update is the stored node after a PUT of n. Bridges that the client leaves out
// stay. A change starts the bootstrap again, as in ONOS; without one, update
// returns old itself.
func (n *Node) Update(old *model.Node) *model.Node {
	out := n.Model()
	out.Meta, out.InitRequest, out.Drained, out.Cordoned = old.Meta, old.InitRequest, old.Drained, old.Cordoned
	if text(n.IntegrationBridge) == "" {
		out.IntegrationBridge = old.IntegrationBridge
	}
	if text(n.TunnelBridge) == "" {
		out.TunnelBridge = old.TunnelBridge
	}
	// A client that does not know the field must not take the node's routers away.
	if n.EnableGateway == nil && out.Type == old.Type && (text(out.GatewayBridgeName) != "" || text(old.GatewayBridgeName) == "") {
		out.EnableGateway = old.EnableGateway
	}
	if old.IsCombined() && !out.IsGateway() {
		out.Drained = false // only a gateway can be undrained
	}
	if sameNode(old, out) {
		return old
	}
	out.InitRequest++
	return out
}

// sameNode reports whether two nodes say the same; the order of interfaces is
// nothing that they say.
func sameNode(a, b *model.Node) bool {
	if len(a.PhysIntfs) != len(b.PhysIntfs) {
		return false
	}
	for _, p := range a.PhysIntfs {
		if !slices.Contains(b.PhysIntfs, p) {
			return false
		}
	}
	return a.Hostname == b.Hostname && a.Type == b.Type && a.EnableGateway == b.EnableGateway &&
		a.ManagementIP == b.ManagementIP && a.DataIP == b.DataIP &&
		a.IntegrationBridge == b.IntegrationBridge && a.TunnelBridge == b.TunnelBridge &&
		text(a.GatewayBridgeName) == text(b.GatewayBridgeName)
}

// NodeOf returns a node with its state and the reason for that.
func NodeOf(n *model.Node, state model.NodeState, reason string) *Node {
	out := &Node{
		Hostname:          &n.Hostname,
		Type:              new(string(n.Type)),
		State:             new(string(state)),
		Reason:            textOrNil(reason),
		ManagementIP:      addressText(n.ManagementIP),
		IntegrationBridge: textOrNil(string(n.IntegrationBridge)),
		TunnelBridge:      textOrNil(string(n.TunnelBridge)),
		DataIP:            addressText(n.DataIP),
		GatewayBridgeName: n.GatewayBridgeName,
	}
	if n.EnableGateway {
		out.EnableGateway = &n.EnableGateway
	}
	if n.Drained {
		out.Drained = &n.Drained
	}
	for _, p := range n.PhysIntfs {
		out.PhysIntfs = append(out.PhysIntfs, PhysicalInterface{&p.Network, &p.Intf, textOrNil(string(p.PhysBridge))})
	}
	return out
}

// RolesOf returns the type of a node for people to read: WORKER+GATEWAY for a combined node.
func RolesOf(n *model.Node) string {
	if n.IsCombined() {
		return string(model.NodeWorker + "+" + model.NodeGateway)
	}
	return string(n.Type)
}
