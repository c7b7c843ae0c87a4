package legacy

import (
	"errors"
	"fmt"
	"testing"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/sourcetest"
)

func router(name string, year int) string {
	return fmt.Sprintf(`{kind: VirtualRouter, metadata: {name: %s, creationTimestamp: "%d-01-01T00:00:00Z"}, spec: {name: r, mac: "fe:00:00:00:00:01"}}`, name, year)
}

var ref = model.Ref{Kind: model.KindRouter, Key: "r"}

func TestTheOldestObjectGetsANameAndItsHolderKeepsIt(t *testing.T) {
	c := sourcetest.New(t, router("a", 2022), router("b", 2021))
	for losers := 1; losers <= 2; losers++ {
		w, findings := Plan(c.Latest(), ref, nil)
		if model.OriginOf(w.New).Name != "b" || len(source.Findings(findings)) != losers {
			t.Fatalf("%+v, with %v", w.New, findings)
		}
		c.Store(w.New)
		c.Apply(router("oldest", 2020))
	}
}

func TestAnObjectIsDeletedOnlyIfItsKindIsListedAndDefined(t *testing.T) {
	c := sourcetest.New(t)
	o := c.Apply(router("a", 2020))
	w, _ := Plan(c.Latest(), ref, nil)
	c.Store(w.New)
	c.Cache.Delete(o)
	for _, listed := range []bool{false, true} {
		for _, undefined := range []error{nil, errors.New("the CRD is gone")} {
			c.Cache.SetListed(source.Routers, listed)
			w, _ := Plan(c.Latest(), ref, func(*source.Kind) error { return undefined })
			if deleted := w.New == nil; deleted != (listed && undefined == nil) {
				t.Errorf("listed %t, %v: deleted %t", listed, undefined, deleted)
			}
		}
	}
}
