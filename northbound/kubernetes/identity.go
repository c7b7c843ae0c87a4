package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/model/state"
)

// This file decides which MAC, address and security groups a VM may choose for a port.

// claimMAC reports whether the interface may have a port with its MAC now.
func (m *mirror) claimMAC(ctx context.Context, r *portRequest) (bool, error) {
	if r.old != nil && r.old.MAC == r.mac {
		return true, nil
	}
	db := m.db.Snapshot()
	p := db.Port(r.mac)
	switch {
	case p == nil:
		if holder := m.infrastructureWith(db, r); holder != "" {
			return false, fmt.Errorf("its MAC %s is in use by %s", r.mac, holder)
		}
		if m.macAwaitsOtherVM(r) {
			return false, fmt.Errorf("its MAC %s is in use by another VM", r.mac)
		}
		return true, nil
	case p.Origin == model.Origin{}:
		return false, fmt.Errorf("port %s: %w", p.MAC, errByREST)
	}
	holder := m.vmOf(p)
	switch {
	case m.hasMigrated(holder, r):
		if err := m.deletePort(ctx, r.old); err != nil {
			return false, err
		}
		r.old = p
		return true, nil
	case m.sharesMAC(r.vm, holder):
		return false, nil
	case p.Origin.Namespace != r.vm.Namespace && !m.sharesNames(r, p):
		return false, fmt.Errorf("its MAC %s is in use by a VM in another namespace", p.MAC)
	}
	return false, fmt.Errorf("its MAC %s is in use by VM %q", p.MAC, nameFor(r.vm, p))
}

// sharesNames reports whether a VM may learn the name of another namespace's VM that has a port. As under ONOS, it
// may in the legacy namespaces, unless either is in a network of kvnet.io.
func (m *mirror) sharesNames(r *portRequest, p *model.Port) bool {
	n := m.db.Snapshot().Network(p.NetworkID)
	return m.legacy.has(r.vm.Namespace) && r.attachment.legacy && n != nil && !isTeams(n)
}

// nameFor returns the name of a port's VM, with its namespace if that is not the reader's.
func nameFor(reader *object, p *model.Port) string {
	if p.Origin.Namespace == reader.Namespace {
		return p.VMName
	}
	return p.QualifiedVMName()
}

// infrastructureWith names the router, nested machine, next hop or gateway that has the requested MAC, or returns "". In
// the legacy namespaces a VM may be the next hop.
func (m *mirror) infrastructureWith(db state.Snapshot, r *portRequest) string {
	if db.HolderOfMAC(r.mac) != nil {
		return "a router"
	}
	if p := db.PortWithMAC(r.mac); p != nil && p.MAC != r.mac && p != r.old {
		return "a machine inside a VM"
	}
	if r.attachment.legacy && m.legacy.has(r.vm.Namespace) {
		return ""
	}
	for s := range db.RouterStatuses() {
		if s.PeerMAC == r.mac {
			return "a router's next hop"
		}
	}
	for s := range db.NodeStatuses() {
		if s.ExternalMAC == r.mac {
			return "a gateway"
		}
	}
	return ""
}

// addressesOf returns the addresses of an interface, and notes each that the VM asks for and does not get now.
func (m *mirror) addressesOf(r *portRequest) addressing {
	vm, current := r.vm.vm, r.current()
	asked := nth(vm.addresses[r.network], r.index)
	if r.restoring { // what else it requests may be another's
		return addressing{ip: asked.ip, macs: r.grantedMACs}
	}
	allowed, refused := m.granted(r.vm, r.attachment, asked.allowed, current)
	for _, p := range refused {
		if r.attachment.legacy {
			r.note("allowedAddresses: %s is refused: it is not within the %s of network %s, which belongs to another namespace", p, grantKey, r.attachment.network)
		} else {
			r.note("allowedAddresses: %s is refused: network %s does not belong to this namespace", p, r.attachment.network)
		}
	}
	out := addressing{ip: asked.ip, allowed: m.availableAllowed(r, allowed), macs: asked.macs}
	// A running guest keeps using its lease, and port security would drop its packets.
	edited := vm.running && asked.ip != nth(vm.started[r.network], r.index).ip
	if ip, err := netip.ParseAddr(asked.ip); err == nil && edited && current != nil && current.IP.IsValid() && current.IP != ip {
		out.ip = current.IP.String()
		r.notes = append(r.notes, postponed{fmt.Errorf("ipAddress %s takes effect at the VM's next start; the running instance keeps %s", ip, current.IP)})
		if m.db.Snapshot().PortByAddress(current.NetworkID, ip) != nil {
			r.note("ipAddress %s is in use by another VM: unless that changes, the interface has no port after the next start", ip)
		}
	}
	return out
}

// groupsOf returns the security groups of a port, and notes each that the VM asks for and does not get.
func (m *mirror) groupsOf(r *portRequest) (out []string) {
	asked := r.vm.vm.groups
	if !r.attachment.legacy {
		if len(asked) > 0 {
			r.note("annotation %s has no effect in network %s: use the vmSelector of a SecurityGroup of kvnet.io", securityGroupsAnnotation, r.attachment.network)
		}
		return r.attachment.groups
	}
	for _, id := range asked {
		if err := m.mayJoin(r.vm, r.attachment, id, r.current()); err != nil {
			r.note("annotation %s: %s is refused: %w", securityGroupsAnnotation, model.Shown(id), err)
		} else {
			out = append(out, id)
		}
	}
	return out
}

// mayJoin checks a security group that a VM names for a port in an ONOS-style network. Membership matters to
// others, because their rules may admit the group. current is the stored port, or nil.
func (m *mirror) mayJoin(vm *object, a attachment, id string, current *model.Port) error {
	// An id of this form that does not exist yet may be a team's later.
	if g := m.db.Snapshot().SecurityGroup(id); strings.Contains(id, "/") && (g == nil || isTeams(g)) {
		return errors.New("ids of the form namespace/name are those of kvnet.io, whose groups select their VMs")
	}
	if !a.confined {
		return nil
	}
	terms := m.definitionOf(a.network).terms()
	member := current != nil && slices.Contains(current.SecurityGroups, id)
	if slices.Contains(terms.grantedGroups, id) || member && terms.sharedWith == nil {
		return nil
	}
	return fmt.Errorf("it is not in the %s of network %s, which does not belong to namespace %s", groupGrantKey, a.network, vm.Namespace)
}
