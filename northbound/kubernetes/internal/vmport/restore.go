package vmport

import (
	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// restoreShown makes the request one for the values that the interface's Port shows. It reports whether there is such a
// port to restore.
func (r *request) restoreShown() bool {
	shown := r.in.ShownPort(r.vm, source.PortViewName(r.vm.Name, r.Name))
	if r.old != nil || shown.Network == "" {
		return false
	}
	if !shown.IsIn(r.vm.Namespace, r.attachment.network) && !r.returnToNetwork(shown) {
		return false
	}
	r.restoring = true
	r.former.Network = r.attachment.network
	r.former.Address = shown.Address()
	r.shown = shown
	if !shown.MAC.IsZero() { // releases up to v0.5.0 show none for a stopped VM
		r.former.MAC = shown.MAC
		r.former.MACRequested = false
		if !r.MAC.IsZero() {
			r.MAC = shown.MAC // the requested one may have been refused
		}
	}
	return true
}

// askForShown replaces the VM's requests, which may be invalid or refused by now, by what its Port shows.
func (r *request) askForShown() {
	vm := r.vm.VM
	asked := source.Addressing{MACs: r.shown.AllowedMACs, Allowed: r.shown.GrantedAddresses, Bandwidth: r.asked.Bandwidth}
	if r.asked.IP == r.former.Address.String() {
		asked.IP = r.asked.IP
	}
	// No Port shows these. An unreadable annotation will not bring them back, but the instance has its own.
	started := vm.Started.For(r.entry)
	if vm.Unreadable(r.entry) || r.asked.KeepsBandwidth {
		asked.Bandwidth = started.Bandwidth
	}
	if vm.Unreadable(r.entry) && !team.IsProvider(r.attachment.network) && len(started.Allowed) <= model.MaxAllowedAddresses {
		asked.Allowed = r.availableAllowed(started.Allowed)
	}
	r.asked = asked
	if r.attachment.legacy {
		r.groups = r.shown.SecurityGroups
	}
}

// returnToNetwork undoes a change of networkName that has not taken effect yet, if the VM may still use the former network.
func (r *request) returnToNetwork(shown team.PortStatus) bool {
	p := &model.Port{MAC: shown.MAC, NetworkID: r.in.Translator().NetworkOf(r.vm.Namespace, shown), InterfaceIDs: r.IDs}
	p.Origin.Part = r.Name
	former := formerInterface(r.in, r.vm, p)
	a, err := attach(r.in, r.vm, former, nil)
	if err != nil || !shown.IsIn(r.vm.Namespace, a.network) {
		return false
	}
	r.Interface = former
	r.attachment = a
	return true
}
