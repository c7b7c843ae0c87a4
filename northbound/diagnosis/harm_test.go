package diagnosis

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"kvnet/model"
	"kvnet/model/relation"
	"kvnet/model/relation/relationtest"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

func TestAPortsWriteChecksNoFloatingIPOfAnotherTenant(t *testing.T) {
	ip := netip.MustParseAddr("10.0.0.10")
	port := &model.Port{MAC: model.MAC{2, 0, 0, 0, 0, 1}, NetworkID: "red", IP: ip}
	objects := []model.Object{port}
	for _, tenant := range []string{"red", "blue"} {
		objects = append(objects,
			&model.Router{Name: tenant, Internal: []string{tenant}},
			&model.FloatingIP{ID: tenant, RouterName: tenant, FixedIP: ip})
	}
	db := state.New()
	if err := db.Replace(1, objects); err != nil {
		t.Fatal(err)
	}
	got := refs(dependents(Write{Before: db.Snapshot(), After: db.Snapshot(), Old: port}))
	if want := []model.Ref{{Kind: model.KindFloatingIP, Key: "red"}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// surveysTheSite reports whether a finding depends on objects of a kind without using any one of them. A write could reach
// it only by visiting every tenant.
func surveysTheSite(w Write, o model.Object, f lint.Finding, written model.Kind) bool {
	switch f.Check.Name {
	case NoUplink: // does any gateway carry the router's networks?
		return written == model.KindNode && o.Kind() == model.KindRouter
	case "UnboundPort": // does any worker have an unbound interface?
		return written == model.KindNode
	case "UnknownDevice": // is there any node yet?
		return written == model.KindNode && min(w.Before.Len(model.KindNode), w.After.Len(model.KindNode)) == 0
	case "MissingPolicyTarget": // is the network external to any router, and without any VM?
		return strings.Contains(f.String(), "an external network")
	case "IdleFloatingIP": // while its router is missing: does any load balancer have the VIP?
		return written == model.KindLoadBalancer && len(relation.Missing(w.After, o)) > 0
	}
	return false
}

func TestEachObjectWhoseFindingsChangeIsADependent(t *testing.T) {
	t.Parallel()
	checksOf := func(w Write, db state.Snapshot, o model.Object, written model.Kind) (found []string) {
		for _, f := range Findings(db, o, lint.Advisory) {
			if !surveysTheSite(w, o, f, written) {
				found = append(found, f.Check.Name+" "+f.Field)
			}
		}
		return found
	}
	rapid.Check(t, func(t *rapid.T) {
		site := relationtest.NewSite(t)
		for range 10 {
			before := site.DB.Snapshot()
			c := site.Write(t)
			w := Write{Before: before, After: site.DB.Snapshot(), Old: c.Old, New: c.New}
			listed := refs(dependents(w))
			for _, o := range relationtest.Objects(w.After) {
				if o == c.New || slices.Contains(listed, model.RefOf(o)) {
					continue
				}
				if had, has := checksOf(w, w.Before, o, c.Kind), checksOf(w, w.After, o, c.Kind); !slices.Equal(had, has) {
					t.Fatalf("after a write of %s %s, %s has the findings %q in place of %q", c.Kind, c.Key, model.RefOf(o), has, had)
				}
			}
		}
	})
}
