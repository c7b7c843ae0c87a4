package kubernetes

import (
	"cmp"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The Ready condition of an instance is that of its current pod. After a migration that is a new pod, which is not
// ready at first although the guest serves without a break.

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

// unreadyTarget reports whether a guest that has migrated, and is not paused, is not ready for that reason.
func (s *vmStatus) unreadyTarget(reason string) bool {
	return s.MigrationState != nil && s.condition(conditionReady).Reason == reason && s.condition("Paused").Status != metav1.ConditionTrue
}

// ready reports whether the guest is ready. The pod's only readiness gate says that the guest is not paused, and a new
// pod gets it late.
func (s *vmStatus) ready() bool {
	return s.condition(conditionReady).Status == metav1.ConditionTrue || s.unreadyTarget("ReadinessGatesNotReady")
}

// probeDeadline returns when the probe of a migration's new pod should have passed, if that is what is missing. p may be nil.
func (s *vmStatus) probeDeadline(p *vmProbe) time.Time {
	if p == nil || !s.unreadyTarget("ContainersNotReady") || s.MigrationState.Failed {
		return time.Time{}
	}
	arrived, err := time.Parse(time.RFC3339, s.MigrationState.TargetReady)
	if err != nil {
		return time.Time{}
	}
	const defaultPeriod, margin, longest = 10, 20, 3600 // seconds; KubeVirt adds 10 to the delay
	seconds := p.InitialDelaySeconds + cmp.Or(p.PeriodSeconds, defaultPeriod)*cmp.Or(p.SuccessThreshold, 1) + margin
	return arrived.Add(time.Duration(min(seconds, longest)) * time.Second)
}
