package kubernetes

import (
	"iter"
	"maps"
	"reflect"
	"slices"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/team"
)

// This file turns changes into the subjects of teams.

func teamSubjects(refs []team.Ref) (out []subject) {
	for _, ref := range refs {
		out = append(out, teamSubject(ref))
	}
	return out
}

// changed returns what to reconcile after any watched object has changed. was or is may be nil.
func (t *teams) changed(was, is *object) (out []subject) {
	if was != nil && is != nil && was.UID == is.UID && sameForTeams(was, is) {
		return nil
	}
	translator := t.translator()
	for _, o := range []*object{was, is} {
		switch parsed := teamObject(o); {
		case o == nil:
		case parsed != nil:
			out = append(append(out, teamSubjects(translator.AffectedByObject(parsed.Ref))...), t.usersOf(parsed)...)
		case o.kind == namespaceKind:
			out = append(append(out, teamSubjects(translator.UsersOfExternal(o.Name))...), t.portsWhere(byNamespace, o.Name, nil)...)
			for _, provider := range translator.Cluster.List(team.KindProviderNetwork, "") {
				out = append(out, definitionSubject(o.Name, provider.Name))
				if n := translator.Provider(provider.Name); n != nil && n.ExternalIPv4 {
					out = append(out, teamSubject(provider.Ref)) // it warns of several namespaces
				}
			}
		case o.kind == nodes:
			out = append(out, t.egressProviders()...)
		case o.kind == networkDefinitions:
			out = append(out, definitionSubject(o.Namespace, o.Name))
		case o.vm != nil:
			out = append(out, teamSubjects(translator.AffectedByVM(o.Namespace, o.vm.labels))...)
			if template := t.objects[machines].at(o.path()); template != nil && template.vm != nil {
				out = append(out, teamSubjects(translator.AffectedByVM(o.Namespace, template.vm.labels))...)
			}
		}
	}
	return out
}

// sameForTeams reports whether two versions of an object differ in nothing that teams read, as after the
// write of a status.
func sameForTeams(a, b *object) bool {
	switch {
	case a.kind == namespaceKind:
		return maps.Equal(a.Labels, b.Labels)
	case a.kind == nodes:
		return slices.Equal(a.prefixes, b.prefixes)
	case a.vm != nil && b.vm != nil:
		return reflect.DeepEqual(teamVM(a), teamVM(b)) && slices.Equal(a.vm.podInterfaces, b.vm.podInterfaces) &&
			slices.Equal(a.vm.ignoredWarnings, b.vm.ignoredWarnings)
	case a.kind.resource.Group == team.Group:
		return a.Generation == b.Generation
	}
	return false
}

// usersOf returns the ports and NetworkAttachmentDefinitions that depend on an object's spec.
func (t *teams) usersOf(o *team.Object) []subject {
	switch o.Kind {
	case team.KindNetwork, team.KindProviderNetwork:
		return t.usersOfNetwork(o.Ref)
	case team.KindSecurityGroup:
		out := portSubjects(t.db.Snapshot().PortsByGroup(o.ID()))
		if spec, ok := o.Spec.(*team.SecurityGroupSpec); ok {
			out = append(out, t.portsWhere(byNamespace, o.Namespace, func(v *vm) bool { return spec.VMSelector.Selects(v.labels) })...)
		}
		return out
	}
	return nil
}

func (t *teams) usersOfNetwork(ref team.Ref) []subject {
	out := t.portsWhere(byNetwork, ref.Name, func(v *vm) bool {
		return ref.Kind == team.KindProviderNetwork || v.attachesIn(ref.Namespace)
	})
	out = append(out, portSubjects(t.db.Snapshot().PortsByNetwork(ref.ID()))...) // also those of invalid VMs
	if ref.Kind == team.KindNetwork {
		return append(out, definitionSubject(ref.Namespace, ref.Name))
	}
	for _, namespace := range t.objects[namespaceKind].ListKeys() {
		out = append(out, definitionSubject(namespace, ref.Name))
	}
	return out
}

// attachesIn reports whether the VM names a definition of a namespace.
func (v *vm) attachesIn(namespace string) bool {
	for _, i := range v.interfaces {
		if i.namespace == namespace {
			return true
		}
	}
	return false
}

// portsWhere returns the subjects of the VMs that an index has under a key, and that pass a filter if there is one.
func (t *teams) portsWhere(index, key string, filter func(*vm) bool) (out []subject) {
	for _, k := range []*kind{machines, instances} {
		for _, o := range t.objects[k].by(index, key) {
			if filter == nil || o.vm != nil && filter(o.vm) {
				out = append(out, o.subjects()...)
			}
		}
	}
	return out
}

func portSubjects(ports iter.Seq[*model.Port]) (out []subject) {
	for p := range ports {
		out = append(out, subjectOf(p))
	}
	return out
}

// stored returns what to reconcile after a change in the store.
func (t *teams) stored(c model.Change) []subject {
	translator := t.translator()
	refs := translator.AffectedByStored(c)
	for _, p := range model.Versions[*model.Port](c) {
		var labels team.Labels
		if o := t.vmOf(p); o != nil && o.vm != nil {
			labels = o.vm.labels
		}
		refs = append(refs, translator.AffectedByPort(p, labels)...)
	}
	out := append(teamSubjects(refs), t.waitersFor(c)...)
	if slices.ContainsFunc(model.Versions[*model.Node](c), (*model.Node).HasNodeEgress) ||
		slices.ContainsFunc(model.Versions[*model.Network](c), (*model.Network).IsNodeEgress) {
		out = append(out, teamSubject(defaultEgress))
	}
	switch ref, ok := team.RefOf(team.Key{Kind: c.Kind, ID: c.Key}); {
	case !ok:
	case c.Kind == model.KindNetwork:
		out = append(out, t.usersOfNetwork(ref)...)
	case ref.Kind == team.KindSecurityGroup && (c.Old == nil || c.New == nil):
		out = append(out, portSubjects(t.db.Snapshot().PortsByGroup(c.Key))...)
		if o := translator.Cluster.Get(ref); o != nil {
			out = append(out, t.usersOf(o)...)
		}
	}
	return out
}

// listed returns what to reconcile after the first list of a kind, or when it turns out to be absent.
func (t *teams) listed(k *kind) (out []subject) {
	if k.parse == nil && k != networkDefinitions && k.makes != model.KindPort && k != nodes {
		return nil
	}
	out = []subject{teamSubject(defaultEgress)}
	translator := t.translator()
	for name := range teamKinds {
		for _, o := range translator.Cluster.List(name, "") {
			if out = append(out, teamSubject(o.Ref)); name == team.KindNetwork || name == team.KindProviderNetwork {
				out = append(out, t.usersOfNetwork(o.Ref)...)
			}
		}
	}
	for _, kind := range model.WantedKinds {
		for _, id := range translator.DB.Keys(kind) {
			if ref, ok := team.RefOf(team.Key{Kind: kind, ID: id}); ok {
				out = append(out, teamSubject(ref))
			}
		}
	}
	for _, o := range t.objects[networkDefinitions].in("") {
		if isGenerated(o) {
			out = append(out, definitionSubject(o.Namespace, o.Name))
		}
	}
	return out
}
