package reconcile

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
)

var (
	allFlows = openflow.FlowQuery{Table: 0xff}
	ownFlows = openflow.FlowQuery{Table: 0xff, Cookie: flow.CookieMark, Mask: flow.CookieMask}
)

// sync reads everything that a switch holds when its session begins, so that only
// the difference is sent.
func (t *target) sync(ctx context.Context, s Session) error {
	t.mu.Lock()
	expected := t.size()
	t.mu.Unlock()
	room := &t.room // flush releases it, so that few switches have their missing rules unfolded at once
	err := t.reserve(ctx, room, expected, readCost)
	if err != nil {
		return err
	}
	dumpFlows, release := newDump()
	defer release()
	var flows []openflow.FlowStats
	var groups []openflow.GroupEntry
	room.during(func() { flows, groups, err = readSwitch(ctx, s, dumpFlows) })
	if err == nil {
		_, err = t.readMeters(ctx, s)
	}
	if err != nil {
		return err
	}
	now := time.Now()
	t.mu.Lock()
	if t.session != s {
		t.mu.Unlock()
		return nil
	}
	r := t.begin(flows, groups, now)
	reused, deletions := t.reusedZones(flows)
	t.mu.Unlock()
	t.announceRecent(r, now)
	return t.vacateZones(ctx, s, reused, deletions)
}

// read reads and decodes all rules and groups of a switch, those of others too.
func (t *target) read(ctx context.Context, s Session) ([]openflow.FlowEntry, []openflow.GroupEntry, error) {
	return readSwitch(ctx, s, func(ctx context.Context, s Session) ([]openflow.FlowEntry, error) { return readFlows(ctx, s, allFlows) })
}

// readSwitch reads the rules of a switch with a function, and then its groups.
func readSwitch[F any](ctx context.Context, s Session, rules func(context.Context, Session) ([]F, error)) ([]F, []openflow.GroupEntry, error) {
	flows, err := rules(ctx, s)
	if err != nil {
		return nil, nil, fmt.Errorf("read the rules of switch %s: %w", s.DPID(), err)
	}
	groups, err := readGroups(ctx, s)
	if err != nil {
		return nil, nil, fmt.Errorf("read the groups of switch %s: %w", s.DPID(), err)
	}
	return flows, groups, nil
}

// begin starts again from what was read; called with t.mu held and no message in
// flight.
func (t *target) begin(flows []openflow.FlowStats, groups []openflow.GroupEntry, now time.Time) *reading {
	t.checkOriginal(flows)
	t.loadPorts()
	clear(t.backoffs)
	clear(t.orphans)
	clear(t.orphanGrp)
	for _, g := range t.groups {
		g.inflight, g.wave = false, t.wavesOver
	}
	t.lookupMu.Lock()
	t.cookies.grow(t.cells.Len())
	t.lookupMu.Unlock()
	t.all(func(c *cell) {
		// What was known of the rules is compared with what was read, so that a
		// rule which nobody claims any more keeps its owner: if that is refused
		// again, the rule stays.
		c.inflight, c.wave = false, t.wavesOver
		t.renew(c)
		if _, err := t.encode(c); err != nil {
			t.refuse(c.winner().owner, "the rule can't be written to a switch: "+err.Error(), now)
		}
	})
	for _, g := range t.groups {
		t.renewGroup(g)
	}
	r := t.beginReading(true)
	for i := range flows {
		r.rule(&flows[i])
	}
	t.unfoldUnseen()
	t.all(r.rest)
	r.repairs += t.takeInGroups(groups)
	if t.blocked == "" {
		t.warnForeign(flows)
	}
	t.readZones(flows)
	clear(t.suspects)
	t.synced, t.recheck, t.wasRead, t.expected = true, false, true, nil
	t.rivalry.stale = t.unwanted()
	t.e.log.Debug("switch read", "switch", t.dpid, "rules", len(flows), "groups", len(groups), "to_repair", r.repairs)
	return r
}

// announceRecent announces again what was announced shortly before the switch was
// read.
func (t *target) announceRecent(r *reading, now time.Time) {
	for _, y := range r.responders {
		wait := t.e.announcer.came(y.key, t, y.c)
		if y.recent && !wait {
			t.schedule(y.c, now)
		}
	}
}

// loadPorts takes the switch's ports from the state; called with t.mu held.
func (t *target) loadPorts() {
	now := ports{}
	for p := range t.e.db.Snapshot().SwitchPorts(t.dpid) {
		now[p.Name] = p.Number
	}
	for name, number := range t.ports {
		if _, there := now[name]; !there {
			t.setPort(name, number, false)
		}
	}
	for name, number := range now {
		t.setPort(name, number, true)
	}
}

// audit compares what the switch holds of kvnet's with what it should: cookies,
// groups and meters, and with full also what the rules do.
func (t *target) audit(ctx context.Context, s Session, full bool) error {
	t.mu.Lock()
	blocked := t.blocked != ""
	t.mu.Unlock()
	if blocked {
		// Somebody may have taken the original's rules away.
		return t.sync(ctx, s)
	}
	t.mu.Lock()
	x := t.beginReading(full)
	// What the switch says is gone from now on may have been read before.
	clear(t.suspects)
	t.recheck = false
	t.mu.Unlock()
	if err := t.readOwn(ctx, s, x); err != nil {
		return fmt.Errorf("audit the rules of switch %s: %w", t.dpid, err)
	}
	groups, err := readGroups(ctx, s)
	if err != nil {
		return fmt.Errorf("audit the groups of switch %s: %w", t.dpid, err)
	}
	meters, err := t.readMeters(ctx, s)
	if err != nil {
		return err
	}
	t.mu.Lock()
	t.unfoldUnseen()
	t.expected = nil
	t.mu.Unlock()
	inTurns(&t.mu, cellsIn(t.cells), func(_ uint64, c *cell) {
		if t.session == s {
			x.rest(c)
		}
	}, nil)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.session != s {
		return nil
	}
	x.repairs += t.takeInGroups(groups) + meters
	if x.repairs > 0 {
		t.e.metrics.repairs.Add(float64(x.repairs))
		t.e.log.Warn("audit found external changes on a switch", "switch", t.dpid, "differences", x.repairs)
	}
	return nil
}

// readOwn compares kvnet's rules on the switch as they come. Neither are they all kept,
// nor does anybody wait for all of them.
func (t *target) readOwn(ctx context.Context, s Session, x *reading) error {
	return eachFlow(ctx, s, ownFlows, func(rules iter.Seq[*openflow.FlowStats]) {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.session != s {
			return
		}
		for f := range rules {
			x.rule(f)
		}
	})
}

// heal looks after own rules that the switch reported as removed.
func (t *target) heal(ctx context.Context, s Session) error {
	t.mu.Lock()
	t.unfoldRemoved()
	var ask []*cell
	for k := range t.suspects {
		if c := t.cookies.holder(k); c != nil {
			ask = append(ask, c)
		}
	}
	many := t.recheck || len(ask) > 64
	if !many {
		clear(t.suspects)
	}
	t.mu.Unlock()
	if many {
		return t.audit(ctx, s, false)
	}
	for _, c := range ask {
		// The report may be about an earlier installation of the same rule.
		t.mu.Lock()
		q := openflow.FlowQuery{Table: c.spec.key.table, Cookie: c.haveCookie, Mask: ^uint64(0)}
		t.mu.Unlock()
		found, err := readFlows(ctx, s, q)
		if err != nil {
			return fmt.Errorf("look for a removed rule on switch %s: %w", t.dpid, err)
		}
		t.mu.Lock()
		if len(found) == 0 && t.session == s && c.have && c.haveCookie == q.Cookie {
			t.e.log.Warn("restoring a rule that was removed externally", "switch", t.dpid, "owner", c.haveOwner())
			t.absent(c)
			t.dirty.mark(c)
			t.e.metrics.repairs.Inc()
		}
		t.mu.Unlock()
	}
	return nil
}

func (t *target) takeInGroups(groups []openflow.GroupEntry) (repairs int) {
	seen := make(map[uint32]bool, len(groups))
	for _, ge := range groups {
		id := ge.Group.ID
		if !ownGroup(id) {
			continue
		}
		got := ge.Group
		got.Switch = t.dpid
		if ge.DecodeErr != nil {
			got.Buckets = nil
		}
		gc := t.groups[id]
		if gc == nil {
			t.orphanGrp[id] = got
			repairs++
			continue
		}
		seen[id] = true
		if !gc.have {
			t.groupsIn++
		}
		changed := gc.have && (ge.DecodeErr != nil || !gc.got.Equal(got))
		gc.have, gc.got = true, got
		if w := gc.winner(); w != nil {
			gc.owner = w.owner
		}
		if changed {
			repairs++
		}
		gc.dirty = true
		t.dirtyGroups[gc] = struct{}{}
	}
	for id, gc := range t.groups {
		if gc.have && !seen[id] {
			gc.have = false
			t.groupsIn--
			gc.dirty = true
			t.dirtyGroups[gc] = struct{}{}
			repairs++
		}
	}
	return repairs
}

// checkOriginal blocks a switch that still holds rules of the original: nothing
// is written there before they are taken over.
func (t *target) checkOriginal(flows []openflow.FlowStats) {
	n, apps := 0, map[uint64]bool{}
	for i := range flows {
		if c := flows[i].Cookie; fromOriginal(c) {
			n++
			apps[c>>48] = true
		}
	}
	was := t.blocked
	t.blocked = ""
	if n > 0 {
		var ids []string
		for _, id := range slices.Sorted(maps.Keys(apps)) {
			ids = append(ids, fmt.Sprintf("0x%04x", id))
		}
		t.blocked = fmt.Sprintf("the switch holds %d rules of ONOS (cookies with the application id %s); it is not programmed until they are adopted (kvnet adopt)", n, strings.Join(ids, ", "))
	}
	if t.blocked != "" && was == "" {
		t.e.log.Warn("switch is not programmed", "switch", t.dpid, "reason", t.blocked)
	}
}

// warnForeign logs rules of others that kvnet's are about to replace.
func (t *target) warnForeign(flows []openflow.FlowStats) {
	var foreign []flow.Rule
	for i := range flows {
		if own(flows[i].Cookie) {
			continue
		}
		if r, ok := decodeRule(&flows[i]); ok {
			foreign = append(foreign, r)
		}
	}
	if len(foreign) == 0 {
		return
	}
	keys := map[flow.Key]*cell{}
	for _, c := range t.dirty.all() {
		if c.winner() == nil || c.missing {
			continue
		}
		keys[t.keyThere(c)] = c
	}
	for _, r := range foreign {
		if c := keys[r.Key()]; c != nil {
			t.e.log.Warn("replacing a foreign rule", "switch", t.dpid, "owner", c.winner().owner, "rule", r.String())
		}
	}
}
