package store

import (
	"context"
	"net/netip"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"kvnet/model"
	"kvnet/model/netid"
	"kvnet/model/state"
)

// holdDownWait bounds how long a write waits for the end of a hold-down.
const holdDownWait = 3 * time.Second

// holdDown adds the hold-downs of a write to its transaction, so that no later leader can miss them.
func (p *plan) holdDown(w Write) error {
	for _, h := range p.db.HoldDownsFor(w.Old, w.New) {
		if err := p.putHoldDown(h); err != nil {
			return err
		}
	}
	return nil
}

func (p *plan) putHoldDown(h *model.HoldDown) error {
	key, _ := objectKey(h.Kind(), h.Key())
	if p.objects[key] {
		return nil
	}
	p.objects[key] = true
	value, err := encodeObject(h, p.maxValue)
	if err != nil {
		return err
	}
	// It does not count as a put, because a full store must still accept deletions.
	p.ops = append(p.ops, clientv3.OpPut(key, string(value)))
	return nil
}

// overruleHoldDowns deletes the hold-downs against an object that takes back what it was granted after the store's backup.
// The installed rules are its own.
func (p *plan) overruleHoldDowns(o model.Object) {
	for _, h := range p.db.HoldDownsAgainst(o) {
		if netid.Parse(h.Identifier).IsExternal() {
			p.deleteHoldDownsLike(h)
		}
	}
}

func (p *plan) deleteHoldDownsLike(first *model.HoldDown) {
	for record := range p.db.Objects(model.KindHoldDown) { // several objects may have shared the address
		key, _ := objectKey(record.Kind(), record.Key())
		if h := record.(*model.HoldDown); h.Identifier == first.Identifier && h.Name == first.Name && !p.objects[key] {
			p.objects[key] = true
			p.delete(key)
		}
	}
}

// keepHoldDowns adds to the plan that takes a term. A leader of an older release may have given away the addresses and
// prefixes that are held down, and has not followed absent nodes, so those records go.
func (p *plan) keepHoldDowns(afterOlderRelease bool) {
	p.put(keeperKey, nil)
	if !afterOlderRelease {
		return
	}
	for _, kind := range []string{string(netid.KindAddress), string(netid.KindPrefix), model.HoldDownAbsence} {
		keys, _ := objectKey(model.KindHoldDown, kind+" ")
		p.ops = append(p.ops, clientv3.OpDelete(keys, clientv3.WithPrefix()))
	}
}

// endsSoon reports whether a hold-down waits only for connected nodes, as far as the store knows.
func endsSoon(db state.View, h *model.HoldDown) bool {
	return !h.HolderUnknown() && !slices.ContainsFunc(db.Absences(), func(absence *model.HoldDown) bool {
		return absence.MayHave(h.Identifier, h.Life)
	})
}

func (s *Store) isSandbox() bool {
	_, ok := s.engine.(*sandboxEngine)
	return ok
}

// awaitHoldDowns gives the hold-downs against an object time to end. So a script that deletes and creates objects
// gets what it would get without them.
func (s *Store) awaitHoldDowns(ctx context.Context, objects ...model.Object) {
	timeout := holdDownWait
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for len(objects) > 0 && !s.isSandbox() {
		db := s.db.Snapshot()
		holds := append(db.HoldDownsAgainst(objects[0]), prefixHoldDowns(db.View, objects[0])...)
		if !slices.ContainsFunc(holds, func(h *model.HoldDown) bool { return endsSoon(db.View, h) }) {
			objects = objects[1:]
		} else if s.db.WaitRevision(ctx, db.Revision()+1) != nil {
			return
		}
	}
}

// requestedPrefixes returns the prefixes that a router asks to route.
func requestedPrefixes(db state.View, r *model.Router) (prefixes []netip.Prefix) {
	for _, id := range r.Internal {
		if n := db.Network(id); n != nil {
			prefixes = append(prefixes, n.Prefix(), n.CIDR6)
		}
	}
	for _, route := range r.Routes {
		if route.RouteExternal {
			prefixes = append(prefixes, route.Destination)
		}
	}
	return slices.DeleteFunc(prefixes, func(p netip.Prefix) bool {
		return !p.IsValid() || p.Addr().Is4() && !r.RouteExternal || p.Addr().Is6() && !r.RouteExternal6
	})
}

// prefixHoldDowns returns the hold-downs against a router's prefixes. The leader stores one only when it has noticed
// that the former holder is gone, so those that are about to come count too.
func prefixHoldDowns(db state.View, o model.Object) (holds []*model.HoldDown) {
	r, ok := o.(*model.Router)
	if !ok {
		return nil
	}
	for _, p := range requestedPrefixes(db, r) {
		if h := db.PrefixHoldDown(r, p); h != nil {
			holds = append(holds, h)
		}
		for st := range db.RouterStatusesNear(p) {
			kept := db.RouterStatus(st.Name) != nil && slices.ContainsFunc(requestedPrefixes(db, db.Router(st.Name)), p.Overlaps)
			coming := &model.HoldDown{Meta: st.Meta, Identifier: netid.Prefix(p).String(), Holder: st.Name, Life: st.Life}
			if !kept && slices.ContainsFunc(st.Routed, p.Overlaps) && !coming.IsFor(r) {
				holds = append(holds, coming)
			}
		}
	}
	return holds
}

// changesPrefixes reports whether a write changes which prefixes a stored router asks to route.
func changesPrefixes(db state.View, w Write) bool {
	old, _ := w.Old.(*model.Router)
	next, _ := w.New.(*model.Router)
	return old != nil && next != nil && !slices.Equal(requestedPrefixes(db, old), requestedPrefixes(db, next))
}

// newClaimants returns the objects that writes create, or give another external address or other routed prefixes.
func (s *Store) newClaimants(writes ...Write) (objects []model.Object) {
	db := s.db.Snapshot()
	for _, w := range writes {
		_, had := externalAddress(w.Old)
		if _, has := externalAddress(w.New); w.Old == nil || has.IsValid() && has != had || changesPrefixes(db.View, w) {
			objects = append(objects, w.New)
		}
	}
	return objects
}

// awaitChoice is awaitHoldDowns for the object that choose makes if the hold-downs that end soon do not count.
// It returns the allocation to go on with.
func (s *Store) awaitChoice(ctx context.Context, a Allocation, choose func(state.View, Allocation) (model.Object, error)) Allocation {
	hopeful := a
	hopeful.anticipates = true
	if s.isSandbox() {
		return hopeful // nothing ends there
	}
	if db := s.db.Snapshot(); !a.Restoring && db.Len(model.KindHoldDown) > 0 {
		if o, err := choose(db.View, hopeful); err == nil {
			s.awaitHoldDowns(ctx, o)
		}
	}
	return a
}

// excludes reports whether one of some hold-downs, which may be nil, keeps a value from being allocated.
func (a Allocation) excludes(db state.View, holds ...*model.HoldDown) bool {
	return slices.ContainsFunc(holds, func(h *model.HoldDown) bool { return h != nil && (!a.anticipates || !endsSoon(db, h)) })
}

// EndHoldDowns deletes hold-downs, if t is in force and none has been written again.
func (s *Store) EndHoldDowns(ctx context.Context, t Term, holds []*model.HoldDown) (int64, error) {
	deletions := make([]Decision, len(holds))
	for i, h := range holds {
		deletions[i].Old = h
	}
	return s.Decide(ctx, t, deletions)
}
