package switchsync

import (
	"maps"
	"slices"

	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// Counts says how much of kvnet's a switch holds.
type Counts struct {
	Rules, Groups int
	ByTable       [256]int32
}

func (c *Counts) add(table uint8, n int) {
	c.Rules += n
	c.ByTable[table] += int32(n)
}

// Status summarizes a switch.
type Status struct {
	Counts
	Connected, WasConnected bool
	Read                    bool // in this session
	Conflicts               int
	Refuses                 bool // rules or meters
	MissingPorts            []MissingPort
	Blocked, LastError      string
}

// Status returns the summary.
func (s *Syncer) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status()
}

func (s *Syncer) status() Status {
	st := Status{Counts: s.counts, Refuses: len(s.diff.backoffs) > 0 || s.diff.target.NoMeters, Blocked: s.blocked}
	if s.readIn > 0 { // until then the target lags
		st.Conflicts = s.diff.conflicts
		st.MissingPorts = slices.Collect(maps.Keys(s.diff.unresolved))
	}
	in := &s.inbox
	in.mu.Lock()
	defer in.mu.Unlock()
	st.Connected = in.link.session != nil
	st.WasConnected = in.link.number > 0
	st.Read = st.Connected && s.readIn == in.link.number
	st.LastError = in.lastError
	return st
}

// State says how far a rule has come.
type State uint8

// The states of a rule or group.
const (
	Pending State = iota
	Installed
	Refused
	Conflict
)

// Snapshot compares a switch with the last submitted version. It holds no lock.
type Snapshot struct {
	ruleset.Target
	status         Status
	diff           diff
	everRead       bool
	outdatedMeters map[uint32]bool
}

// Snapshot costs as much as the switch differs from what is wanted.
func (s *Syncer) Snapshot() *Snapshot {
	s.mu.Lock()
	v := &Snapshot{status: s.status(), diff: s.diff.clone(), everRead: s.readIn > 0, outdatedMeters: maps.Clone(s.meters.outdated)}
	s.mu.Unlock()
	if !v.everRead {
		v.Target = ruleset.Target{Version: s.Version(), Switch: v.diff.target.Switch}
		v.Ports, _ = s.env.Ports()
		v.diff = diff{} // it is only assumed
		return v
	}
	_, changed := v.diff.advance(v.diff.target.WithVersion(s.Version()), 0)
	for _, f := range changed {
		if m, ok := f.Rule().Meter(); ok {
			put(&v.outdatedMeters, m.ID, true)
		}
	}
	v.Target = v.diff.target
	return v
}

// RuleState returns the state of one of a flow's claims, and the reason for it.
func (v *Snapshot) RuleState(f *ruleset.Flow, claim ruleset.Rule) (State, string) {
	winner := f.Rule().Owner()
	limit, _ := claim.Meter()
	switch backoff, refused := v.diff.backoffs[winner]; {
	case claim.ConflictsWith(f.Rule()):
		return Conflict, "the rule of " + string(winner) + " takes precedence"
	case refused && !v.diff.installed(f):
		return Refused, backoff.reason
	case f.Missing != "":
		return Pending, "the switch has no port " + f.Missing
	case !v.status.Read || !v.diff.installed(f):
	case limit.Kbps != 0 && v.NoMeters:
		return Refused, "the switch refuses meters, so the bandwidth limit has no effect; " + meterRemedy
	case limit.Packets != 0 && v.NoMeters:
		return Refused, "the switch refuses meters, so no connection is logged; " + meterRemedy
	case limit.Kbps == 0 || !v.outdatedMeters[limit.ID]:
		return Installed, ""
	}
	return Pending, v.pendingReason()
}

// GroupState is RuleState for a group.
func (v *Snapshot) GroupState(winner, claim ruleset.GroupClaim) (State, string) {
	_, differs := v.diff.groups[claim.ID]
	switch backoff, refused := v.diff.backoffs[winner.Owner]; {
	case !claim.Equal(winner.Group):
		return Conflict, "the group of " + string(winner.Owner) + " takes precedence"
	case winner.Missing != "":
		return Pending, "the switch has no port " + winner.Missing
	case v.status.Read && !differs:
		return Installed, ""
	case refused:
		return Refused, backoff.reason
	}
	return Pending, v.pendingReason()
}

func (v *Snapshot) pendingReason() string {
	if v.status.Blocked == "" && !v.status.Connected {
		return "the switch is not connected, has another master, or waits after a restore"
	}
	return v.status.Blocked
}

// InstalledCookie returns the cookie of the rule in a flow's slot, or 0.
func (v *Snapshot) InstalledCookie(f *ruleset.Flow) uint64 {
	if v.everRead && v.diff.installed(f) {
		return f.Cookie
	}
	for cookie, r := range v.diff.removals {
		if r.Slot == f.Slot {
			return cookie
		}
	}
	return 0
}

// PendingOwners returns the owners with changes that the switch has not confirmed.
func (v *Snapshot) PendingOwners(withRemovals bool) map[flow.Owner]bool {
	owners := map[flow.Owner]bool{}
	if !v.everRead {
		for f := range v.Flows(ruleset.AllKeys) {
			owners[f.Rule().Owner()] = true
		}
	}
	for f := range v.diff.lacking {
		owners[f.Rule().Owner()] = true
	}
	for _, g := range v.diff.groups {
		if g.wanted != nil {
			owners[g.owner] = true
		}
	}
	for _, r := range v.diff.removals {
		if owner := r.Rule().Owner(); withRemovals && owner != "" {
			owners[owner] = true
		}
	}
	return owners
}

// Confirms reports whether the switch has confirmed all rules and groups of the picked owners.
func (v *Snapshot) Confirms(picks func(flow.Owner) bool) bool {
	if !v.status.Read {
		return false
	}
	for m := range v.diff.unresolved {
		if picks(m.Owner) {
			return false
		}
	}
	for owner := range v.PendingOwners(false) {
		if picks(owner) {
			return false
		}
	}
	return true
}
