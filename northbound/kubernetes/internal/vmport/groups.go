package vmport

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/legacy"
	"kvnet/northbound/kubernetes/internal/source"
)

// groupsOf returns the security groups of a port, and notes each that the VM asks for and does not get.
func (r *request) groupsOf() (out []string) {
	asked := r.groups
	if !r.attachment.legacy {
		if len(asked) > 0 {
			r.warn(diagnosis.IdleField, "annotation %s has no effect in network %s: use the vmSelector of a SecurityGroup of kvnet.io", source.SecurityGroupsAnnotation, r.attachment.network)
		}
		return r.attachment.groups
	}
	for _, id := range asked {
		if err := mayJoin(r.in, r.vm, r.attachment, id, r.current()); err != nil {
			r.warn(diagnosis.RequestRefused, "annotation %s: %s is refused: %v", source.SecurityGroupsAnnotation, model.Shown(id), err)
		} else {
			out = append(out, id)
		}
	}
	return out
}

// mayJoin checks a security group that a VM names for a port in an ONOS-style network. Membership matters to
// others, because their rules may admit the group. current is the stored port, or nil.
func mayJoin(in source.Input, vm *source.Object, a attachment, id string, current *model.Port) error {
	// An id of this form that does not exist yet may be a team's later.
	if g := in.DB.SecurityGroup(id); strings.Contains(id, "/") && (g == nil || source.IsTeams(g)) {
		return errors.New("ids of the form namespace/name are those of kvnet.io, whose groups select their VMs")
	}
	if !a.confined {
		return nil
	}
	terms := legacy.DefinitionOf(in, a.network).Terms()
	member := current != nil && slices.Contains(current.SecurityGroups, id)
	if slices.Contains(terms.GrantedGroups, id) || member && terms.SharedWith == nil {
		return nil
	}
	return fmt.Errorf("it is not in the %s of network %s, which does not belong to namespace %s", source.GroupGrantKey, a.network, vm.Namespace)
}
