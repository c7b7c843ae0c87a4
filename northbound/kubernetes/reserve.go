package kubernetes

import (
	"net/netip"
)

// An interface without macAddress gets its port, and so its MAC and address, before the VM first starts.

// mayReserve reports whether an interface without a MAC and a port gets its address now.
func (m *mirror) mayReserve(r *portRequest) bool {
	if r.restoring {
		return true
	}
	if r.badMAC || r.vm.vm.phase == phaseRunning || m.handsOver(r.vm) {
		return false // it cannot start, is being hotplugged, or shares a port with another VM
	}
	ip, err := netip.ParseAddr(nth(r.vm.vm.addresses[r.network], r.index).ip)
	if err != nil {
		// ONOS's VMs run before kvnet has their ports, and must not find their addresses reserved.
		return !r.attachment.legacy || r.former.Network == r.attachment.network
	}
	if p := m.db.Snapshot().PortByAddress(r.attachment.network, ip); p != nil {
		return !m.sharesMAC(r.vm, m.vmOf(p)) // the attempt reports the conflict
	}
	return !r.attachment.legacy || !m.runsWith(r, ip)
}

// handsOver reports whether a VM is the source or the receiver of a migration between two VMs.
func (m *mirror) handsOver(o *object) bool {
	template := m.objects[machines].at(o.path())
	return o.vm.receiver || o.vm.handover != handover{} || template != nil && template.vm != nil && template.vm.receiver
}

// runsWith reports whether another instance was started with an address in the ONOS-style network of a request.
func (m *mirror) runsWith(r *portRequest, ip netip.Addr) bool {
	text := ip.String()
	for _, o := range m.objects[instances].by(byNetwork, r.network) {
		for _, a := range o.vm.addresses[r.network] {
			if a.ip == text && o.path() != r.vm.path() {
				return true
			}
		}
	}
	return false
}
