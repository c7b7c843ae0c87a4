package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"kvnet/internal/pause"
	"kvnet/internal/quote"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/api/lint"
	"kvnet/northbound/client"
)

// DryRun says how far apply and delete go. With either kind of dry run they write nothing.
type DryRun string

// The values of DryRun. The zero value writes.
const (
	// DryRunClient checks files without a server.
	DryRunClient DryRun = "client"
	// DryRunServer also compares them with the server's objects.
	DryRunServer DryRun = "server"
)

// Apply creates or replaces the objects of a manifest. It writes none if the server says in advance that it
// would refuse one.
func (s Session) Apply(ctx context.Context, m Manifest) error {
	s.Client.Consistent = true
	if len(m.objects) == 0 && !s.Prune {
		fmt.Fprintln(s.Err, "The manifest lists no objects.")
	}
	if s.DryRun == DryRunClient {
		objects, err := emptyPlanner().withIDs(m.objects)
		if err := cmp.Or(m.checkPools(), err); err != nil {
			return err
		}
		for _, o := range objects {
			alone, err := o.kind.store.model(o.node)
			if err != nil {
				return fmt.Errorf("check %s: %w", o.objectID, err)
			}
			warnings := lint.Alone(alone).Strings()
			if err := model.CheckLimits(nil, alone); err != nil {
				warnings = append(warnings, fmt.Sprintf("%v: the server refuses that, unless the stored object is as large", err))
			}
			if err := s.report(o, "valid", warnings); err != nil {
				return err
			}
		}
		return nil
	}
	return s.planAndWrite(ctx, m)
}

const (
	maxPlans = 5
	// replanDelay grows with each plan. It lets the server catch up with the write that came first.
	replanDelay = 50 * time.Millisecond
)

// planAndWrite applies a manifest. If another client takes the default id of a floating IP first, it plans the rest again.
func (s Session) planAndWrite(ctx context.Context, m Manifest) error {
	done := map[objectID]bool{}
	written := false
	for plans := 1; ; plans++ {
		changes, err := s.plan(ctx, m)
		if err == nil {
			changes = slices.DeleteFunc(changes, func(c change) bool { return done[c.objectID] })
			err = s.carryOut(ctx, changes, "Applied")
		}
		if u, ok := errors.AsType[unchangedError](err); ok && written {
			err = u.cause
		}
		lost := slices.IndexFunc(changes, change.mayHaveLostID)
		if lost < 0 {
			return err
		}
		if plans == maxPlans || !pause.For(ctx, time.Duration(plans)*replanDelay) {
			// The conflict may have another cause, such as a full pool. Then err says enough.
			if other, _ := client.FloatingIPs.Get(ctx, s.Client, changes[lost].key); other != nil {
				return fmt.Errorf("%w\nAnother client took that id at the same time: apply the file again", err)
			}
			return err
		}
		for _, c := range changes {
			done[c.objectID] = c.done
			written = written || c.done && c.request != nil && s.DryRun == ""
		}
	}
}

// carryOut has the server try some changes, and then writes and reports them one by one.
func (s Session) carryOut(ctx context.Context, changes []change, verb string) error {
	if err := s.try(ctx, changes); err != nil {
		return err
	}
	progress := s.startProgress(verb)
	defer progress.clear()
	written := false
	for i := range changes {
		c := &changes[i]
		warnings := c.expected
		if c.request != nil && s.DryRun == "" {
			var err error
			warnings, err = s.write(ctx, c)
			c.failure = err
			refusal, refused := errors.AsType[*client.Refusal](err)
			switch {
			case s.ignores(c, err):
				continue
			case refused && !written && refusal.Status == http.StatusForbidden:
				return s.untried(err)
			case refused && !written && refusal.Status < http.StatusInternalServerError:
				return s.refused(ctx, c, refusal)
			case err != nil:
				return s.explain(ctx, c, err)
			}
			written = true
		}
		if c.kind == firewallPolicies {
			warnings = withoutPlannedPorts(warnings, changes[i:])
		}
		warnings = c.withFinalPeerings(warnings)
		progress.clear()
		if err := s.report(c.object, c.result, warnings); err != nil {
			return err
		}
		c.done = true
		progress.show(i+1, len(changes))
	}
	return nil
}

func (s Session) write(ctx context.Context, c *change) (warnings []string, err error) {
	if err := s.fetchFixedIP(ctx, c); err != nil {
		return nil, err
	}
	r, err := c.request()
	if err != nil {
		return nil, err
	}
	return s.Client.Send(ctx, r)
}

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
			changes = append(changes, change{object: object{objectID: id}, result: deleted, request: request, deletedToo: all})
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

// warn prints the warnings about an object's file, and then the other ones of the server.
func (s Session) warn(o object, ofServer []string) {
	for _, w := range o.warnings {
		s.notef("Warning: %s: %s (line %d of %s)\n", o.name(), printable(w), lineOf(o.node, w), printable(model.Shown(o.file)))
	}
	for _, w := range ofServer {
		if !slices.Contains(o.warnings, w) {
			s.notef("Warning: %s: %s\n", o.name(), printable(w))
		}
	}
}

func (s Session) report(o object, result string, warnings []string) error {
	s.warn(o, warnings)
	switch {
	case s.Format == Name:
		return s.print(o.name() + "\n")
	case s.Format.structured():
		return s.printDocument(struct {
			DryRun DryRun `json:"dryRun,omitempty"`
			Key    string `json:"key"`
			Kind   string `json:"kind"`
			Result string `json:"result"`
		}{s.DryRun, o.key, o.kind.Singular, result})
	case s.DryRun != "":
		result += " (dry run)"
	}
	return s.print(o.name() + " " + result + "\n")
}
