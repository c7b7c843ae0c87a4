package model

import (
	"cmp"
	"net/netip"
)

// FloatingIP is an external address that stands for a VM or a balancer.
type FloatingIP struct {
	Meta
	Written
	ID          string     `json:"id"`
	RouterName  string     `json:"routerName"`
	NetworkName string     `json:"networkName"`
	FloatingIP  netip.Addr `json:"floatingIp"`
	PodName     *string    `json:"podName,omitempty"`
	VMName      *string    `json:"vmName,omitempty"`
	FixedIP     netip.Addr `json:"fixedIp"` // invalid: not bound
	// UseGatewayMAC keeps the VM's MAC out of the external network. A tenant chooses that MAC, and
	// could choose another host's.
	UseGatewayMAC bool `json:"useGatewayMac,omitempty"`
	// ShareAddress forwards only the ports of a load balancer. Other such floating IPs of the router, and the
	// router's SNAT, may then have the same address.
	ShareAddress bool `json:"shareAddress,omitempty"`
	// ShareKey is the annotation by which a Service has asked for ShareAddress.
	ShareKey string `json:"shareKey,omitempty" rules:"-"`
}

// Kind implements Object.
func (*FloatingIP) Kind() Kind { return KindFloatingIP }

// Key implements Object.
func (f *FloatingIP) Key() string { return f.ID }

// ExternalMAC returns the MAC of the address in the external network. p is the port that it leads
// to, or nil.
func (f *FloatingIP) ExternalMAC(p *Port, gateway MAC) MAC {
	if p == nil || f.UseGatewayMAC {
		return gateway
	}
	return p.MAC
}

// Before reports whether f was there before o, and so keeps what both want.
func (f *FloatingIP) Before(o *FloatingIP) bool {
	return cmp.Or(cmp.Compare(f.Created, o.Created), cmp.Compare(f.ID, o.ID)) < 0
}

// CompetesWith reports whether f and o are two external addresses of one fixed address.
func (f *FloatingIP) CompetesWith(o *FloatingIP) bool {
	return o.ID != f.ID && o.RouterName == f.RouterName && o.FixedIP == f.FixedIP && o.FloatingIP != f.FloatingIP
}

// SharesWith reports whether f may have the same address as another object. Only one router's objects may, so
// tenants never share an address.
func (f *FloatingIP) SharesWith(other Object) bool {
	switch o := other.(type) {
	case *Router:
		return f.ShareAddress && o != nil && o.Name == f.RouterName && o.SNATIP() == f.FloatingIP
	case *FloatingIP:
		return f.ShareAddress && o.ShareAddress && o.RouterName == f.RouterName && f.RouterName != ""
	}
	return false
}

// Validate implements Validator.
func (f *FloatingIP) Validate(faults *Faults) {
	if f.ID == "" {
		faults.Add("id is empty: Kubevirt floating IP ID cannot be null")
	}
	if f.ShareAddress && f.VMName != nil && *f.VMName != "" {
		faults.Add("shareAddress cannot be set with vmName, because a VM gets all ports of its floating IP: make the VM the member of a load balancer, and give its VIP as fixedIp")
	}
}
