package kubernetes

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/northbound/effect"
	"kvnet/northbound/internal/lint"
)

// namespaces is a list of namespaces in which * stands for all.
type namespaces []string

func (n namespaces) has(namespace string) bool {
	return slices.Contains(n, namespace) || slices.Contains(n, "*")
}

// legacyNamespaces are the namespaces in which ONOS-style definitions count; nil: all.
type legacyNamespaces namespaces

func (l legacyNamespaces) has(namespace string) bool { return l == nil || namespaces(l).has(namespace) }

// holder returns the object of a kind that a stored object came from, or the one that has replaced it
// under the same name. It is nil if that object is gone or now defines something else.
func (m *mirror) holder(k *kind, stored model.Object) *object {
	if stored == nil {
		return nil
	}
	origin := originOf(stored)
	if origin.Kind != k.originKind() {
		return nil
	}
	o := m.objects[k].uid(origin.UID)
	if o == nil && origin.Name != "" {
		o = m.objects[k].at(origin.Path())
	}
	if o != nil && (o.err != nil || o.wanted != nil && o.wanted.Key() == stored.Key()) {
		return o
	}
	return nil
}

// claim decides which object of a kind defines what is stored under a key: the one that already does,
// else the oldest that is admitted. valid is false if what is stored must not be changed to its spec.
// refused has the reasons of all objects that do not get what they define.
func (m *mirror) claim(k *kind, key string, stored model.Object) (winner *object, valid bool, refused []error) {
	admit := func(o *object, holds bool) bool {
		err := m.admit(o, stored, holds)
		if err != nil {
			refused = append(refused, &refusal{o, err})
		}
		return err == nil
	}
	if winner = m.holder(k, stored); winner != nil {
		valid = winner.err == nil && admit(winner, true)
	}
	all := m.objects[k].by(byKey, key)
	slices.SortFunc(all, compare)
	for _, o := range all {
		switch {
		case winner == nil:
			if valid = admit(o, false); valid {
				winner = o
			}
		case o.path() == winner.path():
		case k == networkDefinitions && o.copies(winner) && winner.sharesWith(o.Namespace):
		case o.Namespace != "" && o.Namespace != winner.Namespace && !m.legacy.has(o.Namespace):
			refused = append(refused, &refusal{o, fmt.Errorf("the name %q is in use by a %s of another namespace", key, k.makes)})
		case compare(winner, o) < 0:
			refused = append(refused, &refusal{o, fmt.Errorf("%s %q is in use by %s, which is older", k.makes, key, winner)})
		default:
			refused = append(refused, &refusal{o, fmt.Errorf("%s %q is in use by %s, which had it first", k.makes, key, winner)})
		}
	}
	return winner, valid, refused
}

// admit checks what an object defines against other objects. holds says that stored came from it.
func (m *mirror) admit(o *object, stored model.Object, holds bool) error {
	if o.kind == networkDefinitions {
		n, _ := stored.(*model.Network)
		return m.admitNetwork(o, n, holds)
	}
	next := o.wanted.Apply(stored)
	if err := model.CheckLimits(stored, next); err != nil {
		return fmt.Errorf("spec: %w", err)
	}
	return m.teamReference(next)
}

// admitNetwork is admit for a definition. stored may be nil.
func (m *mirror) admitNetwork(o *object, stored *model.Network, holds bool) error {
	next := o.wanted.Apply(nil).(*model.Network)
	switch tooLarge := model.CheckLimits(stored, next); {
	case tooLarge != nil:
		return fmt.Errorf("annotation %s: %w", networkAnnotation, tooLarge)
	case !holds && !m.legacy.has(o.Namespace):
		return fmt.Errorf("annotation %s has no effect, because namespace %s is not in --legacy-namespaces: create a Network of kvnet.io instead", networkAnnotation, o.Namespace)
	case !holds:
		return m.nameIsFree(o)
	case sameSegment(stored, next) && (m.legacy.has(o.Namespace) || stored.Prefix() == next.Prefix()):
		return nil
	case !m.legacy.has(o.Namespace):
		return fmt.Errorf("type, segmentId, physicalNetwork and cidr cannot change, because namespace %s is not in --legacy-namespaces", o.Namespace)
	}
	// Of two networks with one segment the older works, so an edit could take it from a younger one.
	for _, rival := range m.onSegmentOf(next) {
		if rival.Origin.Namespace != o.Namespace || isTeams(rival) {
			return fmt.Errorf("segmentId %s is in use by a network of another namespace or of kvnet.io", next.SegmentID)
		}
	}
	return nil
}

func sameSegment(a, b *model.Network) bool {
	return a.Type == b.Type && a.SegmentID == b.SegmentID && a.PhysicalNetwork == b.PhysicalNetwork
}

// onSegmentOf returns the other networks that have the tunnel key or VLAN of a network.
func (m *mirror) onSegmentOf(n *model.Network) (out []*model.Network) {
	db := m.db.Snapshot()
	if segment, ok := n.Segment(); ok && n.Type.IsTunnel() {
		if first := db.NetworkBySegment(segment); first != nil && first.ID != n.ID {
			out = append(out, first)
		}
	}
	if n.VLAN() == 0 {
		return out
	}
	for other := range db.NetworksByVLAN(n.VLAN()) {
		if other.ID != n.ID && (other.PhysicalNetwork == n.PhysicalNetwork || other.PhysicalNetwork == "" || n.PhysicalNetwork == "") {
			out = append(out, other)
		}
	}
	return out
}

// nameIsFree refuses a definition while ports of an earlier network of its name exist that do not belong to
// it. They would otherwise end up in its network.
func (m *mirror) nameIsFree(definition *object) error {
	for p := range m.db.Snapshot().PortsByNetwork(definition.Name) {
		if p.Origin == (model.Origin{}) {
			continue
		}
		owner := p.NetworkNamespace
		if owner == "" {
			if !m.objects[machines].synced() || !m.objects[instances].synced() {
				return errUnsynced
			}
			owner = m.presumedOwner(p, definition)
		}
		if owner != definition.Namespace {
			return fmt.Errorf("the name %s is still in use by VMs of an earlier definition in namespace %s: delete them, restore that definition, or choose another name", definition.Name, owner)
		}
	}
	return nil
}

// presumedOwner stands in for the NetworkNamespace of a port that has none. It is the namespace of the
// definition that the interface names, unless that is a copy which the candidate permits.
func (m *mirror) presumedOwner(p *model.Port, candidate *object) string {
	o := m.vmOf(p)
	if o == nil {
		return cmp.Or(p.Origin.Namespace, candidate.Namespace) // the port is about to be deleted
	}
	for _, i := range cmp.Or(o.vm, &vm{}).interfaces {
		if i.name != p.Origin.Part || i.network != p.NetworkID {
			continue
		}
		if named := m.objects[networkDefinitions].at(i.definition()); named != nil && named.copies(candidate) && candidate.sharesWith(o.Namespace) {
			return candidate.Namespace
		}
		return i.namespace
	}
	return o.Namespace
}

// definitionOf returns the NetworkAttachmentDefinition that owns a stored network, or nil. For a network
// of REST it is the oldest one that would define it.
func (m *mirror) definitionOf(network string) *object {
	n := m.db.Snapshot().Network(network)
	switch {
	case n == nil:
		return nil
	case n.Origin != model.Origin{}:
		return m.holder(networkDefinitions, n)
	}
	all := slices.DeleteFunc(m.objects[networkDefinitions].by(byKey, network), func(o *object) bool { return !m.legacy.has(o.Namespace) })
	if len(all) == 0 {
		return nil
	}
	return slices.MinFunc(all, compare)
}

// networkConflicts says what keeps a stored network from working beside the others.
func (m *mirror) networkConflicts(id string) error {
	db := m.db.Snapshot()
	n := db.Network(id)
	if n == nil {
		return nil
	}
	if conflicts := effect.SegmentConflicts(db, n); len(conflicts) > 0 {
		return errors.New(some(conflicts))
	}
	return nil
}

// isTeams reports whether a stored object came from a kind of teams.
func isTeams(o model.Object) bool { return strings.Contains(originOf(o).Kind, ".") }

// teamReference refuses an ONOS-style object that refers to an object in a team's namespace. The team
// could not see why its addresses are taken, or why its router cannot be deleted.
func (m *mirror) teamReference(o model.Object) error {
	var errs []error
	for _, r := range lint.References(o) {
		if target := m.db.Snapshot().Get(r.Kind, r.Key); target != nil && isTeams(target) && originOf(target).Namespace != "" {
			errs = append(errs, fmt.Errorf("spec: %s: %s %s belongs to namespace %s, and only objects of kvnet.io can refer to it", r.Field, r.Kind, r.Key, originOf(target).Namespace))
		}
	}
	return errors.Join(errs...)
}
