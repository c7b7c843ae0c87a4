package cli

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"kvnet/internal/quote"
	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/model/relation"
	"kvnet/northbound/api"
)

// This file keeps a file from changing or deleting another tenant's object. Names are global, so a copy of a tenant's file may name one.

// tenant is a namespace, or else a router without one. The zero value is nobody.
type tenant struct{ namespace, router string }

func (t tenant) String() string {
	if t.namespace != "" {
		return fmt.Sprintf("namespace %q", model.Shown(t.namespace))
	}
	if t.router != "" {
		return fmt.Sprintf("router %q", model.Shown(t.router))
	}
	return "no namespace"
}

func tenantOfRouter(name string) tenant {
	if namespace := defaults.Namespace(name); namespace != "" {
		return tenant{namespace: namespace}
	}
	return tenant{router: name}
}

// tenantOfNetwork returns the namespace of a network, or else the tenant of its router.
func (x *catalog) tenantOfNetwork(id string) (tenant, error) {
	if namespace := defaults.Namespace(id); namespace != "" {
		return tenant{namespace: namespace}, nil
	}
	all, err := x.all(routers)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if slices.Contains(all[name].(*api.Router).Internal, id) {
			return tenantOfRouter(name), nil
		}
	}
	return tenant{}, err
}

// checkTenants refuses the changes if one takes a stored object from its tenant, or is outside of the command's namespace.
// All of them must be planned.
func (p *planner) checkTenants(changes []change) error {
	for _, c := range changes {
		if err := p.checkTenant(c); err != nil {
			return c.invalid(err)
		}
		if err := p.checkNamespace(c); err != nil {
			return c.invalid(err)
		}
	}
	return cmp.Or(p.stored.err, p.err)
}

// checkNamespace refuses a write to an object that is, or will be, in another namespace than the command's.
func (p *planner) checkNamespace(c change) error {
	if p.namespace == "" || c.result == unchanged {
		return nil
	}
	for _, namespace := range []string{namespaceOf(p.stored, c.before), namespaceOf(p, c.after)} {
		// The ports of all tenants may be in a provider network.
		shared := namespace == "" || namespace == model.ProviderScope && c.kind == ports
		if !shared && namespace != p.namespace {
			return fmt.Errorf("it belongs to %s, but -n selects %q; correct the file, or write it anyway with --force",
				tenant{namespace: namespace}, model.Shown(p.namespace))
		}
	}
	return nil
}

func (p *planner) checkTenant(c change) error {
	if c.result != configured {
		return nil
	}
	old := modelOf(c.before)
	owner, foreign, err := p.leavesTenant(old, modelOf(c.after))
	if err := cmp.Or(err, p.stored.err, p.err); err != nil || !foreign {
		return err
	}
	what := "the stored one"
	if port, ok := old.(*model.Port); ok {
		what = "its macAddress is that of " + model.Workload(fmt.Sprintf("%q", model.Shown(port.VMName))) + ", which"
	}
	return fmt.Errorf("%s belongs to %s; give yours another %s, or move that one with --force", what, owner, keyField(c.kind))
}

// leavesTenant reports whether a write takes an object from its tenant, and returns that.
func (p *planner) leavesTenant(old, next model.Object) (owner tenant, leaves bool, err error) {
	from, to := relation.ParentOf(old), relation.ParentOf(next)
	switch from.Kind {
	case model.KindRouter:
		owner, leaves = p.leavesRouter(old.(*model.FloatingIP), next.(*model.FloatingIP))
	case model.KindNetwork:
		namespace := defaults.NamespaceOf(p.stored, old)
		if namespace != "" && namespace != defaults.NamespaceOf(p, next) {
			return tenant{namespace: namespace}, true, nil
		}
		if namespace == "" || namespace != defaults.Namespace(to.Key) { // it may always move into a network of its own namespace
			return p.leavesNetwork(from.Key, to.Key)
		}
	default:
		if owner, renamed := leavesNamespaceByName(old, next); renamed {
			return owner, true, nil
		}
		// Tenants may share a router, so one may join or leave it. But none may take another's place.
		owner, leaves = lostTenant(old, next)
		_, gains := lostTenant(next, old)
		leaves = leaves && gains
	}
	return owner, leaves, nil
}

// leavesNamespaceByName reports whether an object with both an id and a name gets a name in another namespace than its id's.
func leavesNamespaceByName(old, next model.Object) (tenant, bool) {
	namespaceOfName := func(o model.Object) string {
		switch o := o.(type) {
		case *model.Network:
			return defaults.Namespace(o.Name)
		case *model.SecurityGroup:
			return defaults.Namespace(o.Name)
		}
		return ""
	}
	owner, named := defaults.Namespace(old.Key()), namespaceOfName(next)
	return tenant{namespace: owner}, owner != "" && named != "" && named != owner && named != namespaceOfName(old)
}

// lostTenant returns a namespace, or the lack of one, whose objects are attached to old and not to next.
func lostTenant(old, next model.Object) (tenant, bool) {
	kept := attachedNamespaces(next)
	lost := slices.DeleteFunc(attachedNamespaces(old), func(namespace string) bool { return slices.Contains(kept, namespace) })
	if len(lost) == 0 {
		return tenant{}, false
	}
	return tenant{namespace: slices.Max(lost)}, true
}

func attachedNamespaces(o model.Object) (namespaces []string) {
	for _, r := range relation.Of(o) {
		if r.Role == relation.Attached {
			namespaces = append(namespaces, defaults.Namespace(r.Key))
		}
	}
	return namespaces
}

// checkOwner refuses to delete a stored object that has the key of a file's object, but may be another tenant's. namespace is
// that of the command, if it has one.
func (x *catalog) checkOwner(o object, stored any, namespace string) error {
	written, err := o.kind.store.model(o.node)
	if err != nil {
		return err
	}
	if port, ok := stored.(*api.Port); ok && !api.PortOf(written.(*model.Port)).SameVM(port) {
		return fmt.Errorf("macAddress %s belongs to VM %q in network %q; if that port is meant, run: kvnet delete port %[1]s",
			o.key, model.Shown(port.QualifiedVMName()), model.Shown(text(port.NetworkID)))
	}
	var owner string
	old := modelOf(stored)
	lost, loses := lostTenant(old, written)
	_, gains := lostTenant(written, old)
	if parent := relation.ParentOf(old); parent != relation.ParentOf(written) {
		owner = fmt.Sprintf("%s %q", parent.Kind, model.Shown(parent.Key))
	} else if former, renamed := leavesNamespaceByName(old, written); renamed {
		owner = former.String()
	} else if loses && (gains || lost.namespace != "") {
		owner = lost.String()
	} else if own := namespaceOf(x, stored); namespace != "" && own != "" && own != namespace {
		owner = tenant{namespace: own}.String()
	}
	if owner == "" {
		return x.err
	}
	return fmt.Errorf("the stored %s of this name belongs to %s; if that one is meant, run: kvnet delete %[1]s %[3]s", o.kind.Singular, owner, quote.Operand(o.key))
}

func keyField(k *Kind) string {
	return cmp.Or(map[*Kind]string{ports: "MAC", floatingIPs: "id", networks: "networkId", securityGroups: "id"}[k], "name")
}

// leavesNetwork reports whether an object that moves between two networks leaves its tenant, and returns that.
func (p *planner) leavesNetwork(from, to string) (owner tenant, leaves bool, err error) {
	if from == to {
		return owner, false, nil
	}
	if owner, err = p.stored.tenantOfNetwork(from); err != nil {
		return owner, false, err
	}
	next, err := p.tenantOfNetwork(to)
	if err != nil || owner != (tenant{}) {
		return owner, owner != next, err
	}
	// An object in a network without a tenant is the site's, unless that network is missing, as after a typo.
	n, err := p.stored.network(from)
	return owner, n != nil && next.namespace != "", err
}

// leavesRouter is leavesNetwork for a floating IP.
func (p *planner) leavesRouter(old, next *model.FloatingIP) (owner tenant, leaves bool) {
	if old.RouterName == next.RouterName && old.FixedIP == next.FixedIP {
		return owner, false
	}
	theirs, theirsKnown := defaults.TargetNamespace(p.stored, old)
	ours, oursKnown := defaults.TargetNamespace(p, next)
	if theirs != "" || ours != "" && theirsKnown {
		return tenant{namespace: theirs}, theirs != ours && (oursKnown || old.RouterName != next.RouterName)
	}
	from, to := p.stored.Router(old.RouterName), p.Router(next.RouterName)
	if from == nil || old.RouterName == next.RouterName {
		return owner, false
	}
	// It may follow its networks to another router.
	follows := to != nil && slices.ContainsFunc(from.Internal, func(id string) bool { return slices.Contains(to.Internal, id) })
	return tenant{router: old.RouterName}, !follows
}
