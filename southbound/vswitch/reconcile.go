package vswitch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kvnet/model"
	"kvnet/southbound/bridges"
	"kvnet/southbound/externalids"
	"kvnet/southbound/ovsdb"
)

// reconcile compares the database with what is wanted and writes the difference. A
// write changes the replica, which leads to the next comparison. again is the time
// after which to compare even if nothing changes; 0 if there is no need.
func (k *Keeper) reconcile(ctx context.Context, s *ovsdb.Session, replica *ovsdb.Replica) (again time.Duration, err error) {
	k.mu.Lock()
	wanted, refresh := k.wanted, k.refresh
	k.mu.Unlock()
	v := newView(replica.Tables())
	if v == nil {
		k.publish(Host{Connected: true, Reason: "the database is empty: it is not initialized yet"})
		return 0, nil
	}
	applied := ovsdb.Atom[int64](v.root, "cur_cfg")
	if k.firstApplied == nil {
		k.firstApplied = &applied
	}
	standing, reason := k.fence.standing(v.root)
	h := Host{Connected: true, Database: string(v.root.ID), Reason: reason, Revision: wanted.revision, Interfaces: v.list(), Agent: v.agent()}
	h.Node, _ = v.root.Key("external_ids", externalids.AgentNode)
	h.EgressFault = v.egressFault()
	h.TunnelPorts = model.TunnelPorts{VXLAN: udpPort("vxlan", v.interfaces["vxlan"]), Geneve: udpPort("geneve", v.interfaces["geneve"])}
	h.LockedOut = standing == fenceLost || standing == fenceForeign
	if wanted.revision == 0 || h.LockedOut {
		readAttachedUplinks(&h, v)
	}
	if standing == fenceForeign && len(wanted.bridges) > 0 {
		k.publish(h)
		return adoptionInterval, k.adoptHost(ctx, s, v.root)
	}
	if wanted.revision == 0 || h.LockedOut {
		k.publish(h)
		return 0, nil
	}
	want, unattached := resolveUplinks(&h, marker(k.cfg.Cluster), v, wanted.bridges)
	want, nextReset := k.resetControllers(v, want)
	d := datapaths{marker(k.cfg.Cluster), v, applied != *k.firstApplied}
	steps, problems, ok := planHost(&h, d, want)
	if !ok {
		k.publish(h)
		return 0, nil
	}
	if first := handOver(d.marker, v); len(first) > 0 {
		steps = first // the rest follows with the next comparison
	} else if len(steps) > 0 {
		steps[0].operations = append(steps[0].operations, expireReport(d.marker, v, want)...)
	}
	refresh = refresh || d.inDoubt(want)
	steps, refusals, again := k.withoutRefused(steps)
	h.Problems = sortProblems(slices.Concat(problems, unattached, refusals, v.defects(want)))
	late, left := k.late(v)
	if late {
		h.Reason = "ovs-vswitchd has not applied the OVSDB configuration: is it running?"
	}
	again = earliest(again, left, nextReset)
	owned := standing == fenceHeld
	h.Settled = len(steps) == 0 && v.applied() && !d.inDoubt(want) && owned == (len(want) > 0)
	k.publish(h)

	if len(steps) == 0 && owned == (len(want) > 0) && (!owned || !refresh) {
		return again, nil
	}
	if !k.writes.Allow() {
		return time.Second / writeRate, nil
	}
	switch {
	case !owned:
		err = k.transact(ctx, s, k.fence.take(v.root)...)
	case len(steps) > 0:
		err = k.write(ctx, s, replica, steps)
	case len(want) == 0:
		err = k.transact(ctx, s, k.fence.wait(), k.fence.leave())
	default:
		k.mu.Lock()
		k.refresh = false
		k.mu.Unlock()
		err = k.transact(ctx, s, k.fence.wait(), nextConfiguration())
	}
	if errors.Is(err, errOvertaken) {
		return again, nil // the replica shows by whom
	}
	return again, err
}

// earliest returns the shortest positive delay, or 0.
func earliest(delays ...time.Duration) (first time.Duration) {
	for _, d := range delays {
		if d > 0 && (first == 0 || d < first) {
			first = d
		}
	}
	return first
}

// adoptionInterval is how often Config.Adopted is asked about the host of another cluster.
const adoptionInterval = time.Second

// adoptHost takes the host of another cluster if that is adopted. The fence only moves to a later generation,
// so two clusters that have adopted each other do not take turns.
func (k *Keeper) adoptHost(ctx context.Context, s *ovsdb.Session, root *ovsdb.Record) error {
	generation := generationOf(root)
	if k.cfg.Adopted == nil || generation >= k.cfg.Generation || !k.cfg.Adopted(generation) {
		return nil
	}
	k.log.Warn("adopting a host of another kvnet", "its_generation", generation)
	if err := k.transact(ctx, s, k.fence.adopt(root)...); !errors.Is(err, errOvertaken) {
		return err
	}
	return nil
}

// planHost is plan for a host that kvnet can serve, and notes in h what it finds. If ok is false nothing may
// be written to the host.
func planHost(h *Host, d datapaths, want []bridges.Bridge) (steps []step, problems []Problem, ok bool) {
	if len(want) == 0 {
		steps, problems = plan(d.view, string(d.marker), nil)
		return steps, problems, true
	}
	err := d.foreignOwner(d.marker, want[0])
	if err == nil {
		h.Datapath, err = d.choose(want)
	}
	if err != nil {
		h.Reason, h.Unsupported, h.Interfaces = err.Error(), true, nil // none of them is a VM's
		return nil, nil, false
	}
	if text := d.failure(want[0].Name, h.Datapath); text != "" {
		h.Reason, h.Unsupported = newProblem(want[0].Name, text).String(), true
	}
	typed, corrections := d.apply(want, h.Datapath)
	steps, problems = plan(d.view, string(d.marker), typed)
	if len(corrections) > 0 {
		steps = corrections // a bridge has one step at a time; the rest follows with the next comparison
	}
	return steps, append(problems, d.problems(want, h.Datapath)...), true
}

// lateAfter is how long ovs-vswitchd may take before the host counts as stuck.
const lateAfter = 5 * time.Second

// late reports whether ovs-vswitchd has been behind the database for too long. left is
// the time after which to look again.
func (k *Keeper) late(v *view) (late bool, left time.Duration) {
	if v.applied() {
		k.behind = time.Time{}
		return false, 0
	}
	now := time.Now()
	if k.behind.IsZero() {
		k.behind = now
	}
	left = lateAfter - now.Sub(k.behind)
	return left <= 0, left
}

// nextConfiguration makes ovs-vswitchd read its configuration, and say when it has
// done what that says (cur_cfg).
func nextConfiguration() ovsdb.Operation {
	return ovsdb.Mutate(tableRoot, []ovsdb.Mutation{{Column: "next_cfg", Mutator: "+=", Value: ovsdb.Of(1)}})
}

// errOvertaken says that another leader has taken the fence.
var errOvertaken = errors.New("another leader claimed the host first")

// transact runs a transaction that begins, or ends, with a wait for the fence.
func (k *Keeper) transact(ctx context.Context, s *ovsdb.Session, ops ...ovsdb.Operation) error {
	_, err := s.Transact(ctx, ops...)
	var refused *ovsdb.RefusedError
	if errors.As(err, &refused) && refused.Waited() {
		return errOvertaken
	}
	return err
}

// write runs the steps as one transaction, but for those after which Open vSwitch drops
// rules of others. These take longer and come last.
func (k *Keeper) write(ctx context.Context, s *ovsdb.Session, replica *ovsdb.Replica, steps []step) error {
	var together, alone []step
	for _, x := range steps {
		if x.first == nil && x.last == nil {
			together = append(together, x)
		} else {
			alone = append(alone, x)
		}
	}
	if len(together) > 0 {
		if err := k.writeTogether(ctx, s, together); err != nil {
			return err
		}
	}
	for _, x := range alone {
		if err := k.writeAlone(ctx, s, replica, x); err != nil {
			return err
		}
	}
	return nil
}

// writeAlone runs a step that gives a bridge its first controller, or takes its last one
// away.
func (k *Keeper) writeAlone(ctx context.Context, s *ovsdb.Session, replica *ovsdb.Replica, x step) error {
	over := func(err error) bool { return s.Err() != nil || ctx.Err() != nil || errors.Is(err, errOvertaken) }
	if x.first != nil {
		// The step itself follows when the bridge has a controller.
		err := k.firstController(ctx, s, replica, x.first)
		if err == nil || over(err) {
			return err
		}
		k.refuse(x, fmt.Errorf("it gets no controller, because its rules would be lost: %w", err))
		return nil
	}
	change := func() error { return k.writeTogether(ctx, s, []step{x}) }
	err := k.withoutController(ctx, s, replica, x.last, change)
	if err == nil || over(err) {
		return err
	}
	// Nobody wants the bridge any more, so it doesn't wait for better times.
	k.log.Warn("the rules of a bridge that kvnet releases may be lost", "bridge", x.bridge, "error", err)
	return change()
}

// writeTogether runs the steps as one transaction. If the database refuses it, each step
// gets one of its own, so that one bridge doesn't stop the others.
func (k *Keeper) writeTogether(ctx context.Context, s *ovsdb.Session, steps []step) error {
	ops := []ovsdb.Operation{k.fence.wait()}
	names := make([]string, len(steps))
	for i, x := range steps {
		names[i] = x.bridge
		ops = append(ops, x.operations...)
	}
	err := k.transact(ctx, s, append(ops, nextConfiguration())...)
	var refused *ovsdb.RefusedError
	switch {
	case err == nil:
		k.log.Info("updated a host's bridges", "bridges", names)
		return nil
	case !errors.As(err, &refused):
		return err
	case len(steps) == 1:
		k.refuse(steps[0], refused)
		return nil
	}
	for _, x := range steps {
		if err := k.writeTogether(ctx, s, []step{x}); err != nil {
			return err
		}
	}
	return nil
}
