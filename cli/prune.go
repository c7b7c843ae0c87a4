package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"kvnet/internal/quote"
	"kvnet/model"
	"kvnet/model/relation"
	"kvnet/model/state"
	"kvnet/northbound/api"
)

// checkComplete refuses to prune by files that may be only a part of what the user has meant.
func (m Manifest) checkComplete(namespace string) error {
	if len(m.empty) > 0 {
		return inFile(m.empty[0], errors.New("it is empty, so --prune would delete the objects that it had; if that is meant, delete the file"))
	}
	for _, file := range m.unread {
		if err := m.checkName(file); err != nil {
			return err
		}
	}
	if len(m.objects) == 0 {
		scope := "-A"
		if namespace != "" {
			scope = "-n " + quote.Operand(namespace)
		}
		return fmt.Errorf("the files have no objects, so --prune would delete all; if that is meant, use kvnet delete all --all %s", scope)
	}
	for _, dir := range m.skipped {
		err := fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return inFile(dir, err)
			case name != "." && isHidden(e.Name()) && e.IsDir():
				return fs.SkipDir
			case !e.IsDir() && isManifest(e.Name()) && !slices.Contains(m.files, absolute(dir, name)):
				return fmt.Errorf("subdirectory %s is not read, so --prune would delete the objects of its file %s; give it its own -f", printable(dir), printable(name))
			case !e.IsDir() && !isManifest(e.Name()):
				return m.checkName(filepath.Join(dir, name))
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// leftoverExtensions are what editors and merges add to the name of a file for their copy of it.
var leftoverExtensions = []string{".bak", ".orig", ".rej", ".save", ".swp", ".tmp"}

// checkName refuses a file that was not read only because of its last extension, such as ports.yaml.txt.
func (m Manifest) checkName(file string) error {
	extension := filepath.Ext(file)
	original := strings.TrimSuffix(file, extension)
	if !isManifest(filepath.Base(original)) || slices.Contains(m.files, absolute(file)) {
		return nil
	}
	isLeftover := slices.Contains(leftoverExtensions, strings.ToLower(extension)) || strings.HasSuffix(extension, "~")
	if isLeftover && slices.Contains(m.files, absolute(original)) {
		return nil
	}
	return inFile(file, fmt.Errorf("it is not read because its name ends in %s, so --prune would delete its objects; rename or remove it", printable(extension)))
}

// checkKept returns an error if an object exists, and --prune would delete it.
func (p *planner) checkKept(k *Kind, key string) error {
	if p.objects[k][key] != nil || !p.isPrunable[objectID{k, key}] {
		return nil
	}
	return fmt.Errorf("%s is not in the files, so --prune would delete it; add it to them", objectID{k, key})
}

// checkScope refuses to prune a namespace of which the files have no object, as after a typo.
func (p *planner) checkScope(changes []change) error {
	if p.namespace == "" {
		return nil
	}
	others := map[string]bool{}
	for _, c := range changes {
		if namespace := namespaceOf(p, c.after); namespace == p.namespace {
			return nil
		} else if namespace != "" {
			others[printable(model.Shown(namespace))] = true
		}
	}
	found := "their objects have no namespace"
	if len(others) > 0 {
		found = "they have objects in " + firstNames(slices.Sorted(maps.Keys(others)))
	}
	return cmp.Or(p.err, nothingChanged(fmt.Errorf("the files have no object in namespace %s, so --prune would delete all that it has; %s", printable(p.namespace), found)))
}

// loadPrunable reads the objects that the session's namespace selects. Those that do not come from Kubernetes are
// prunable. It takes them out of the plan, so that only those of the files count.
func (s Session) loadPrunable(ctx context.Context, p *planner) error {
	list, err := s.Client.Objects(ctx, s.Namespace)
	if err == nil {
		err = p.stored.load(list)
	}
	if err != nil {
		return fmt.Errorf("list the objects to prune: %w", err)
	}
	p.namespace, p.isPrunable = s.Namespace, map[objectID]bool{}
	for _, k := range WritableKinds() {
		p.stored.complete[k] = s.Namespace == "" && k != nodes
	}
	for _, o := range list {
		if k := kindNamed(o.Kind); k != nil && !o.FromKubernetes {
			id := objectID{k, o.Key}
			p.prunable, p.isPrunable[id] = append(p.prunable, version{id, p.stored.objects[k][o.Key], o.ETag}), true
			p.set(k, o.Key, nil)
		}
	}
	return nil
}

// withDeletions adds the deletions of those prunable objects that no change is about.
func (p *planner) withDeletions(changes []change) ([]change, error) {
	listed := map[objectID]bool{}
	users := map[string][]objectID{} // the floating IPs that leave a router
	for _, c := range changes {
		listed[c.objectID] = true
		if f, ok := c.before.(*api.FloatingIP); ok && c.request != nil {
			users[text(f.RouterName)] = append(users[text(f.RouterName)], c.objectID)
		}
	}
	prunable := slices.DeleteFunc(slices.Clone(p.prunable), func(v version) bool { return listed[v.objectID] })
	if err := p.checkUnused(prunable, changes); err != nil {
		return nil, err
	}
	slices.SortStableFunc(prunable, func(a, b version) int { return slices.Index(Kinds, b.kind) - slices.Index(Kinds, a.kind) })
	// What holds an address goes first, so that a full pool has room. What others refer to goes last, after its replacement.
	var first, last []change
	for _, c := range deletions(prunable) {
		switch c.kind {
		case ports, loadBalancers, floatingIPs:
			first = append(first, c)
		case routers:
			c.needs = users[c.key]
			fallthrough
		default:
			last = append(last, c)
		}
	}
	return slices.Concat(first, changes, last), p.err
}

// checkUnused refuses to prune an object that one of the files' objects names, by its name or by an address that none of them takes over.
func (p *planner) checkUnused(pruned []version, changes []change) error {
	if len(pruned) == 0 {
		return nil
	}
	written := make(map[model.Ref]*change, len(changes))
	kinds := map[model.Kind]*Kind{}
	for _, k := range WritableKinds() {
		kinds[model.Kind(k.Singular)] = k
	}
	var objects []model.Object
	for i, c := range changes {
		o := modelOf(c.after)
		for _, r := range relation.Of(o) {
			if err := p.checkKept(kinds[r.Kind], r.Key); err != nil {
				return c.invalid(fmt.Errorf("%s: %w", r.Field, err))
			}
		}
		written[model.RefOf(o)], objects = &changes[i], append(objects, o)
	}
	db, err := p.addressScopes(objects)
	if err != nil {
		return err
	}
	takenOver := map[relation.Endpoint]bool{}
	for _, o := range objects {
		for _, e := range relation.EndpointsOf(db, o) {
			takenOver[e] = true
		}
	}
	for _, v := range pruned {
		for _, e := range relation.EndpointsOf(db, modelOf(v.body)) {
			if takenOver[e] || !e.Prefix.IsSingleIP() {
				continue
			}
			for _, user := range relation.UsersOfEndpoint(db, e) {
				if c := written[model.RefOf(user)]; c != nil {
					named := relation.AddressesNamedBy(user)
					a := named[slices.IndexFunc(named, func(a relation.NamedAddress) bool { return a.Addr == e.Prefix.Addr() })]
					return c.invalid(fmt.Errorf("%s: %s is the address of %s, which is not in the files, so --prune would delete it; add it to them, or remove the address",
						a.Field, a.Addr, v.objectID))
				}
			}
		}
	}
	return nil
}

// addressScopes returns a state with those of some objects that name addresses, and with the networks and routers that say
// whose addresses those are.
func (p *planner) addressScopes(objects []model.Object) (state.Snapshot, error) {
	needed := map[model.Ref]model.Object{}
	for _, o := range objects {
		if o.Kind() == model.KindPort {
			continue
		}
		needed[model.RefOf(o)] = o
		if parent := relation.ParentOf(o); parent.Key != "" && needed[parent.Ref] == nil {
			needed[parent.Ref] = p.model(kindNamed(string(parent.Kind)), parent.Key)
		}
	}
	maps.DeleteFunc(needed, func(_ model.Ref, o model.Object) bool { return o == nil })
	db := state.New()
	if err := db.Replace(1, slices.Collect(maps.Values(needed))); err != nil {
		return state.Snapshot{}, fmt.Errorf("index the planned objects: %w", err)
	}
	return db.Snapshot(), p.err
}
