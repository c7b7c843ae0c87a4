package cli

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/northbound/api"
)

// This file keeps a file from changing another tenant's object. Names are global, so a copy of a tenant's file may name one.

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
	var owner tenant
	var foreign bool
	var err error
	what := "the stored one"
	switch old := modelOf(c.before).(type) {
	case *model.Port:
		what = "its macAddress is that of " + model.Workload(fmt.Sprintf("%q", model.Shown(old.VMName))) + ", which"
		owner, foreign, err = p.leavesNetwork(old.NetworkID, text(c.after.(*api.Port).NetworkID))
	case *model.LoadBalancer:
		owner, foreign, err = p.leavesNetwork(old.NetworkID, text(c.after.(*api.LoadBalancer).NetworkID))
	case *model.Router:
		owner, foreign = replacedNamespace(old.Internal, c.after.(*api.Router).Internal)
	case *model.FloatingIP:
		owner, foreign = p.leavesRouter(old, modelOf(c.after).(*model.FloatingIP))
		err = cmp.Or(p.stored.err, p.err)
	}
	if err != nil || !foreign {
		return err
	}
	return fmt.Errorf("%s belongs to %s; give yours another %s, or move that one with --force", what, owner, keyField(c.kind))
}

func keyField(k *Kind) string {
	return cmp.Or(map[*Kind]string{ports: "MAC", floatingIPs: "id"}[k], "name")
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

// replacedNamespace reports whether a router gets the networks of one namespace in place of another's, and returns the latter.
// Tenants may share a router, so one may join or leave it.
func replacedNamespace(before, after []string) (tenant, bool) {
	lacking := func(ids, others []string) int {
		present := map[string]bool{}
		for _, id := range others {
			present[defaults.Namespace(id)] = true
		}
		return slices.IndexFunc(ids, func(id string) bool { return !present[defaults.Namespace(id)] })
	}
	lost := lacking(before, after)
	if lost < 0 || lacking(after, before) < 0 {
		return tenant{}, false
	}
	return tenant{namespace: defaults.Namespace(before[lost])}, true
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
