package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"kvnet/northbound/api"
	"kvnet/northbound/internal/defaults"
)

// checkComplete refuses to prune by files that may be only a part of what the user has meant.
func (m Manifest) checkComplete() error {
	if len(m.objects) == 0 {
		return errors.New("the files have no objects, so --prune would delete all; if that is meant, use kvnet delete all --all")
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
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// loadPrunable reads the objects that the session's namespace selects. It returns those that do not come from Kubernetes,
// and takes them out of the plan, so that only those of the files count.
func (s Session) loadPrunable(ctx context.Context, p *planner) (ids []objectID, err error) {
	list, err := s.Client.Objects(ctx, s.Namespace)
	if err == nil {
		err = p.stored.load(list)
	}
	if err != nil {
		return nil, fmt.Errorf("list the objects to prune: %w", err)
	}
	p.namespace = s.Namespace
	for _, k := range WritableKinds() {
		p.stored.complete[k] = s.Namespace == "" && k != nodes
	}
	for _, o := range list {
		if k := kindNamed(o.Kind); k != nil && !o.FromKubernetes {
			ids = append(ids, objectID{k, o.Key})
			p.set(k, o.Key, nil)
		}
	}
	return ids, nil
}

// withDeletions adds the deletions of those prunable objects that no change is about.
func (p *planner) withDeletions(changes []change, prunable []objectID) ([]change, error) {
	inNamespace := func(c change) bool { return defaults.NamespaceOf(p, modelOf(c.after)) == p.namespace }
	if p.namespace != "" && !slices.ContainsFunc(changes, inNamespace) {
		return nil, nothingChanged(fmt.Errorf("the files have no object in namespace %s, so --prune would delete all that it has; "+
			"if that is meant, use kvnet delete all --all", printable(p.namespace)))
	}
	listed := map[objectID]bool{}
	users := map[string][]objectID{} // the floating IPs that leave a router
	for _, c := range changes {
		listed[c.objectID] = true
		if f, ok := c.before.(*api.FloatingIP); ok && c.request != nil {
			users[text(f.RouterName)] = append(users[text(f.RouterName)], c.objectID)
		}
	}
	prunable = slices.DeleteFunc(prunable, func(id objectID) bool { return listed[id] })
	slices.SortStableFunc(prunable, func(a, b objectID) int { return slices.Index(Kinds, b.kind) - slices.Index(Kinds, a.kind) })
	// What holds an address goes first, so that a full pool has room. What others refer to goes last, after its replacement.
	var first, last []change
	for _, c := range deletions(prunable) {
		c.before = p.stored.objects[c.kind][c.key]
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
