package vmport

import (
	"net/netip"
	"slices"

	"kvnet/northbound/kubernetes/internal/source"
)

// An interface without macAddress gets its port, and so its MAC and address, before the VM first starts.

// mayReserve reports whether an interface without a MAC and a port gets its address now.
func (r *request) mayReserve() bool {
	if r.restoring || r.pod != nil {
		return true
	}
	if r.BadMAC || r.vm.VM.Phase == source.PhaseRunning || handsOver(r.in, r.vm) {
		return false // it cannot start, is being hotplugged, or shares a port with another VM
	}
	ip, err := netip.ParseAddr(r.asked.IP)
	if err != nil {
		// ONOS's VMs run before kvnet has their ports, and must not find their addresses reserved.
		return !r.attachment.legacy || r.former.Network == r.attachment.network
	}
	if p := r.in.DB.PortByAddress(r.attachment.network, ip); p != nil {
		return !sharesMAC(r.in, r.vm, r.in.VMOf(p)) // the attempt reports the conflict
	}
	return !r.attachment.legacy || !r.runsWith(ip)
}

// handsOver reports whether a VM is the source or the receiver of a migration between two VMs.
func handsOver(in source.Input, o *source.Object) bool {
	template := in.At(source.Machines, o.Path())
	return o.VM.Receiver || o.VM.Handover != source.Handover{} || template != nil && template.VM != nil && template.VM.Receiver
}

// runsWith reports whether another instance was started with an address in the ONOS-style network of a request.
func (r *request) runsWith(ip netip.Addr) bool {
	text := ip.String()
	for _, o := range r.in.By(source.Instances, source.ByNetwork, r.Network) {
		for _, a := range slices.Concat(o.VM.Addresses[r.Network], o.VM.Addresses[r.Definition()]) {
			if a.IP == text && o.Path() != r.vm.Path() {
				return true
			}
		}
	}
	return false
}
