package kubernetes

import (
	"crypto/sha256"
	"net/netip"

	"kvnet/model"
)

// KubeVirt reports the MAC of an interface without macAddress only when the guest runs. Until then a port with a
// placeholder MAC reserves the address. It names no interface and no node, so it is never bound.

// placeholderMAC returns a locally administered MAC for an interface. It follows from the UID, so no other tenant can take it first.
func placeholderMAC(uid, iface string) (mac model.MAC) {
	sum := sha256.Sum256([]byte(uid + "/" + iface))
	copy(mac[:], sum[:])
	mac[0] = mac[0]&^1 | 2
	return mac
}

// standInMAC sets the MAC of an interface for which KubeVirt reports none: that of its stored port, or a placeholder.
// It returns false if the interface is to have no port yet.
func (m *mirror) standInMAC(r *portRequest) bool {
	switch {
	case r.old != nil && r.old.MAC != placeholderMAC(r.old.Origin.UID, r.name):
		r.mac = r.old.MAC
	case r.old != nil || m.mayReserve(r):
		r.mac, r.reserving = placeholderMAC(string(r.vm.UID), r.name), true
	default:
		return false
	}
	return true
}

// mayReserve reports whether an interface without a MAC and a port gets its address now.
func (m *mirror) mayReserve(r *portRequest) bool {
	if r.badMAC || r.vm.vm.phase == phaseRunning || m.handsOver(r.vm) {
		return false // it cannot start, is being hotplugged, or shares a port with another VM
	}
	ip, err := netip.ParseAddr(nth(r.vm.vm.addresses[r.network], r.index).ip)
	if err != nil {
		// ONOS's VMs run before kvnet has their ports, and must not find their addresses reserved.
		return !r.attachment.legacy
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
