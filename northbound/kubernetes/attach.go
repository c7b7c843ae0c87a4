package kubernetes

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"strings"

	"kvnet/model"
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
	// errUnsynced says that a decision waits for the first list of a kind. It is retried and not reported.
	errUnsynced = errors.New("the first list has not arrived")
)

// attach resolves an interface of a VM. old is its stored port, or nil.
func (m *mirror) attach(vm *object, i vmInterface, old *model.Port) (attachment, error) {
	if a, mine, err := m.teams.attach(vm, i); mine || err != nil {
		a.confined = a.owner != vm.Namespace
		return a, err
	}
	hasPort := old != nil && old.NetworkID == i.network
	owner, err := m.legacyOwner(vm, i, hasPort)
	return m.legacyAttachment(vm, i.network, owner), err
}

func (m *mirror) legacyAttachment(vm *object, network, owner string) attachment {
	return attachment{network: network, owner: owner, legacy: true, confined: owner != vm.Namespace && !m.legacy.has(vm.Namespace)}
}

// legacyOwner returns the namespace that owns the ONOS-style network of an interface, if the VM may use it.
func (m *mirror) legacyOwner(vm *object, i vmInterface, hasPort bool) (string, error) {
	if strings.Contains(i.network, "/") {
		return "", errForeign // no definition has such a name, and such ids belong to teams
	}
	named := m.objects[networkDefinitions].at(i.definition())
	n := m.db.Snapshot().Network(i.network)
	if n == nil {
		return "", m.missingNetwork(i, named, hasPort)
	}
	owner := m.definitionOf(i.network)
	switch {
	case owner == nil && n.Origin == model.Origin{}:
		if hasPort || m.legacy.has(vm.Namespace) && m.legacy.has(i.namespace) {
			return i.namespace, nil
		}
		return "", unlessForeign(named, fmt.Errorf("network %s was created through REST, and only VMs in --legacy-namespaces can use such networks", n.ID))
	case owner == nil: // the network is kept although its definition is gone, or is about to be deleted
		if i.namespace == n.Origin.Namespace && (hasPort || vm.Namespace == i.namespace) {
			return i.namespace, nil
		}
		return "", m.missingNetwork(i, named, hasPort)
	case owner.Namespace == i.namespace:
		return owner.Namespace, m.mayUse(vm, owner, hasPort)
	case owner.err != nil && hasPort: // a typo in the definition revokes nothing
		return owner.Namespace, nil
	case named == nil && (!hasPort || owner.sharesWith(vm.Namespace)):
		return "", m.missingNetwork(i, named, hasPort)
	case named != nil && !named.forKvnet():
		return "", fmt.Errorf("%w: %w", errDenied, errForeign)
	case named != nil && !named.copies(owner):
		return "", fmt.Errorf("%w: %s defines no network, because %s has the name %s", errDenied, named, owner, n.ID)
	case !owner.sharesWith(vm.Namespace):
		return "", notShared(vm, owner)
	}
	return owner.Namespace, nil
}

// mayUse checks a VM that names the definition of a network itself. Without sharedWith, ONOS's rule holds
// in the legacy namespaces: any VM may use any network.
func (m *mirror) mayUse(vm, definition *object, hasPort bool) error {
	open := definition.terms().sharedWith == nil && (hasPort || definition.err == nil && m.legacy.has(vm.Namespace))
	if open || vm.Namespace == definition.Namespace || definition.sharesWith(vm.Namespace) {
		return nil
	}
	if definition.err != nil {
		return fmt.Errorf("%s is invalid: %w", definition, definition.err)
	}
	return notShared(vm, definition)
}

func notShared(vm, definition *object) error {
	return fmt.Errorf("%w: network %s belongs to %s, whose %s does not list namespace %s", errDenied, definition.Name, definition, sharedKey, vm.Namespace)
}

// missingNetwork says why the definition that an interface names, which may be nil, gives it no network.
func (m *mirror) missingNetwork(i vmInterface, named *object, hasPort bool) error {
	switch {
	case named == nil && hasPort:
		return transient{fmt.Errorf("%s %s was deleted, so the VM has no network; it keeps its address in case the definition returns", networkDefinitions.name, i.definition())}
	case named == nil:
		return transient{fmt.Errorf("%s %s does not exist", networkDefinitions.name, i.definition())}
	case named.err != nil:
		return fmt.Errorf("%s is invalid: %w", named, named.err)
	case named.wanted == nil && !hasPort && !named.forKvnet():
		return errForeign
	case named.wanted == nil:
		return transient{fmt.Errorf("%s has no annotation %s, and no other definition shares a network of that name", named, networkAnnotation)}
	}
	if err := m.admitNetwork(named, m.db.Snapshot().Network(i.network), false); err != nil {
		return transient{fmt.Errorf("%s is refused: %w", named, err)}
	}
	return transient{fmt.Errorf("the network of %s is not stored yet", named)}
}

func unlessForeign(named *object, err error) error {
	if named != nil && !named.forKvnet() {
		return errForeign
	}
	return err
}

// formerInterface returns the interface that would have led to the network of a stored port.
func (m *mirror) formerInterface(vm *object, p *model.Port) vmInterface {
	i := vmInterface{name: p.Origin.Part, mac: p.MAC, ids: p.InterfaceIDs, namespace: vm.Namespace, network: path.Base(p.NetworkID)}
	if n := m.db.Snapshot().Network(p.NetworkID); n != nil {
		i.namespace = cmp.Or(p.NetworkNamespace, n.Origin.Namespace, vm.Namespace)
	}
	return i
}

// transient is a reason that also occurs while objects that were applied together arrive. It becomes an
// event only if it lasts.
type transient struct{ error }

// Unwrap returns the reason.
func (t transient) Unwrap() error { return t.error }

// postponed is a valid change that needs a new pod. Its event is no warning.
type postponed struct{ error }
