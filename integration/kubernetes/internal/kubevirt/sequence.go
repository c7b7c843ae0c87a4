package kubevirt

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Step names a point of a Sequence. The methods of VM list their steps.
type Step string

// Steps of a start.
const (
	InstanceCreated Step = "instance created"
	PodCreated      Step = "pod created"
	PodScheduled    Step = "pod scheduled"
	Scheduling      Step = "phase Scheduling"
	PodListed       Step = "pod in activePods"
	Plugged         Step = "pod plugged"
	Scheduled       Step = "phase Scheduled" // the interfaces have no MAC yet
	Running         Step = "phase Running"
	Ready           Step = "Ready"
)

// Steps of a stop.
const (
	Deleting        Step = "instance has a deletionTimestamp"
	NotReady        Step = "not Ready"
	Succeeded       Step = "phase Succeeded"
	PodsDeleted     Step = "pods deleted"
	InstanceDeleted Step = "instance deleted"
)

// Steps of a migration.
const (
	WaitingForSync     Step = "phase WaitingForSync"
	Synchronized       Step = "source and receiver synchronized"
	PodUnscheduled     Step = "pod in activePods without a node"
	TargetNamed        Step = "targetNode"
	MigrationStarted   Step = "startTimestamp"
	GuestMoved         Step = "guest runs on the target" // the API does not show it yet
	TargetReady        Step = "targetNodeDomainReadyTimestamp"
	SourceNotReady     Step = "not Ready for the source pod"
	DomainUnreported   Step = "interfaces without their domain"
	DomainReported     Step = "interfaces with their domain again"
	NodeChanged        Step = "nodeName and endTimestamp"
	MigrationEnded     Step = "endTimestamp"
	Completed          Step = "completed"
	TargetLabelRemoved Step = "label of the target node removed"
	SourceEnded        Step = "source pod ended" // only now its switch ports go
	AbortRequested     Step = "abortRequested"
	Aborting           Step = "abortStatus Aborting"
	Failed             Step = "failed"
	TargetEnded        Step = "target pod ended"
)

// Steps of a change to an interface.
const (
	TemplateChanged  Step = "template changed"
	SpecChanged      Step = "instance's spec changed"
	InterfaceChanged Step = "guest's interface changed"
	StatusRemoved    Step = "interface removed from the status"
	SpecRemoved      Step = "interface removed from the instance's spec"
	TemplateRemoved  Step = "interface removed from the template"
)

// ErrRetry marks a failure after which KubeVirt or the kubelet tries again, such as a refused CNI ADD.
var ErrRetry = errors.New("to be retried")

// patience bounds a request, and the retries of a step.
const patience = 3 * time.Minute

// Sequence is what KubeVirt does for one operation. Nothing happens until its steps are run.
type Sequence struct {
	vm    *VM
	steps []step
}

type action = func(context.Context) error

type step struct {
	name Step
	do   action
}

func (v *VM) sequence(steps ...[]step) *Sequence { return &Sequence{v, slices.Concat(steps...)} }

// all runs actions in order, up to the first that fails.
func all(actions ...action) action {
	return func(ctx context.Context) error {
		for _, do := range actions {
			if err := do(ctx); err != nil {
				return err
			}
		}
		return nil
	}
}

// Done reports whether all steps have run.
func (s *Sequence) Done() bool { return len(s.steps) == 0 }

// Next makes one attempt at the next step. A step that fails stays the next.
func (s *Sequence) Next(ctx context.Context) (Step, error) {
	if s.Done() {
		return "", errors.New("no step is left")
	}
	next := s.steps[0]
	if err := next.do(ctx); err != nil {
		return next.name, fmt.Errorf("VM %s/%s, step %q: %w", s.vm.Namespace, s.vm.Name, next.name, err)
	}
	s.steps = s.steps[1:]
	return next.name, nil
}

// Through runs the steps up to and including last. It repeats a step that fails with ErrRetry.
func (s *Sequence) Through(ctx context.Context, last Step) error {
	i := slices.IndexFunc(s.steps, func(x step) bool { return x.name == last })
	if i < 0 {
		return fmt.Errorf("VM %s/%s: step %q is not ahead", s.vm.Namespace, s.vm.Name, last)
	}
	return s.run(ctx, i+1)
}

// Finish runs the remaining steps, as Through does.
func (s *Sequence) Finish(ctx context.Context) error { return s.run(ctx, len(s.steps)) }

func (s *Sequence) run(ctx context.Context, steps int) error {
	for range steps {
		if err := retry(ctx, func(ctx context.Context) error {
			_, err := s.Next(ctx)
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

func retry(ctx context.Context, do action) error {
	for deadline := time.Now().Add(patience); ; {
		err := do(ctx)
		if !errors.Is(err, ErrRetry) || time.Now().After(deadline) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(300 * time.Millisecond):
		}
	}
}
