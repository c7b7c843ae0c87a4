package api

import (
	"kvnet/model"
)

// FloatingIP is ONOS's form of a floating IP.
type FloatingIP struct {
	// The unique id of the floating IP.
	ID *string `json:"id" validate:"required,key" example:"fip-1" minLength:"1" maxLength:"4096"`
	// The router of the VM's or load balancer's network.
	RouterName *string `json:"routerName" validate:"required" example:"edge"`
	// The networkId of the external network.
	NetworkName *string `json:"networkName" validate:"required" example:"outside"`
	// The external address.
	FloatingIP *string `json:"floatingIp" validate:"required,host" example:"203.0.113.20" format:"ip" teams:"externalAddress"`
	// The name of the VM's pod. It does not affect forwarding.
	PodName *string `json:"podName,omitempty" example:"virt-launcher-vm1" wide:"POD"`
	// The VM that has fixedIp. Omit it for a load balancer.
	VMName *string `json:"vmName,omitempty" example:"vm1" teams:"vm"`
	// The address of the VM, or the VIP of the load balancer, that the floating IP forwards to.
	FixedIP *string `json:"fixedIp,omitempty" validate:"omitempty,host" example:"192.0.2.10" format:"ip" teams:"address"`
	// Forward only the ports of the load balancer at fixedIp. Floating IPs of one router that all set this may have the same address,
	// also the router's external one. A port goes to the oldest that wants it. ONOS has no such field.
	ShareAddress *bool `json:"shareAddress,omitempty" example:"false" read:"exact" onos:"-"`
	// Which node answers for the address, if the router's external network has distributedFloatingIps. Read-only. ONOS has no such field.
	Distribution *Distribution `json:"distribution,omitempty" read:"-" readonly:"true" onos:"-"`
} // @name KubevirtFloatingIp

// Distribution says which node answers for a floating IP.
type Distribution struct {
	// The node that answers for the address. It is absent while the address needs the router's gateway, and there is none.
	Node string `json:"node,omitempty" example:"worker-1"`
	// Why the router's gateway answers. It is absent if the VM's own node does.
	Reason string `json:"reason,omitempty" enums:"NoVM,NotTunnelNetwork,OutsideSubnet,RouterBandwidth,LoadBalancerMember,NodeNotGateway,NodeUnfit" example:"NodeNotGateway"`
} // @name KubevirtDistribution

// Entity implements Body.
func (*FloatingIP) Entity() string { return "KubevirtFloatingIp" }

// Check implements Body.
func (i *FloatingIP) Check(f *model.Faults) { i.Apply(nil).(*model.FloatingIP).Validate(f) }

// Key implements Object.
func (i *FloatingIP) Key() string { return *i.ID }

// Apply implements Object.
func (i *FloatingIP) Apply(model.Object) model.Object {
	return &model.FloatingIP{
		ID:           *i.ID,
		RouterName:   *i.RouterName,
		NetworkName:  *i.NetworkName,
		FloatingIP:   address(i.FloatingIP),
		PodName:      i.PodName,
		VMName:       i.VMName,
		FixedIP:      address(i.FixedIP),
		ShareAddress: i.ShareAddress != nil && *i.ShareAddress,
	}
}

// FloatingIPOf returns a floating IP as clients see it.
func FloatingIPOf(i *model.FloatingIP) *FloatingIP {
	out := &FloatingIP{
		ID:          &i.ID,
		RouterName:  &i.RouterName,
		NetworkName: &i.NetworkName,
		FloatingIP:  addressText(i.FloatingIP),
		PodName:     i.PodName,
		VMName:      i.VMName,
		FixedIP:     addressText(i.FixedIP),
	}
	if i.ShareAddress {
		out.ShareAddress = &i.ShareAddress
	}
	return out
}
