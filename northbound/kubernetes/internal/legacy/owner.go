package legacy

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"kvnet/model"
	"kvnet/model/relation"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/source"
)

// Holder returns the object of a kind that a stored object came from, or the one that has replaced it
// under the same name. It is nil if that object is gone or now defines something else.
func Holder(in source.Input, k *source.Kind, stored model.Object) *source.Object {
	if stored == nil {
		return nil
	}
	origin := model.OriginOf(stored)
	if origin.Kind != k.OriginKind() {
		return nil
	}
	o := in.ByUID(k, origin.UID)
	if o == nil && origin.Name != "" {
		o = in.At(k, origin.Path())
	}
	if o != nil && (o.Err != nil || o.Wanted != nil && o.Wanted.Key() == stored.Key()) {
		return o
	}
	return nil
}

// chooseOwner decides which object of a kind defines what is stored under a key: the one that already does,
// else the oldest that is admitted. valid is false if what is stored must not be changed to its spec.
// refused has the reasons of all objects that do not get what they define.
func chooseOwner(in source.Input, k *source.Kind, key string, stored model.Object) (winner *source.Object, valid bool, refused []error) {
	admits := func(o *source.Object, holds bool) bool {
		err := admit(in, o, stored, holds)
		if err != nil {
			refused = append(refused, o.Finding(err))
		}
		return err == nil
	}
	if winner = Holder(in, k, stored); winner != nil {
		valid = winner.Err == nil && admits(winner, true)
	}
	all := in.By(k, source.ByKey, key)
	slices.SortFunc(all, source.CompareAge)
	for _, o := range all {
		switch {
		case winner == nil:
			if valid = admits(o, false); valid {
				winner = o
			}
		case o.Path() == winner.Path():
		case k == source.NetworkDefinitions && o.Copies(winner) && winner.SharesWith(o.Namespace):
		case o.Namespace != "" && o.Namespace != winner.Namespace && !in.Legacy.Has(o.Namespace):
			refused = append(refused, o.Finding(fmt.Errorf("the name %q is in use by a %s of another namespace", key, k.Makes)))
		case source.CompareAge(winner, o) < 0:
			refused = append(refused, o.Finding(fmt.Errorf("%s %q is in use by %s, which is older", k.Makes, key, winner)))
		default:
			refused = append(refused, o.Finding(fmt.Errorf("%s %q is in use by %s, which had it first", k.Makes, key, winner)))
		}
	}
	return winner, valid, refused
}

// admit checks what an object defines against other objects. holds says that stored came from it.
func admit(in source.Input, o *source.Object, stored model.Object, holds bool) error {
	if o.Kind == source.NetworkDefinitions {
		n, _ := stored.(*model.Network)
		return AdmitNetwork(in, o, n, holds)
	}
	next := o.Wanted.Apply(stored)
	if err := model.CheckLimits(stored, next); err != nil {
		return fmt.Errorf("spec: %w", err)
	}
	return teamReference(in, next)
}

// AdmitNetwork is admit for a definition. stored may be nil.
func AdmitNetwork(in source.Input, o *source.Object, stored *model.Network, holds bool) error {
	next := o.Wanted.Apply(nil).(*model.Network)
	switch tooLarge := model.CheckLimits(stored, next); {
	case tooLarge != nil:
		return fmt.Errorf("annotation %s: %w", source.NetworkAnnotation, tooLarge)
	case !holds && !in.Legacy.Has(o.Namespace):
		return fmt.Errorf("annotation %s has no effect, because namespace %s is not in --legacy-namespaces: create a Network of kvnet.io instead", source.NetworkAnnotation, o.Namespace)
	case !holds:
		return nameIsFree(in, o)
	case source.SameSegment(stored, next) && (in.Legacy.Has(o.Namespace) || stored.Prefix() == next.Prefix()):
		return nil
	case !in.Legacy.Has(o.Namespace):
		return fmt.Errorf("type, segmentId, physicalNetwork and cidr cannot change, because namespace %s is not in --legacy-namespaces", o.Namespace)
	}
	// Of two networks with one segment the older works, so an edit could take it from a younger one.
	for _, rival := range onSegmentOf(in, next) {
		if rival.Origin.Namespace != o.Namespace || source.IsTeams(rival) {
			return fmt.Errorf("segmentId %s is in use by a network of another namespace or of kvnet.io", next.SegmentID)
		}
	}
	return nil
}

// onSegmentOf returns the other networks that have the tunnel key or VLAN of a network.
func onSegmentOf(in source.Input, n *model.Network) (out []*model.Network) {
	db := in.DB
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
func nameIsFree(in source.Input, definition *source.Object) error {
	for p := range in.DB.PortsByNetwork(definition.Name) {
		if p.Origin == (model.Origin{}) {
			continue
		}
		owner := p.NetworkNamespace
		if owner == "" {
			if !in.Listed(source.Machines) || !in.Listed(source.Instances) {
				return source.ErrUnsynced
			}
			owner = presumedOwner(in, p, definition)
		}
		if owner != definition.Namespace {
			return fmt.Errorf("the name %s is still in use by VMs of an earlier definition in namespace %s: delete them, restore that definition, or choose another name", definition.Name, owner)
		}
	}
	return nil
}

// presumedOwner stands in for the NetworkNamespace of a port that has none. It is the namespace of the
// definition that the interface names, unless that is a copy which the candidate permits.
func presumedOwner(in source.Input, p *model.Port, candidate *source.Object) string {
	o := in.VMOf(p)
	if o == nil {
		return cmp.Or(p.Origin.Namespace, candidate.Namespace) // the port is about to be deleted
	}
	for _, i := range cmp.Or(o.VM, &source.VM{}).Interfaces {
		if i.Name != p.Origin.Part || i.Network != p.NetworkID {
			continue
		}
		if named := in.At(source.NetworkDefinitions, i.Definition()); named != nil && named.Copies(candidate) && candidate.SharesWith(o.Namespace) {
			return candidate.Namespace
		}
		return i.Namespace
	}
	return o.Namespace
}

// DefinitionOf returns the NetworkAttachmentDefinition that owns a stored network, or nil. For a network
// of REST it is the oldest one that would define it.
func DefinitionOf(in source.Input, network string) *source.Object {
	n := in.DB.Network(network)
	switch {
	case n == nil:
		return nil
	case n.Origin != model.Origin{}:
		return Holder(in, source.NetworkDefinitions, n)
	}
	all := slices.DeleteFunc(in.By(source.NetworkDefinitions, source.ByKey, network), func(o *source.Object) bool { return !in.Legacy.Has(o.Namespace) })
	if len(all) == 0 {
		return nil
	}
	return slices.MinFunc(all, source.CompareAge)
}

// NetworkConflicts says what keeps a stored network from working beside the others.
func NetworkConflicts(in source.Input, id string) error {
	db := in.DB
	n := db.Network(id)
	if n == nil {
		return nil
	}
	if conflicts := diagnosis.SegmentConflicts(db, n); len(conflicts) > 0 {
		return errors.New(source.JoinFirst(conflicts))
	}
	return nil
}

// teamReference refuses an ONOS-style object that refers to an object in a team's namespace. The team
// could not see why its addresses are taken, or why its router cannot be deleted.
func teamReference(in source.Input, o model.Object) error {
	var errs []error
	for _, r := range relation.Of(o) {
		if !r.Role.Required() || r.Kind == model.KindSecurityGroup {
			continue
		}
		if target := in.DB.Get(r.Kind, r.Key); target != nil && source.IsTeams(target) && model.OriginOf(target).Namespace != "" {
			errs = append(errs, fmt.Errorf("spec: %s: %s %s belongs to namespace %s, and only objects of kvnet.io can refer to it", r.Field, r.Kind, r.Key, model.OriginOf(target).Namespace))
		}
	}
	return errors.Join(errs...)
}
