package reconcile

import (
	"context"
	"hash/maphash"
	"iter"
	"sync"
	"time"

	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/reconcile/internal/table"
)

// Session is a connection to a switch on which this server is MASTER.
// *openflow.Session implements it.
type Session interface {
	DPID() model.DPID
	Bundle(ctx context.Context, msgs []openflow.Message) error
	Send(ctx context.Context, m openflow.Message) error
	SendAll(ctx context.Context, msgs []openflow.Message) error
	Flows(ctx context.Context, q openflow.FlowQuery) ([]openflow.FlowEntry, error)
	// EachFlow hands rules on as they come, while others are still to come.
	EachFlow(ctx context.Context, q openflow.FlowQuery, f func(rules iter.Seq[*openflow.FlowStats])) error
	Groups(ctx context.Context) ([]openflow.GroupEntry, error)
	Close(reason string)
}

// hashSeed seeds the hash of cells; it differs per process and never leaves it.
var hashSeed = maphash.MakeSeed()

// target is one switch: what is claimed there and what it holds.
type target struct {
	e    *Engine
	dpid model.DPID
	stop context.CancelFunc

	signal chan struct{} // wakes the worker

	// lookupMu lets packet-ins find the claims for a cookie without mu, which is held while
	// thousands of rules are encoded. The cookie index and the claims of cells are written with
	// both locks held, and may be read with either.
	lookupMu sync.Mutex

	mu      sync.Mutex
	cells   *table.Index[cell] // by key
	groups  map[uint32]*groupCell
	cookies cookieIndex
	claims  int // of all owners, groups included

	otherClaims map[*cell][]*ruleSpec // of cells with several claims: all but the first
	outdated    map[*cell]*ruleSpec   // what the switch has acknowledged, where it is not cell.spec

	sets     map[*ruleSet]struct{}  // whose rules the switch gets
	step     uint64                 // see sharedClaim
	wasRead  bool                   // in any session, so folded rules are installed
	unfolded int                    // cells that shared rules have got since the last fold
	expected map[uint64]expectation // of the present reading
	deleted  map[uint64]struct{}    // cookies that were deleted since the last reading: their reports concern no folded rule
	room     reservation            // belongs to the worker

	dirty       dirtyCells
	dirtyGroups map[*groupCell]struct{}
	byPort      map[string]*table.Index[cell] // cells that name a port
	groupByPort map[string]map[*groupCell]struct{}
	byGroup     map[uint32]*table.Index[cell] // cells that lead to a group
	unresolved  int                           // cells and groups that wait for a port

	ports     ports
	encoder   openflow.Encoder // of encode
	session   Session
	meterless bool // the switch has refused meters in this session
	upSince   time.Time
	staged    bool   // a plan is under way that concerns the switch
	growth    int    // changed claims of the plan since the worker was last woken for them
	skipped   bool   // the worker is to be woken at its end
	synced    bool   // the switch was read in this session
	lagging   bool   // a wave has waited for it in vain
	waves     uint16 // in which it has had a part; it wraps around
	wavesOver uint16 // those of them that are over
	blocked   string
	lastError string
	orphans   map[orphan]struct{}
	strays    []stray               // copies of own rules under other keys
	orphanGrp map[uint32]flow.Group // groups of kvnet's that nobody wants
	suspects  map[uint64]struct{}   // cookies of own rules that the switch says are gone
	recheck   bool                  // suspects need a whole audit
	backoffs  map[flow.Owner]*backoff
	gen       uint64 // of the last request
	readings  uint16 // number of the last reading
	waiters   []waiter
	sched     []scheduled
	rivalry   rivalry
	zones     zones
	meters    meters
	adoptions []*adoptionRequest // asked for and not yet answered
	freed     []placed           // announcements that no longer wait, to be scheduled without t.mu
	installed int                // rules of kvnet's that the switch holds
	byTable   [256]int32         // the same by table
	groupsIn  int
	conflicts int // claims that lose
}

// orphan is a rule of kvnet's that nobody wants.
type orphan struct {
	table  uint8
	cookie uint64
}

// stray is a copy of an own rule, made by others, under another key.
type stray struct {
	key flow.Key // with port numbers
	e   openflow.EncodedRule
}

type waiter struct {
	gen uint64
	ch  chan struct{}
}

// backoff says when to try an owner again, one of whose messages the switch has refused.
type backoff struct {
	reason string
	tries  int
	until  time.Time
}

// scheduled is an ARP packet about the address of a cell's responder, to be sent at a
// time.
type scheduled struct {
	at   time.Time
	c    *cell
	kind arpKind
}

type arpKind uint8

const (
	arpAnnouncement arpKind = iota
	arpQuestion             // whether somebody else answers
	arpDefence              // somebody else does
)

func newTarget(e *Engine, d model.DPID) *target {
	return &target{
		e: e, dpid: d, signal: make(chan struct{}, 1),
		cells: table.NewIndex(keyHash), groups: map[uint32]*groupCell{}, cookies: newCookieIndex(),
		otherClaims: map[*cell][]*ruleSpec{}, sets: map[*ruleSet]struct{}{}, dirtyGroups: map[*groupCell]struct{}{},
		byPort: map[string]*table.Index[cell]{}, groupByPort: map[string]map[*groupCell]struct{}{},
		byGroup: map[uint32]*table.Index[cell]{},
		ports:   ports{}, orphans: map[orphan]struct{}{}, orphanGrp: map[uint32]flow.Group{},
		suspects: map[uint64]struct{}{}, backoffs: map[flow.Owner]*backoff{}, zones: newZones(), meters: newMeters(),
	}
}

func (t *target) wake() { pause.Wake(t.signal) }

// findCell returns the cell with the key of s, or nil.
func (t *target) findCell(s *ruleSpec) *cell {
	return t.cells.Find(uint64(s.hash), func(c *cell) bool { return c.spec.key == s.key })
}

// cellFor returns the cell with the key of s, which it makes if there is none. Only the planner may call it.
func (t *target) cellFor(s *ruleSpec) *cell {
	if c := t.findCell(s); c != nil {
		return c
	}
	if x := t.foldedAt(s); x != nil {
		return t.unfold(x)
	}
	c := &cell{t: t, spec: s}
	t.cells.Add(c)
	return c
}

// drop forgets a cell that nobody claims and the switch does not hold.
func (t *target) drop(c *cell) {
	if c.claimed || c.have || c.inflight {
		return
	}
	t.dirty.clear(c)
	t.cells.Remove(c)
}

// hold says that the switch has a cell's rule with this cookie.
func (t *target) hold(c *cell, cookie uint64) {
	if !c.have {
		c.have = true
		t.installed++
		t.byTable[c.spec.key.table]++
	}
	t.lookupMu.Lock()
	t.cookies.hold(c, cookie)
	t.lookupMu.Unlock()
}

// absent says that the switch has no rule of a cell's. A responder that went so
// is gone as well: nobody need wait for its removal.
func (t *target) absent(c *cell) {
	if !c.have {
		return
	}
	t.installed--
	t.byTable[c.spec.key.table]--
	t.lookupMu.Lock()
	t.cookies.release(c)
	t.lookupMu.Unlock()
	if a := c.haveAnn(); a != nil {
		t.freed = append(t.freed, t.e.announcer.went(responderOf(a), c)...)
	}
	c.have = false
	c.setHaveSpec(nil)
}

// setWant sets the cookie of the rule to install; 0: it is to be computed again.
func (t *target) setWant(c *cell, cookie uint64) {
	if c.want != cookie {
		t.lookupMu.Lock()
		t.cookies.setWant(c, cookie)
		t.lookupMu.Unlock()
	}
}

// all calls f for each cell.
func (t *target) all(f func(*cell)) {
	for c := range t.cells.All() {
		f(c)
	}
}

// setClaim records what an owner wants at a key and returns its cell, and whether
// anything changed. It is called by the engine with t.mu held.
func (t *target) setClaim(k key, x claim) (c *cell, changed, conflict bool) {
	return t.setSpec(t.e.specs.spec(k, x))
}

func (t *target) setSpec(s *ruleSpec) (c *cell, changed, conflict bool) {
	c, x := t.cellFor(s), s.claim
	i, ok := c.find(x.owner, x.set)
	if ok && c.claim(i).equal(x) {
		// The new spec replaces the equal one: switches that get the rule only now share it with those that have it.
		t.lookupMu.Lock()
		c.replaceClaim(i, s)
		t.lookupMu.Unlock()
		return c, false, false
	}
	t.unindex(c)
	winner := c.winner()
	var replaced *ruleSpec
	t.lookupMu.Lock()
	if ok {
		replaced = c.claim(i)
		c.replaceClaim(i, s)
	} else {
		t.claims++
		c.insertClaim(i, s)
	}
	t.lookupMu.Unlock()
	t.conflicts += c.moreConflicts(winner, replaced, s)
	t.index(c)
	t.reconsider(c, x.owner)
	t.renew(c)
	return c, true, i > 0 && c.conflict(i) || i == 0 && c.claimCount() > 1 && c.conflict(1)
}

// dropClaim removes an owner's claim.
func (t *target) dropClaim(c *cell, o flow.Owner, set uint32) {
	i, ok := c.find(o, set)
	if !ok {
		return
	}
	t.claims--
	t.unindex(c)
	winner, removed := c.winner(), c.claim(i)
	t.lookupMu.Lock()
	c.removeClaim(i)
	t.lookupMu.Unlock()
	t.conflicts += c.moreConflicts(winner, removed, nil)
	t.index(c)
	t.reconsider(c, o)
	t.renew(c)
}

// reconsider lets what was refused be tried again when an owner's claim on a cell has
// changed. The refusal of a rule that several make is laid to the first of them.
func (t *target) reconsider(c *cell, o flow.Owner) {
	delete(t.backoffs, o)
	if w := c.winner(); w != nil && w.shares() {
		delete(t.backoffs, w.owner)
	}
}

// index and unindex keep what is known across cells: those that name a port, a group or a zone.
func (t *target) index(c *cell) {
	t.eachPort(c, func(name string) { addCell(t.byPort, name, c) })
	eachGroup(c, func(id uint32) { addCell(t.byGroup, id, c) })
	t.zones.count(c, 1)
	t.meters.count(c, 1)
}

func (t *target) unindex(c *cell) {
	t.eachPort(c, func(name string) { removeCell(t.byPort, name, c) })
	eachGroup(c, func(id uint32) { removeCell(t.byGroup, id, c) })
	t.zones.count(c, -1)
	t.meters.count(c, -1)
}

func addCell[K comparable](sets map[K]*table.Index[cell], k K, c *cell) {
	set := sets[k]
	if set == nil {
		set = table.NewIndex(keyHash)
		sets[k] = set
	}
	set.Add(c)
}

func removeCell[K comparable](sets map[K]*table.Index[cell], k K, c *cell) {
	if set := sets[k]; set != nil && set.Remove(c) && set.Len() == 0 {
		delete(sets, k)
	}
}

func (t *target) eachPort(c *cell, f func(string)) {
	if w := c.winner(); w != nil {
		w.eachPort(f)
	}
}

func (s *ruleSpec) eachPort(f func(string)) {
	if n := s.key.inPort().Name; n != "" {
		f(n)
	}
	for a := range flow.Deep(s.actions) {
		if name := flow.PortOf(a).Name; name != "" {
			f(name)
		}
	}
}

// eachGroup calls f for each group that the rule of a cell leads to.
func eachGroup(c *cell, f func(uint32)) {
	if w := c.winner(); w != nil {
		for a := range flow.Deep(w.actions) {
			if g, ok := a.(flow.ToGroup); ok {
				f(g.ID)
			}
		}
	}
}

// missingOf is the port that the rule of a cell waits for, or that a group waits
// for to which it leads: a switch refuses a rule that leads to no group.
func (t *target) missingOf(c *cell) string {
	w := c.winner()
	if w == nil {
		return ""
	}
	if _, missing := t.ports.resolve(c.spec.key.inPort()); missing != "" {
		return missing
	}
	for a := range flow.Deep(w.actions) {
		if _, missing := t.ports.resolve(flow.PortOf(a)); missing != "" {
			return missing
		}
	}
	missing := ""
	eachGroup(c, func(id uint32) {
		if g := t.groups[id]; g != nil && g.missing != "" {
			missing = g.missing
		}
	})
	return missing
}

// renew says that the rule of a cell may have changed: the cookie is computed
// again when it is needed.
func (t *target) renew(c *cell) {
	t.setWant(c, 0)
	if c.missing {
		t.unresolved--
	}
	if c.missing = t.missingOf(c) != ""; c.missing {
		t.unresolved++
	}
	if !c.claimed && !c.have && !c.inflight {
		t.drop(c)
		return
	}
	t.dirty.mark(c)
}

// encode computes the rule of a cell for this switch. It is empty if there is
// nothing to install: no claim, or a port is missing. It is valid until the next
// call, and must not be changed: other switches may use the same bytes.
func (t *target) encode(c *cell) (e openflow.EncodedRule, err error) {
	if !c.claimed || c.missing {
		return e, nil
	}
	e, cookie, err := t.encoding(c)
	if err == nil {
		t.setWant(c, cookie)
	}
	return e, err
}

// encoding is encode for a claimed cell, which it does not change. The cookie is 0 if a port is missing.
func (t *target) encoding(c *cell) (e openflow.EncodedRule, cookie uint64, err error) {
	w := c.spec
	// The rule is the same on other switches, unless further owners add conjunctions to it
	// or it has to do without its meter.
	shared := w.isShared() && (!c.multiple || !w.shares()) && !t.meterless
	numbers := make([]uint32, 0, 8) // on the stack
	if shared {
		w.eachPort(func(name string) { numbers = append(numbers, t.ports[name]) })
		if known := w.encoded(numbers); known != nil {
			return known.rule, known.cookie, nil
		}
	}
	r, missing := c.stands(), ""
	r.Match.InPort, _ = t.ports.resolve(r.Match.InPort)
	if r.Actions, missing = t.ports.actions(r.Actions); missing != "" {
		return e, 0, nil
	}
	if e, err = t.encoder.Rule(r); err != nil {
		return e, 0, err
	}
	if cookie = c.want; cookie == 0 || shared {
		cookie = w.cookie(e)
	}
	if shared {
		w.keep(numbers, e, cookie)
	}
	return e, cookie, nil
}

// setPort says that a port has this number, or is gone (present false). It reports
// whether that changes a rule or group.
func (t *target) setPort(name string, number uint32, present bool) (touched bool) {
	old, had := t.ports[name]
	if had == present && (!present || old == number) {
		return false
	}
	t.unfoldPort(name)
	if present {
		t.ports[name] = number
	} else {
		delete(t.ports, name)
	}
	for c := range t.byPort[name].All() {
		// A rule whose port is gone or has another number is wrong as it is.
		c.wave = t.wavesOver
		t.renew(c)
	}
	for g := range t.groupByPort[name] {
		g.wave = t.wavesOver
		t.renewGroup(g)
	}
	return t.byPort[name].Len()+len(t.groupByPort[name]) > 0
}

// request asks the worker to send what differs and returns a channel that is
// closed when what differs now has been answered, or can't be.
func (t *target) request() <-chan struct{} {
	ch := make(chan struct{})
	t.mu.Lock()
	defer t.mu.Unlock()
	t.gen++
	if t.session == nil || t.blocked != "" {
		close(ch)
		return ch
	}
	t.waiters = append(t.waiters, waiter{t.gen, ch})
	t.wake()
	return ch
}

// answered closes the waiters of requests up to gen; called with t.mu held.
func (t *target) answered(gen uint64) {
	rest := t.waiters[:0]
	for _, w := range t.waiters {
		if w.gen <= gen {
			close(w.ch)
		} else {
			rest = append(rest, w)
		}
	}
	t.waiters = rest
	if len(rest) == 0 {
		t.lagging = false
	}
}
