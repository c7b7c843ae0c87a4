package api

import (
	"net/netip"
	"strconv"
	"strings"

	"kvnet/model"
)

// Port is ONOS's form of a port.
type Port struct {
	// The name of the VM. The port of a pod has pod:NAME.
	VMName *string `json:"vmName" validate:"required" example:"vm1"`
	// The namespace of the VM, if the port comes from Kubernetes. Read-only. ONOS has no such field.
	VMNamespace *string `json:"vmNamespace,omitempty" read:"-" readonly:"true" example:"default" onos:"-"`
	// The id of the port's network.
	NetworkID *string `json:"networkId" validate:"required" example:"net-1" minLength:"1"`
	// The unicast MAC of the VM's interface. It identifies the port.
	MAC *string `json:"macAddress" validate:"required,mac48" example:"02:00:00:00:00:11" format:"mac"`
	// An IP address, or "auto" for a free one of the network's ipPool.
	IP *string `json:"ipAddress,omitempty" validate:"omitempty,hostorauto" example:"192.0.2.10" format:"ip" restricts:"true"`
	// An address in the network's cidr6. If absent, it is cidr6 followed by ipAddress, or with SLAAC by the MAC's EUI-64. ONOS has no such field.
	IP6 *string `json:"ipAddress6,omitempty" read:"exact" validate:"omitempty,host" example:"2001:db8::10" format:"ip" onos:"-"`
	// Responses repeat ipAddress6 here if kvnet derived it. A request in which both are equal keeps it derived. ONOS has no such field.
	DerivedIP6 *string `json:"derivedIp6,omitempty" read:"exact" validate:"omitempty,host" example:"2001:db8::c000:2f0" format:"ip" onos:"-"`
	// The datapath id of br-int on the worker that runs the VM.
	DeviceID *string `json:"deviceId,omitempty" validate:"omitempty,device" example:"of:0000000000000001" format:"device"`
	// The OpenFlow port number: 32 bits, in decimal, hexadecimal (0x) or octal (0).
	PortNumber *string `json:"portNumber,omitempty" example:"17" format:"number"`
	// The ids of the port's security groups.
	SecurityGroups []string `json:"securityGroups" example:"sg-1"`
	// The firewall policies from Kubernetes that select the port. Read-only. ONOS has no such field.
	FirewallPolicies []string `json:"firewallPolicies,omitempty" read:"-" readonly:"true" example:"no-smtp" onos:"-"`
	// Prefixes from which the VM may send besides ipAddress, for example for an address that it shares with others. ONOS has no such field.
	AllowedAddresses []string `json:"allowedAddresses,omitempty" validate:"dive,prefix" example:"192.0.2.100/32" format:"cidr" onos:"-"`
	// Up to 32 virtual MACs, or MACs of machines inside the VM, which may use its allowedAddresses. If several ports of a network list one, it belongs to the last sender. ONOS has no such field.
	AllowedMACs []string `json:"allowedMacs,omitempty" read:"exact" validate:"dive,mac48" example:"52:54:00:00:00:01" format:"mac" onos:"-"`
	// The port's limits, in place of its network's. ONOS has no such field.
	Bandwidth *Bandwidth `json:"bandwidth,omitempty" read:"exact" onos:"-"`
} // @name KubevirtPort

// QualifiedVMName returns namespace/name for the port of a VM in Kubernetes, and vmName otherwise.
func (p *Port) QualifiedVMName() string {
	return model.Origin{Namespace: text(p.VMNamespace), Name: text(p.VMName)}.Path()
}

// Entity implements Body.
func (*Port) Entity() string { return "KubevirtPort" }

// Check implements Body.
func (p *Port) Check(f *model.Faults) {
	p.Apply(nil).(*model.Port).Validate(f)
	for i, text := range p.AllowedAddresses {
		if a, err := netip.ParsePrefix(text); err == nil && a != a.Masked() {
			f.Add("allowedAddresses[%d] %s has host bits: write %s/%d for the address or %s for the prefix", i, a, a.Addr(), a.Addr().BitLen(), a.Masked())
		}
	}
	if _, ok := portNumber(p.PortNumber); !ok {
		f.Add("portNumber %q is not an unsigned number of 32 bits in decimal, hexadecimal (0x…) or octal (0…)", model.Shown(*p.PortNumber))
	}
}

// portNumber reads a port number as Java's Long.decode does; ok is false if s is
// none. An absent one is nil.
func portNumber(s *string) (n *uint32, ok bool) {
	if s == nil {
		return nil, true
	}
	digits, base := *s, 10
	switch {
	case strings.HasPrefix(digits, "0x") || strings.HasPrefix(digits, "0X"):
		digits, base = digits[2:], 16
	case strings.HasPrefix(digits, "0") && len(digits) > 1:
		digits, base = digits[1:], 8
	}
	x, err := strconv.ParseUint(digits, base, 32)
	return new(uint32(x)), err == nil
}

// Key implements Object.
func (p *Port) Key() string { return mac(p.MAC).String() }

// autoAddress is the ipAddress of a port for which kvnet chooses one.
const autoAddress = "auto"

// Apply implements Object.
func (p *Port) Apply(old model.Object) model.Object {
	number, _ := portNumber(p.PortNumber)
	var allowed []netip.Prefix
	for i := range p.AllowedAddresses {
		allowed = append(allowed, prefix(&p.AllowedAddresses[i]))
	}
	out := &model.Port{
		VMName:           *p.VMName,
		NetworkID:        *p.NetworkID,
		MAC:              mac(p.MAC),
		IP:               address(p.IP),
		IP6:              chosen6(p.IP6, p.DerivedIP6),
		DeviceID:         model.DeviceID(text(p.DeviceID)),
		PortNumber:       number,
		SecurityGroups:   sortedSet(p.SecurityGroups),
		AllowedAddresses: allowed,
		Bandwidth:        p.Bandwidth.model(),
	}
	for i := range p.AllowedMACs {
		out.AllowedMACs = append(out.AllowedMACs, mac(&p.AllowedMACs[i]))
	}
	out.AllowedMACs = unique(out.AllowedMACs)
	out.IPGiven = text(p.IP) == autoAddress
	if present, ok := old.(*model.Port); ok {
		if present.IPGiven && present.NetworkID == out.NetworkID && present.IP == out.IP {
			out.IPGiven = true
		}
		keepPort(present, out)
	}
	return out
}

// PortOf returns a port as it was written. Responses use PortIn.
func PortOf(p *model.Port) *Port {
	out := &Port{
		VMName:         &p.VMName,
		VMNamespace:    textOrNil(p.Origin.Namespace),
		NetworkID:      &p.NetworkID,
		MAC:            upperMAC(p.MAC),
		IP:             addressText(p.IP),
		IP6:            addressText(p.IP6),
		DeviceID:       textOrNil(string(p.DeviceID)),
		SecurityGroups: p.SecurityGroups,
		Bandwidth:      bandwidthOf(p.Bandwidth),
	}
	out.FirewallPolicies = p.FirewallPolicies
	for _, a := range p.AllowedAddresses {
		out.AllowedAddresses = append(out.AllowedAddresses, a.String())
	}
	for _, allowed := range p.AllowedMACs {
		out.AllowedMACs = append(out.AllowedMACs, *upperMAC(allowed))
	}
	if p.PortNumber != nil {
		out.PortNumber = new(strconv.FormatUint(uint64(*p.PortNumber), 10))
	}
	if out.SecurityGroups == nil {
		out.SecurityGroups = []string{} // ONOS always writes the list
	}
	return out
}
