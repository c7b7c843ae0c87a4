package vmport

import (
	"kvnet/model"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/source"
)

// Releases up to v0.6.0 ignore an element of the annotation interfaces whose network has a namespace. An upgrade must
// neither renumber a guest nor open its port, so such an element first applies to a new port, or when the VM starts.

// readEntry sets what the interface asks for.
func (r *request) readEntry() {
	if r.pod != nil {
		return // matchPod has done that
	}
	r.asked = r.vm.VM.Addresses.For(r.entry)
	if !r.entry.IsQualified() {
		return
	}
	current := r.current()
	switch isInvalid := r.vm.VM.Unreadable(r.entry) || r.checkIPText(r.asked.IP) != nil; {
	case isInvalid && current == nil: // it gets its port, as it always has
	case r.qualifiedApplies(current):
		return
	case current == nil || r.wouldChange(current):
		r.warn(diagnosis.NeedsRestart, "annotation %s: the entry for network %s takes effect at the VM's next start", source.AddressesAnnotation, r.entry.Network)
	}
	r.entry = source.Entry{}
	r.asked = source.Addressing{}
}

// qualifiedApplies reports whether such an element is in effect, or may be now. current may be nil.
func (r *request) qualifiedApplies(current *model.Port) bool {
	switch {
	case r.former.Qualified:
		return true
	case current == nil:
		return r.former.Network != r.attachment.network // or else the interface gets back the port that it had
	}
	return r.asked.ShowsIn(current) || r.vm.IsStarted() && r.vm.VM.IsNewStart(current.InterfaceIDs)
}

func (r *request) wouldChange(p *model.Port) bool {
	return r.asked.IP != "" && r.asked.IP != p.IP.String() || len(r.asked.Allowed)+len(r.asked.MACs) > 0 || r.asked.Bandwidth != (model.Bandwidth{})
}

// sharesFromNextStart reports whether a new allowed MAC must wait likewise. Those releases refuse one that another port
// lists, and nothing tells such an old entry from a new one.
func (r *request) sharesFromNextStart(mac model.MAC) bool {
	current := r.current()
	if current == nil || r.vm.IsStarted() && r.vm.VM.IsNewStart(current.InterfaceIDs) || r.in.DB.PortWithMAC(mac) == nil || r.claims.HasReservedMAC(r.vm, mac) {
		return false
	}
	if r.vm.IsStarted() {
		r.warn(diagnosis.NeedsRestart, "allowedMacs: %s takes effect at the VM's next start, because another VM lists it too, in this or another network", mac)
	}
	return true
}
