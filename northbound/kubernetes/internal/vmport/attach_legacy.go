package vmport

import (
	"fmt"
	"strings"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/legacy"
	"kvnet/northbound/kubernetes/internal/source"
)

func legacyAttachment(in source.Input, vm *source.Object, network, owner string) attachment {
	return attachment{network: network, owner: owner, legacy: true, confined: owner != vm.Namespace && !in.Legacy.Has(vm.Namespace)}
}

// legacyOwner returns the namespace that owns the ONOS-style network of an interface, if the VM may use it.
func legacyOwner(in source.Input, vm *source.Object, i source.Interface, hasPort bool) (string, error) {
	if strings.Contains(i.Network, "/") {
		return "", errForeign // no definition has such a name, and such ids belong to teams
	}
	named := in.At(source.NetworkDefinitions, i.Definition())
	n := in.DB.Network(i.Network)
	if n == nil {
		return "", missingNetwork(in, i, named, hasPort)
	}
	owner := legacy.DefinitionOf(in, i.Network)
	switch {
	case owner == nil && n.Origin == model.Origin{}:
		if hasPort || in.Legacy.Has(vm.Namespace) && in.Legacy.Has(i.Namespace) {
			return i.Namespace, nil
		}
		return "", unlessForeign(named, fmt.Errorf("network %s was created through REST, and only VMs in --legacy-namespaces can use such networks", n.ID))
	case owner == nil: // the network is kept although its definition is gone, or is about to be deleted
		if i.Namespace == n.Origin.Namespace && (hasPort || vm.Namespace == i.Namespace) {
			return i.Namespace, nil
		}
		return "", missingNetwork(in, i, named, hasPort)
	case owner.Namespace == i.Namespace:
		return owner.Namespace, mayUse(in, vm, owner, hasPort)
	case owner.Err != nil && hasPort: // a typo in the definition revokes nothing
		return owner.Namespace, nil
	case named == nil && (!hasPort || owner.SharesWith(vm.Namespace)):
		return "", missingNetwork(in, i, named, hasPort)
	case named != nil && !named.ForKvnet():
		return "", fmt.Errorf("%w: %w", errDenied, errForeign)
	case named != nil && !named.Copies(owner):
		return "", fmt.Errorf("%w: %s defines no network, because %s has the name %s", errDenied, named, owner, n.ID)
	case !owner.SharesWith(vm.Namespace):
		return "", notShared(vm, owner)
	}
	return owner.Namespace, nil
}

// mayUse checks a VM that names the definition of a network itself. Without sharedWith, ONOS's rule holds
// in the legacy namespaces: any VM may use any network.
func mayUse(in source.Input, vm, definition *source.Object, hasPort bool) error {
	open := definition.Terms().SharedWith == nil && (hasPort || definition.Err == nil && in.Legacy.Has(vm.Namespace))
	if open || vm.Namespace == definition.Namespace || definition.SharesWith(vm.Namespace) {
		return nil
	}
	if definition.Err != nil {
		return fmt.Errorf("%s is invalid: %w", definition, definition.Err)
	}
	return notShared(vm, definition)
}

func notShared(vm, definition *source.Object) error {
	return fmt.Errorf("%w: network %s belongs to %s, whose %s does not list namespace %s", errDenied, definition.Name, definition, source.SharedKey, vm.Namespace)
}

// missingNetwork says why the definition that an interface names, which may be nil, gives it no network.
func missingNetwork(in source.Input, i source.Interface, named *source.Object, hasPort bool) error {
	switch {
	case named == nil && hasPort:
		return source.Transient(fmt.Errorf("%s %s was deleted, so the VM has no network; it keeps its address in case the definition returns", source.NetworkDefinitions.Name, i.Definition()))
	case named == nil:
		return source.Transient(fmt.Errorf("%s %s does not exist", source.NetworkDefinitions.Name, i.Definition()))
	case named.Err != nil:
		return fmt.Errorf("%s is invalid: %w", named, named.Err)
	case named.Wanted == nil && !hasPort && !named.ForKvnet():
		return errForeign
	case named.Wanted == nil:
		return source.Transient(fmt.Errorf("%s has no annotation %s, and no other definition shares a network of that name", named, source.NetworkAnnotation))
	}
	if err := legacy.AdmitNetwork(in, named, in.DB.Network(i.Network), false); err != nil {
		return source.Transient(fmt.Errorf("%s is refused: %w", named, err))
	}
	return source.Transient(fmt.Errorf("the network of %s is not stored yet", named))
}

func unlessForeign(named *source.Object, err error) error {
	if named != nil && !named.ForKvnet() {
		return errForeign
	}
	return err
}
