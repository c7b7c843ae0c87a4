package state

import (
	"iter"
	"net/netip"

	"kvnet/model"
)

// Many tenants use the same names and addresses. With these indexes, a change of one concerns no reader of another.
var (
	portByQualifiedVM  = by("qualified-vm", func(p *model.Port) []string { return one(p.QualifiedVMName()) })
	floatingIPByTarget = by("target", func(f *model.FloatingIP) []string { return addressKeys(f.RouterName, f.FixedIP) })
)

// PortsByQualifiedVM iterates over the ports with a Port.QualifiedVMName.
func (v View) PortsByQualifiedVM(name string) iter.Seq[*model.Port] {
	return list(v, typed(v.t).ports, portByQualifiedVM, name)
}

// FloatingIPsByTarget iterates over the floating IPs of a router that are bound to an address.
func (v View) FloatingIPsByTarget(router string, ip netip.Addr) iter.Seq[*model.FloatingIP] {
	return list(v, typed(v.t).floatingIPs, floatingIPByTarget, addressKey(router, ip))
}
