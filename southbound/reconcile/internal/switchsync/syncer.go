// Package switchsync brings one switch to the version that is wanted, and reports what the switch has confirmed.
// It knows no handler and no other switch.
//
// A Syncer keeps no record of a rule that is installed and wanted. It has a version, and the difference between that and
// the switch (diff.go). A new version changes the difference, and a bundle reduces it (send.go). Reading the switch
// computes it again, for a takeover, an audit or a repair alike (read.go). A checksum of the wanted rules spares a reading
// from computing them, and a server that does not lead keeps it too (follow.go).
package switchsync

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// Config is what the syncers of all switches share. The durations are those of reconcile.Config.
type Config struct {
	Logger *slog.Logger
	Budget *Budget
	// HeadStartEnds is when the switches without a change are read too. It is set before Run.
	HeadStartEnds time.Time

	AuditInterval                            time.Duration
	DeleteHold, AssembleHold, RefusedBackoff time.Duration

	Messages          *prometheus.CounterVec // by kind
	Bundles           prometheus.Observer
	Refusals, Repairs prometheus.Counter

	ConnectMismatches, AuditMismatches prometheus.Counter
}

// Environment tells a syncer about its switch.
type Environment interface {
	// Ports returns the switch's ports. They are unknown while it is not connected.
	Ports() (ports ruleset.Ports, known bool)
	// Assembling reports whether the other bridges of the switch's node are still to come.
	Assembling() bool
	// Urgent reports whether the switch must not wait for the transfers of ordinary ones.
	Urgent() bool
	// Blocks says why a switch with these cookies of other controllers must not be written to; empty: it may.
	Blocks(foreignCookies []uint64) string
	// Admits reports whether the switch may get its changes now. If not, it is asked again shortly.
	Admits(connectedFor time.Duration) bool
}

// admissionRetry is the time between two calls of Environment.Admits that fail.
const admissionRetry = 50 * time.Millisecond

// Syncer is the only writer of its switch.
type Syncer struct {
	cfg      *Config
	log      *slog.Logger
	env      Environment
	observer Observer
	inbox    inbox

	// These belong to the goroutine of Run, and before that to the caller of Follow.
	waiters      []chan struct{}
	room         reservation
	since        time.Time         // of the session, or of Run if that is later
	failedIn     uint64            // the number of the last session that it has given up
	loaded       bool              // diff, meters, the key counts and the observer follow the versions
	stateful     ruleset.KeyCounts // of the wanted flows
	logging      ruleset.KeyCounts // of those in flow.TableLog
	recent       *recentChange     // while following; nil: none
	firstVersion uint64            // the number of the latest version when Run began

	// mu guards the rest against readers. Only that goroutine writes it.
	mu         sync.Mutex
	diff       diff
	meters     meters
	counts     Counts
	readIn     uint64 // the number of the session in which the switch was read
	unanswered unanswered
	blocked    string
}

// New returns a syncer, which only stores what it is given until it runs.
func New(id model.DPID, c *Config, env Environment, o Observer) *Syncer {
	return &Syncer{
		cfg: c, log: c.Logger.With("switch", id), env: env, observer: o,
		inbox: inbox{signal: make(chan struct{}, 1)},
		diff:  diff{target: ruleset.Target{Switch: id}},
	}
}

// Run works until ctx ends.
func (s *Syncer) Run(ctx context.Context) {
	audit := newAuditTimer(s.cfg)
	defer audit.Stop()
	alarm := time.NewTimer(0)
	defer alarm.Stop()
	defer func() { s.cfg.Budget.installed.Add(-int64(s.counts.Rules)) }()
	defer s.inbox.close()
	s.since = time.Now()
	s.firstVersion = s.Version().Number
	for ctx.Err() == nil {
		var due *auditTimer
		select {
		case <-ctx.Done():
			return
		case <-s.inbox.signal:
		case <-alarm.C:
		case <-audit.C:
			if audit.expire() {
				due = audit
			}
		}
		before := s.counts.Rules
		if next := s.work(ctx, due); !next.IsZero() {
			alarm.Reset(max(time.Until(next), time.Millisecond))
		}
		s.cfg.Budget.installed.Add(int64(s.counts.Rules - before))
	}
}

// work does all that is due, and returns when more will be. audit is the timer of an audit that is due, or nil.
func (s *Syncer) work(ctx context.Context, audit *auditTimer) (next time.Time) {
	defer s.room.release()
	defer s.notifyWaiters()
	link := s.inbox.currentLink()
	if link.session == nil || link.number == s.failedIn {
		s.observer.Disconnected()
		s.inbox.failCalls(ErrNotConnected)
		if s.following() {
			return s.followWithoutSession(ctx)
		}
		_ = s.catchUp(ctx) // it fails only with ctx
		return time.Time{}
	}
	c := &Conn{Session: link.session, s: s, link: link}
	var err error
	switch {
	case s.readIn != link.number || audit != nil && s.blocked != "": // somebody may have removed what blocks it
		err = c.Read(ctx)
	case audit != nil && !s.diff.empty:
		err = c.auditIfRoom(ctx, audit)
	}
	if err == nil {
		next, err = c.sync(ctx)
	}
	if err != nil {
		// What the switch holds is unknown now. It is read again when it comes back.
		s.failedIn = link.number
		s.inbox.fail(link, err)
		if s.inbox.currentLink().number == link.number && !errors.Is(err, context.Canceled) {
			link.session.Close(err.Error())
		}
	}
	return next
}

func (c *Conn) sync(ctx context.Context) (next time.Time, err error) {
	s := c.s
	began := time.Now()
	if s.diff.empty { // it has given up its room if it was not admitted at once
		if err := s.reserve(ctx, s.diff.target.Len(), sendCost); err != nil {
			return time.Time{}, err
		}
	}
	for _, step := range []func(context.Context) error{c.checkRemoved, s.catchUp} {
		if err := step(ctx); err != nil {
			return time.Time{}, err
		}
	}
	if !s.env.Admits(time.Since(s.since)) {
		return time.Now().Add(admissionRetry), nil
	}
	if err := c.flush(ctx); err != nil {
		return time.Time{}, err
	}
	s.room.release()
	s.notifyWaiters()
	if err := c.serveCalls(ctx); err != nil || s.blocked != "" {
		return time.Time{}, err
	}
	if err := c.deleteUnusedMeters(ctx); err != nil {
		return time.Time{}, err
	}
	next, err = s.observer.Idle(ctx, c)
	return Earliest(next, s.nextAttempt(began)), err
}

// takeMail handles all mail but the version.
func (s *Syncer) takeMail() mail {
	m := s.inbox.take()
	s.waiters = append(s.waiters, m.waiters...)
	for _, f := range m.actions {
		f()
	}
	return m
}

// catchUp takes the latest version and ports into the difference.
func (s *Syncer) catchUp(ctx context.Context) error {
	m := s.takeMail()
	portsChanged := s.inbox.takePortsChanged()
	if !s.loaded {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.diff.target.Version = m.version
		return nil
	}
	if portsChanged {
		// No wave holds a rule whose port is gone or has another number.
		if ports, known := s.env.Ports(); known {
			s.apply(s.diff.target.WithPorts(ports), 0)
		}
	}
	if m.version.Number == s.diff.target.Number {
		return nil
	}
	change := s.diff.target.WithVersion(m.version)
	if s.following() && change.Len() >= max(LargeTransfer, m.version.Len()/2) {
		s.assume(change) // a mismatch costs less than keeping so many rules in doubt
		return nil
	}
	if err := s.reserve(ctx, change.Len(), sendCost); err != nil {
		return err
	}
	s.apply(change, m.wave)
	return nil
}

// apply changes what is wanted. The deletions that follow wait for a wave, unless that is 0.
func (s *Syncer) apply(change ruleset.Change, wave uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	former, next := s.diff.advance(change, wave)
	for _, f := range former {
		s.want(f, false)
	}
	for _, f := range next {
		s.want(f, true)
		if s.diff.installed(f) { // for another claim, or for none
			s.observer.Installed(f, true)
		}
	}
	s.logGroupConflicts(change.Groups)
}

func (s *Syncer) want(f *ruleset.Flow, wanted bool) {
	s.meters.count(f.Rule(), wanted)
	if f.Table == flow.TableLog {
		s.logging.Count(f.Rule(), wanted)
	}
	if f.Stateful {
		s.stateful.Count(f.Rule(), wanted)
	}
	if f.Missing == "" {
		s.observer.Wanted(f, wanted)
	}
	for loser := range f.Losers {
		if wanted {
			s.log.Warn("two owners have conflicting rules", "owner", loser.Owner(), "winner", f.Rule().Owner(), "rule", loser.Decode().String())
		}
		break
	}
}

func (s *Syncer) logGroupConflicts(ids []uint32) {
	for _, id := range ids {
		if claims := s.diff.target.Group(id); groupConflicts(claims) > 0 {
			s.log.Warn("two owners have conflicting groups", "winner", claims[0].Owner, "group", id)
		}
	}
}

func (s *Syncer) notifyWaiters() {
	for _, w := range s.waiters {
		close(w)
	}
	s.waiters = nil
}

// Earliest returns the earlier of two times, of which zero means never.
func Earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
