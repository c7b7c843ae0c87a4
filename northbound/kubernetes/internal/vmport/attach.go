package vmport

import (
	"cmp"
	"errors"
	"fmt"
	"path"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// attachment is the network of a VM's interface, and the terms on which the VM uses it.
type attachment struct {
	// network is the id of the stored network.
	network string
	// owner is the namespace that owns the network; empty: the cluster does.
	owner string
	// groups are the ids of the port's security groups.
	groups []string
	// notes say which groups select the VM and are not among them.
	notes []error

	// legacy says that the network is ONOS-style or was created through REST.
	legacy bool
	// confined says that the VM is a guest in the network, and may not choose what others depend on.
	confined bool
}

var (
	// errForeign says that an interface is in a network of another CNI plugin.
	errForeign = errors.New("the network is not kvnet's")
	// errDenied marks the errors of a VM that must not have a port in a network.
	errDenied = errors.New("access denied")
)

// attach resolves an interface of a VM. old is its stored port, or nil.
func attach(in source.Input, vm *source.Object, i source.Interface, old *model.Port) (attachment, error) {
	if a, mine, err := attachToTeams(in, vm, i); mine || err != nil {
		a.confined = a.owner != vm.Namespace
		return a, err
	}
	hasPort := old != nil && old.NetworkID == i.Network
	owner, err := legacyOwner(in, vm, i, hasPort)
	return legacyAttachment(in, vm, i.Network, owner), err
}

// formerInterface returns the interface that would have led to the network of a stored port.
func formerInterface(in source.Input, vm *source.Object, p *model.Port) source.Interface {
	i := source.Interface{Name: p.Origin.Part, MAC: p.MAC, IDs: p.InterfaceIDs, Namespace: vm.Namespace, Network: path.Base(p.NetworkID)}
	if n := in.DB.Network(p.NetworkID); n != nil {
		i.Namespace = cmp.Or(p.NetworkNamespace, n.Origin.Namespace, vm.Namespace)
	}
	return i
}

// attachToTeams resolves an interface of a VM, and reports whether a team defines its network. After an error the
// interface gets no new port, and loses its port if the error wraps errDenied.
func attachToTeams(in source.Input, vm *source.Object, i source.Interface) (attachment, bool, error) {
	definition := in.At(source.NetworkDefinitions, i.Definition())
	if definition != nil && !source.IsGenerated(definition) {
		return attachment{}, false, nil
	}
	translator := in.Translator()
	ref, n := translator.Resolve(i.Namespace, i.Network)
	if n == nil && ref.Kind == team.KindProviderNetwork && definition == nil {
		return attachment{}, false, nil
	}
	if !canAttach(in) {
		return attachment{}, true, source.ErrUnsynced
	}
	if n == nil {
		return attachment{}, true, source.Transient(fmt.Errorf("%w: Network %s does not exist or is not ready", errDenied, i.Definition()))
	}
	a := attachment{network: n.ID, owner: ref.Namespace}
	groups, problem := translator.Attach(vm.Namespace, vm.VM.Labels, ref, portIn(in, n.ID, vm, i))
	a.groups, a.notes = groups.IDs, groups.Refused
	switch {
	case problem == nil && ref.Kind == team.KindProviderNetwork && i.Namespace != vm.Namespace:
		// The other namespace could redirect the VM with a Network of that name.
		return a, true, fmt.Errorf("%w: write networkName %s, without a namespace, for %s; a tool that needs one must name %s/%s", errDenied, i.Network, ref, vm.Namespace, i.Network)
	case problem == nil:
		return a, true, nil
	case ref.Kind == team.KindProviderNetwork && definition == nil && translator.DB.Network(i.Network) != nil:
		return attachment{}, false, nil // the name is that of an ONOS-style network too
	case problem.Code.Waits():
		return a, true, source.Transient(problem)
	}
	return a, true, fmt.Errorf("%w: %w", errDenied, problem)
}

// canAttach reports whether everything has been listed that decides the access and the groups of a port.
func canAttach(in source.Input) bool {
	return in.Known(source.Namespaces, source.TeamKinds[team.KindNetwork], source.TeamKinds[team.KindProviderNetwork]) &&
		in.Listed(source.TeamKinds[team.KindSecurityGroup])
}

// portIn returns a stored port of a VM in a network, or nil.
func portIn(in source.Input, network string, vm *source.Object, i source.Interface) *model.Port {
	if p := in.DB.Port(i.MAC); p != nil && p.NetworkID == network && p.Origin.UID == string(vm.UID) {
		return p
	}
	for _, p := range in.PortsOf(vm) {
		if p.NetworkID == network {
			return p
		}
	}
	return nil
}

// denied reports whether an invalid VM has lost access to the network of a port.
func denied(in source.Input, o *source.Object, p *model.Port) bool {
	readable := *o
	readable.VM = cmp.Or(o.VM, &source.VM{})
	_, err := attach(in, &readable, formerInterface(in, o, p), p)
	return errors.Is(err, errDenied)
}
