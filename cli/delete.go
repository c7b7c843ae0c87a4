package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/client"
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
	return s.deleteSelected(ctx, ids)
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
	return s.deleteSelected(ctx, ids)
}

// deleteSelected deletes objects in order, if they are still in the session's namespace.
func (s Session) deleteSelected(ctx context.Context, ids []objectID) error {
	stored, err := s.readVersions(ctx, ids)
	if err != nil {
		return err
	}
	db := onServer(ctx, s.Client)
	var present []version
	for _, id := range ids {
		v, ok := stored[id]
		switch {
		case !ok && s.IgnoreNotFound:
			continue
		case !ok:
			return nothingChanged(notFound(id.kind, id.key))
		case s.scope(id.kind) != "" && namespaceOf(db, v.body) != s.Namespace:
			return nothingChanged(cmp.Or(db.err, fmt.Errorf("%s has just left namespace %s", id, printable(s.Namespace))))
		}
		present = append(present, v)
	}
	return s.carryOut(ctx, deletions(present), "Deleted")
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
	var ids []objectID
	for _, o := range m.objects {
		ids = append(ids, o.objectID)
	}
	stored, err := s.readVersions(ctx, ids)
	if err != nil {
		return err
	}
	var present []version
	var absent []error
	for _, o := range slices.Backward(m.objects) {
		if v, ok := stored[o.objectID]; ok {
			if err := p.stored.checkOwner(o, v.body, s.Namespace); err != nil {
				return o.invalid(err)
			}
			present = append(present, v)
		} else if !s.IgnoreNotFound {
			absent = append(absent, notFound(o.kind, o.key))
		}
	}
	s.IgnoreNotFound = true // from here on, somebody else has deleted it
	if err := s.carryOut(ctx, deletions(present), "Deleted"); err != nil {
		return err
	}
	if more := len(absent) - maxNamed; more > 1 {
		absent = append(absent[:maxNamed], fmt.Errorf("%d more objects do not exist", more))
	}
	return errors.Join(absent...)
}

// version is a stored object as a command has read it.
type version struct {
	objectID
	body any
	etag string
}

// readVersions returns those of some objects that exist, and perhaps others.
func (s Session) readVersions(ctx context.Context, ids []objectID) (map[objectID]version, error) {
	versions, keys := map[objectID]version{}, map[*Kind][]string{}
	for _, id := range ids {
		if id.kind != nodes { // no list has their ETags
			keys[id.kind] = append(keys[id.kind], id.key)
		} else if body, etag, err := nodes.store.getWithETag(ctx, s.Client, id.key); err != nil {
			return nil, fmt.Errorf("get %s: %w", id, err)
		} else if body != nil {
			versions[id] = version{id, body, etag}
		}
	}
	for k, names := range keys {
		list, err := s.Client.SelectObjects(ctx, model.Kind(k.Singular), client.Selection{Names: names})
		if err != nil {
			return nil, fmt.Errorf("list %s: %w", k.Plural, err)
		}
		for _, o := range list {
			id := objectID{k, o.Key}
			body, err := k.store.parse(o.Object)
			if err != nil {
				return nil, fmt.Errorf("read %s: %w", id, err)
			}
			versions[id] = version{id, body, o.ETag}
		}
	}
	return versions, nil
}

// deletions returns a change for each distinct object. The server refuses it if the object was written after it was read,
// because it may be another tenant's then.
func deletions(versions []version) (changes []change) {
	all := map[objectID]bool{}
	for _, v := range versions {
		if !all[v.objectID] {
			r := v.kind.store.DeleteRequest(v.key)
			r.IfMatch = v.etag
			request := func() (api.WriteRequest, error) { return r, nil }
			changes = append(changes, change{objectID: v.objectID, result: deleted, before: v.body, request: request, deletedToo: all})
			all[v.objectID] = true
		}
	}
	return changes
}
