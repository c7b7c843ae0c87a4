package handlers_test

import (
	"fmt"
	"strings"
	"testing"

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
	// A step gives a tenant a value, or deletes its object with 0.
	for name, c := range map[string]struct{ steps, meanwhile, finally string }{
		"the older takes it":        {"red=2 blue=1 red=1", "", "red"},
		"the older gives it up":     {"red=1 blue=1 red=2", "", "blue"},
		"the older is deleted":      {"red=1 blue=1 red=0", "", "blue"},
		"a new object follows":      {"red=1 red=0 blue=1", "", "blue"},
		"two are renumbered":        {"red=1 blue=2 red=3 blue=1", "", "blue"},
		"the holder leaves twice":   {"red=1 blue=1 red=2 red=1 red=2", "", "blue"},
		"an edit is undone at once": {"red=2 blue=1 red=1 red=2", "blue", "blue"},
		"the younger asks for it":   {"red=1 blue=2 blue=1", "red", "red"},
		"the name is used again":    {"red=1 red=0 red=1", "", "red"},
	} {
		for kind, id := range identifiers {
			t.Run(name+"/"+kind, func(t *testing.T) {
				l := handlertest.New(t)
				l.Put(handlertest.Node(model.NodeWorker, "w1", 1), handlertest.Port(1, "red", "10.0.0.5", "c1"), handlertest.Port(2, "blue", "10.0.0.5", "c1"))
				holdDownsFor := func(old, next model.Object) (holds []model.Object) {
					for _, h := range l.DB.Snapshot().HoldDownsFor(old, next) {
						holds = append(holds, h)
					}
					return holds
				}
				for step := range strings.FieldsSeq(c.steps) {
					tenant, value, _ := strings.Cut(step, "=")
					o := id.object(tenant, value[0]-'0')
					if old := l.DB.Snapshot().Get(o.Kind(), tenant); value == "0" {
						l.Delete(o.Kind(), tenant, holdDownsFor(old, nil)...)
					} else {
						l.Put(append(holdDownsFor(old, o), o)...)
					}
				}
				expect := func(user string) {
					t.Helper()
					for _, tenant := range []string{"red", "blue"} {
						if got := id.uses(l.DB.Snapshot().View, tenant, 1); got != (tenant == user) {
							t.Errorf("%s uses it: %t, want only %q to", tenant, got, user)
						}
					}
				}
				expect(c.meanwhile)
				for _, key := range l.DB.Snapshot().Keys(model.KindHoldDown) {
					l.Delete(model.KindHoldDown, key)
				}
				expect(c.finally)
			})
		}
	}
}
