package vmport

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/source"
)

// exceedsLimits reports whether the interface gets no new port. The VM's own warning says so, once.
func (r *request) exceedsLimits() bool {
	return r.old == nil && !r.restoring && (len(r.vm.VM.Interfaces) > source.MaxInterfaces || len(r.Name) > source.MaxInterfaceName)
}

// applyLimits replaces what a VM asks for by what its port has, where that is invalid or too large. So the port keeps
// following its VM in all else. After an error the interface can have no port.
func (r *request) applyLimits() error {
	if r.restoring {
		r.askForShown()
		return nil
	}
	var addressErr, groupErr error
	r.asked, addressErr = r.usableAddresses()
	r.groups, groupErr = r.usableGroups()
	return errors.Join(addressErr, groupErr)
}

func (r *request) usableAddresses() (source.Addressing, error) {
	v, current := r.vm.VM, r.current()
	asked, stored := r.asked, source.Addressing{KeepsBandwidth: true}
	if current != nil {
		stored.MACs = current.AllowedMACs
		if stored.Allowed = current.AllowedAddresses; current.IP.IsValid() && !current.IPGiven {
			stored.IP = current.IP.String()
		}
	}
	if v.Unreadable(r.entry) {
		if current == nil {
			return stored, fmt.Errorf("annotation %s is invalid", source.AddressesAnnotation)
		}
		return stored, nil
	}
	if err := r.checkIPText(asked.IP); err != nil {
		if current == nil {
			return stored, err
		}
		r.warn(diagnosis.InvalidValue, "%v; the port keeps its address", err)
		asked.IP = stored.IP
	}
	err := source.OverLimit("allowedAddresses", len(asked.Allowed), model.MaxAllowedAddresses)
	if err == nil {
		err = source.OverLimit("allowedAddresses of all interfaces", v.AllowedTotal, source.MaxAllowedAddresses)
	}
	if err != nil && len(asked.Allowed) > len(stored.Allowed) {
		r.warn(diagnosis.LimitExceeded, "annotation %s: %v; the port gets no new entry", source.AddressesAnnotation, err)
		asked.Allowed = intersection(asked.Allowed, stored.Allowed)
	}
	return asked, nil
}

// checkIPText refuses an ipAddress that REST would refuse.
func (r *request) checkIPText(text string) error {
	if ip, _ := netip.ParseAddr(text); text == "" || ip.Is4() {
		return nil
	}
	_, err := portOf(&api.Port{VMName: &r.vm.Name, NetworkID: &r.attachment.network, MAC: new(r.MAC.String()), IP: &text}, nil)
	return err
}

func (r *request) usableGroups() ([]string, error) {
	v, current := r.vm.VM, r.current()
	var stored []string
	if current != nil {
		stored = current.SecurityGroups
	}
	switch err := source.OverLimit("annotation "+source.SecurityGroupsAnnotation, len(v.Groups), model.MaxPortSecurityGroups); {
	case !r.attachment.legacy: // the annotation has no effect
	case v.GroupsInvalid && current == nil:
		return nil, fmt.Errorf("annotation %s is invalid", source.SecurityGroupsAnnotation)
	case v.GroupsInvalid:
		return stored, nil
	case err != nil && len(v.Groups) > len(stored):
		r.warn(diagnosis.LimitExceeded, "%v; the port joins no new group", err)
		return intersection(v.Groups, stored), nil
	}
	return v.Groups, nil
}

// usableIDs bounds the interface ids of a port.
func (r *request) usableIDs(ids []string) []string {
	ids = slices.DeleteFunc(ids, func(id string) bool { return len(id) > model.MaxText })
	var stored []string
	if r.old != nil {
		stored = r.old.InterfaceIDs
	}
	limit := max(model.MaxInterfaceIDs, len(stored))
	if err := source.OverLimit("the list of its pods' interfaces", len(ids), limit); err != nil {
		r.warn(diagnosis.LimitExceeded, "%v; delete the finished pods of the VM", err)
		return r.vm.VM.Likeliest(ids, limit)
	}
	return ids
}

// intersection returns the elements of a that b has too.
func intersection[T comparable](a, b []T) []T {
	in := setOf(b)
	return slices.DeleteFunc(slices.Clone(a), func(x T) bool { return !in[x] })
}

func setOf[T comparable](list []T) map[T]bool {
	set := make(map[T]bool, len(list))
	for _, x := range list {
		set[x] = true
	}
	return set
}
