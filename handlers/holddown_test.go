package handlers_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/handlers"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/model/state"
)

// identifier is something that tells the packets of tenants apart. Its values are numbered.
type identifier struct {
	object func(tenant string, value byte) model.Object
	uses   func(db state.View, tenant string, value byte) bool
}

func segmentIdentifier(kind model.NetworkType) identifier {
	return identifier{
		func(tenant string, value byte) model.Object {
			n := handlertest.Network(kind, tenant, fmt.Sprint(value), "10.0.0.0/24")
			n.Strict = true
			return n
		},
		func(db state.View, tenant string, value byte) bool {
			segment, problem := handlers.SegmentOn(db, "w1", tenant)
			return problem == nil && byte(segment) == value
		},
	}
}

var identifiers = map[string]identifier{
	"segment id": segmentIdentifier(model.NetworkVXLAN),
	"VLAN id":    segmentIdentifier(model.NetworkVLAN),
	"router MAC": {
		func(tenant string, value byte) model.Object {
			r := handlertest.Router(tenant, tenant)
			r.MAC = model.MAC{2, 5: value}
			return r
		},
		func(db state.View, tenant string, value byte) bool {
			return handlers.SiteOf(db, tenant).MAC == model.MAC{2, 5: value}
		},
	},
}

func TestAnIdentifierIsUnusedBetweenTwoTenants(t *testing.T) {
	const holdDown = 3 * time.Second
	// A step gives a tenant a value, deletes its object with 0, or waits a second with ".". Only red and blue have ports.
	for name, c := range map[string]struct{ steps, meanwhile, finally string }{
		"the older takes it":        {"red=2 blue=1 red=1", "", "red"},
		"the older gives it up":     {"red=1 blue=1 red=2", "", "blue"},
		"the older is deleted":      {"red=1 blue=1 red=0", "", "blue"},
		"a new object follows":      {"red=1 red=0 blue=1", "", "blue"},
		"two are renumbered":        {"red=1 blue=2 red=3 blue=1", "", "blue"},
		"the holder leaves twice":   {"red=1 blue=1 red=2 . red=1 . red=2", "", "blue"},
		"an edit is undone at once": {"red=2 blue=1 red=1 red=2", "blue", "blue"},
		"the younger asks for it":   {"red=1 blue=2 blue=1", "red", "red"},
		"the holder is made again":  {"red=1 red=0 red=1", "red", "red"},
		"an unused one is deleted":  {"idle=1 idle=0 red=1", "red", "red"},
	} {
		for kind, id := range identifiers {
			t.Run(name+"/"+kind, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l := handlertest.New(t)
					l.Put(handlertest.Node(model.NodeWorker, "w1", 1), handlertest.Port(1, "red", "10.0.0.5", "c1"), handlertest.Port(2, "blue", "10.0.0.5", "c1"))
					for step := range strings.FieldsSeq(c.steps) {
						tenant, value, ok := strings.Cut(step, "=")
						if !ok {
							time.Sleep(time.Second)
						} else if o := id.object(tenant, value[0]-'0'); value == "0" {
							l.DB.HoldDown(state.Event{Kind: o.Kind(), Key: tenant}, holdDown)
							l.Delete(o.Kind(), tenant)
						} else {
							l.DB.HoldDown(state.Event{Kind: o.Kind(), Key: tenant, Object: o}, holdDown)
							l.Put(o)
						}
					}
					expect := func(after time.Duration, user string) {
						t.Helper()
						time.Sleep(after)
						synctest.Wait()
						for _, tenant := range []string{"red", "blue"} {
							if got := id.uses(l.DB.Snapshot().View, tenant, 1); got != (tenant == user) {
								t.Errorf("%s uses it: %t, want only %q to", tenant, got, user)
							}
						}
					}
					expect(0, c.meanwhile)
					expect(holdDown-1, c.meanwhile)
					expect(1, c.finally)
				})
			})
		}
	}
}
