package source

import (
	"cmp"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The Ready condition of an instance is that of its current pod. In a migration, the old pod can end before KubeVirt
// turns to the new one, and that is not ready at first, although the guest serves without a break.

const (
	// handoverGrace is how long that may last, without the time that a readiness probe needs.
	handoverGrace = 30 * time.Second
	maxGrace      = time.Hour
)

type vmCondition struct {
	Type   string                 `json:"type"`
	Status metav1.ConditionStatus `json:"status"`
	Reason string                 `json:"reason"`
}

// vmProbe is the timing of a readiness probe.
type vmProbe struct {
	InitialDelaySeconds int64 `json:"initialDelaySeconds"`
	PeriodSeconds       int64 `json:"periodSeconds"`
	SuccessThreshold    int64 `json:"successThreshold"`
}

func (s *vmStatus) condition(name string) vmCondition {
	for _, c := range s.Conditions {
		if c.Type == name {
			return c
		}
	}
	return vmCondition{}
}

// gracePeriod returns how long the new pod of a VM with this probe, which may be nil, has to become ready.
func (p *vmProbe) gracePeriod() time.Duration {
	if p == nil {
		return handoverGrace
	}
	const defaultPeriod = 10
	seconds := p.InitialDelaySeconds + cmp.Or(p.PeriodSeconds, defaultPeriod)*cmp.Or(p.SuccessThreshold, 1)
	seconds = min(seconds, int64((maxGrace-handoverGrace)/time.Second))
	return handoverGrace + time.Duration(seconds)*time.Second
}

// graceTrigger is a state of a migration that starts a grace period.
type graceTrigger struct {
	migration string
	// arrived says that the guest runs on the target. Otherwise the trigger is that Ready is false, which
	// KubeVirt can report first.
	arrived bool
}

// MigrationGrace is the time in which an instance that is not ready stays a member of its Services.
type MigrationGrace struct {
	// denied says that the guest is paused or stops, or that it has stayed in its pod, whose condition is then right.
	denied bool
	// trigger is nil unless the instance is in such a state.
	trigger *graceTrigger
	Period  time.Duration
	// reported is when the guest arrived by the clock of a node; zero: unknown.
	reported time.Time
	// until is the end by this server's clock. startGrace sets it.
	until time.Time
}

// readReadiness reads whether an instance is ready, and what may excuse it. probe may be nil.
func (v *VM) readReadiness(s *vmStatus, probe *vmProbe, deleted bool) {
	v.ready = s.condition(ConditionReady).Status == metav1.ConditionTrue
	paused := s.condition("Paused").Status == metav1.ConditionTrue
	stops := deleted || s.Phase == PhaseSucceeded || s.Phase == PhaseFailed
	m := s.MigrationState
	v.Grace.denied = paused || stops || m != nil && m.Failed
	switch {
	case m == nil || m.Failed:
	case m.TargetReady != "" || m.Ended != "" || m.Completed:
		v.Grace.trigger = &graceTrigger{migration: m.UID, arrived: true}
		v.Grace.Period = probe.gracePeriod()
		v.Grace.reported, _ = time.Parse(time.RFC3339, cmp.Or(m.TargetReady, m.Ended)) // an invalid time is unknown
	case m.Started != "" && !v.ready:
		v.Grace.trigger = &graceTrigger{migration: m.UID}
		v.Grace.Period = handoverGrace
	}
}

// startGrace sets the end of the grace period of an instance that has just been read. previous is the
// cached object of that name, or nil. The period starts when this server sees its trigger, so clocks may differ.
// Only a server that has not seen the guest arrive, such as a new leader, must rely on the reported time.
func (o *Object) startGrace(previous *Object, now time.Time) {
	if o.VM == nil {
		return
	}
	var before MigrationGrace
	watched := o.isUpdateOf(previous)
	if watched {
		before = previous.VM.Grace
	}
	g := &o.VM.Grace
	g.until = before.until
	if g.trigger == nil || before.trigger != nil && *before.trigger == *g.trigger {
		return
	}
	start := now
	if !watched && g.trigger.arrived && g.reported.Before(now) {
		start = g.reported
	}
	if end := start.Add(g.Period); end.After(g.until) {
		g.until = end
	}
}

func (o *Object) isUpdateOf(previous *Object) bool {
	return previous != nil && previous.VM != nil && previous.UID == o.UID
}

// graceUntil returns team.VM.GraceUntil.
func (v *VM) graceUntil(now time.Time) time.Time {
	if v.ready || v.Grace.denied || !now.Before(v.Grace.until) {
		return time.Time{}
	}
	return v.Grace.until
}
