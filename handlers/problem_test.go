package handlers_test

import (
	"testing"

	"pgregory.net/rapid"

	"kvnet/handlers/all"
	"kvnet/model"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

func TestEveryProblemOfARandomStateNamesItsCause(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t)
		defer w.follower.Close()
		w.populate()
		for range 20 {
			w.step()
		}
		db := w.db.Snapshot().View
		desired.Compute(db, func(o flow.Owner, set flow.Set) {
			for _, p := range set.Problems {
				if !p.Code.Waits() || p.Code == model.CodeWaiting || p.Cause.Kind == "" {
					t.Fatalf("%s: %+v has no precise code or no cause", o, *p)
				}
				if hasField := p.Code == model.CodeIncomplete || p.Code == model.CodeTaken; hasField != (p.Field != "") {
					t.Fatalf("%s: %+v: the code does not fit the field", o, *p)
				}
				if exists := p.Cause.Key != "" && db.Get(p.Cause.Kind, p.Cause.Key) != nil; exists == (p.Code == model.CodeNotFound) {
					t.Fatalf("%s: %+v, and its cause exists: %v", o, *p, exists)
				}
			}
		}, all.Handlers()...)
	})
}
