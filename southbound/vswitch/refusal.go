package vswitch

import (
	"reflect"
	"time"

	"kvnet/southbound/ovsdb"
)

// refusal is a step that failed. The same is tried again after a growing time.
type refusal struct {
	operations []ovsdb.Operation
	first      bool // the step is to give the bridge its first controller
	text       string
	until      time.Time
	wait       time.Duration
}

// Bounds of the time for which a refused step is set aside.
const (
	refusedMin = time.Second
	refusedMax = time.Minute
)

// of reports whether the step is the one that failed.
func (r *refusal) of(s step) bool {
	return r.first && s.first != nil || reflect.DeepEqual(r.operations, s.operations)
}

// refuse sets a step aside.
func (k *Keeper) refuse(s step, err error) {
	r := k.refused[s.bridge]
	if r == nil || !r.of(s) {
		r = &refusal{operations: s.operations, first: s.first != nil, wait: refusedMin / 2}
		k.refused[s.bridge] = r
		k.log.Warn("cannot configure a host's bridge", "bridge", s.bridge, "error", err)
	}
	r.text = err.Error()
	r.wait = min(2*r.wait, refusedMax)
	r.until = time.Now().Add(r.wait)
	k.wake() // the problem is to be told
}

// withoutRefused leaves out the steps that are set aside. again is the time until the
// first of them is tried again.
func (k *Keeper) withoutRefused(steps []step) (rest []step, problems []Problem, again time.Duration) {
	still := map[string]*refusal{}
	for _, s := range steps {
		r := k.refused[s.bridge]
		if r == nil || !r.of(s) {
			rest = append(rest, s)
			continue
		}
		still[s.bridge] = r
		problems = append(problems, newProblem(s.bridge, r.text)) // until it goes well
		left := time.Until(r.until)
		if left <= 0 {
			rest = append(rest, s)
			continue
		}
		if again == 0 || left < again {
			again = left
		}
	}
	k.refused = still
	return rest, problems, again
}
