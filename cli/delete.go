package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"kvnet/internal/quote"
	"kvnet/model"
	"kvnet/northbound/api"
)

// Delete deletes the objects that some names mean. It deletes none unless each name means exactly one.
func (s Session) Delete(ctx context.Context, k *Kind, names []string) error {
	s.Client.Consistent = true
	all, err := s.rowsFor(ctx, k, names)
	if err != nil {
		return err
	}
	var ids []objectID
	index := indexOf(all)
	for _, name := range names {
		switch rows := index.named(name); {
		case len(rows) > 1:
			return ambiguous(k, name, rows)
		case len(rows) == 0 && !s.IgnoreNotFound:
			return s.notFound(k, name, all)
		case len(rows) == 1:
			ids = append(ids, objectID{k, rows[0].key})
		}
	}
	warnings, err := s.namesakeWarnings(ctx, k, all, names)
	if err != nil {
		return err
	}
	for _, w := range warnings {
		s.notef("Warning: %s\n", w)
	}
	return s.deleteEach(ctx, ids)
}

// DeleteKinds deletes all objects of some kinds, those that refer to others first. Objects in a namespace
// are deleted only if the session names it, or asks for all namespaces. Those that only inherit one need neither, so that
// older scripts keep working.
func (s Session) DeleteKinds(ctx context.Context, kinds []*Kind) error {
	s.Client.Consistent = true
	var ids []objectID
	for _, k := range slices.Backward(Kinds) {
		if !slices.Contains(kinds, k) {
			continue
		}
		rows, err := s.rows(ctx, k)
		if err != nil {
			return err
		}
		for _, r := range rows {
			id := objectID{k, r.key}
			if s.Namespace == "" && !s.AllNamespaces && k.Namespaced() && r.namespace() != "" {
				return nothingChanged(fmt.Errorf("%s is in namespace %s: add -n NAMESPACE, or -A to delete in all namespaces", id, printable(r.namespace())))
			}
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		s.notef("No objects found.\n")
	}
	s.IgnoreNotFound = true
	return s.deleteEach(ctx, ids)
}

// maxNamed bounds how many objects an error names.
const maxNamed = 8

// DeleteAll deletes the objects of a manifest. Those that don't exist are an error in the end.
func (s Session) DeleteAll(ctx context.Context, m Manifest) (err error) {
	s.Client.Consistent = true
	p := s.planner(ctx)
	if m.objects, err = p.withIDs(m.objects); err != nil {
		return err
	}
	if err := p.stored.loadPorts(m.objects); err != nil {
		return err
	}
	var present []objectID
	var absent []error
	for _, o := range slices.Backward(m.objects) {
		stored, err := p.stored.one(o.kind, o.key)
		if err != nil {
			return err
		}
		if err := o.checkOwner(stored); err != nil {
			return o.invalid(err)
		}
		if stored != nil {
			present = append(present, o.objectID)
		} else if !s.IgnoreNotFound {
			absent = append(absent, notFound(o.kind, o.key))
		}
	}
	if err := s.deleteEach(ctx, present); err != nil {
		return err
	}
	if more := len(absent) - maxNamed; more > 1 {
		absent = append(absent[:maxNamed], fmt.Errorf("%d more objects do not exist", more))
	}
	return errors.Join(absent...)
}

// deleteEach deletes objects in order. It deletes none if the server says in advance that it would refuse one.
func (s Session) deleteEach(ctx context.Context, ids []objectID) error {
	return s.carryOut(ctx, deletions(ids), "Deleted")
}

// deletions returns a change for each distinct object.
func deletions(ids []objectID) (changes []change) {
	all := map[objectID]bool{}
	for _, id := range ids {
		if !all[id] {
			request := func() (api.WriteRequest, error) { return id.kind.store.DeleteRequest(id.key), nil }
			changes = append(changes, change{objectID: id, result: deleted, request: request, deletedToo: all})
			all[id] = true
		}
	}
	return changes
}

// checkOwner refuses to delete a stored object, which may be nil, that has the key of a file's object, but another VM, router or
// network. It may be another tenant's then, because names are global.
func (o object) checkOwner(stored any) error {
	var field, noun, present string
	switch x := stored.(type) {
	case *api.Port:
		written, err := ports.store.model(o.node)
		if err != nil || api.PortOf(written.(*model.Port)).SameVM(x) {
			return err
		}
		return fmt.Errorf("macAddress %s belongs to VM %q in network %q; if that port is meant, run: kvnet delete port %[1]s",
			o.key, model.Shown(x.QualifiedVMName()), model.Shown(text(x.NetworkID)))
	case *api.FloatingIP:
		field, noun, present = "routerName", "router", text(x.RouterName)
	case *api.LoadBalancer:
		field, noun, present = "networkId", "network", text(x.NetworkID)
	default:
		return nil
	}
	if written := o.node.Get(field); written == nil || written.Text == present {
		return nil
	}
	return fmt.Errorf("the stored %s of this name belongs to %s %q; if that one is meant, run: kvnet delete %[1]s %[4]s",
		o.kind.Singular, noun, model.Shown(present), quote.Operand(o.key))
}
