package store

import (
	"errors"
	"slices"
	"testing"

	"kvnet/model"
)

// stored is one object of each kind that clients write. Some hold keys under ref/.
func stored() []model.Object {
	return []model.Object{
		&model.APIConfig{}, node("a", "of:1", "of:2"), network("a"), &model.SecurityGroup{ID: "a"}, &model.FirewallPolicy{Name: "a"}, router("a"),
		&model.Port{MAC: model.MAC{2, 0, 0, 0, 0, 1}}, fip("a", "b"), &model.LoadBalancer{Name: "a"},
	}
}

// damage replaces the value of an object by one that can't be read.
func (f *fixture) damage(kind model.Kind, name string) {
	f.t.Helper()
	resp, err := f.client.Put(ctx(f.t), mustObjectKey(kind, name), `{"v":1,"o":{`)
	if err != nil {
		f.t.Fatal(err)
	}
	f.at(resp.Header.Revision, nil)
}

func TestAnObjectThatCannotBeReadCanBeDeleted(t *testing.T) {
	t.Parallel()
	for _, restarted := range []bool{false, true} {
		c := config(t)
		f := open(t, c)
		f.at(f.Create(ctx(t), router("b")))
		// These stay, with what they hold.
		f.at(f.Create(ctx(t), fip("b", "b")))
		f.at(f.Create(ctx(t), node("b", "of:3", "of:4")))
		var kinds []model.Kind
		for _, o := range stored() {
			kinds = append(kinds, o.Kind())
			f.at(f.Create(ctx(t), o))
			f.damage(o.Kind(), o.Key())
		}
		if !slices.Equal(kinds, model.WantedKinds) {
			t.Fatalf("the test has objects of %v, want %v", kinds, model.WantedKinds)
		}
		if restarted {
			f.close()
			f = open(t, c)
		}
		if got := f.Unreadable(); len(got) != len(kinds) {
			t.Fatalf("after a restart (%v) %d values are listed, want %d: %v", restarted, len(got), len(kinds), got)
		}
		unknown := 0
		if restarted {
			unknown = len(kinds)
		}
		if got := f.Unknown(); len(got) != unknown {
			t.Errorf("after a restart (%v) %d objects are unknown, want %d: %v", restarted, len(got), unknown, got)
		}
		for _, o := range stored() {
			_, err := f.Get(ctx(t), o.Kind(), o.Key())
			var u *UnreadableError
			if !errors.As(err, &u) || u.Kind != o.Kind() || u.Name != o.Key() || !errors.Is(err, ErrDamaged) {
				t.Errorf("%s: the error does not say what can't be read: %v", o.Kind(), err)
			}
			if s := f.at(f.Delete(ctx(t), o.Kind(), o.Key())); s.Get(o.Kind(), o.Key()) != nil {
				t.Errorf("%s: it is still in the tables", o.Kind())
			}
		}
		f.wantRefs()
		if got := f.Unreadable(); len(got) != 0 {
			t.Errorf("still listed: %v", got)
		}
		for _, o := range stored() {
			f.at(f.Create(ctx(t), o))
		}
		f.wantRefs()
	}
}

func TestARouterThatCannotBeReadStaysWhileAFloatingIPUsesIt(t *testing.T) {
	t.Parallel()
	f := open(t, config(t))
	f.at(f.Create(ctx(t), router("r")))
	f.at(f.Create(ctx(t), fip("f", "r")))
	f.damage(model.KindRouter, "r")
	_, err := f.Delete(ctx(t), model.KindRouter, "r")
	wantErr(t, err, ErrInUse)
}

func TestADecisionTakesThePlaceOfOneThatCannotBeRead(t *testing.T) {
	t.Parallel()
	f := open(t, config(t))
	term := takeTerm(f, "a", "1")
	f.at(f.Decide(ctx(t), term, []Decision{{New: routerStatus("r", "g")}}))
	f.damage(model.KindRouterStatus, "r")
	old := f.db.Snapshot().Get(model.KindRouterStatus, "r")
	if old == nil || len(f.Unknown()) != 0 {
		t.Fatalf("status %v, unknown: %v", old, f.Unknown())
	}
	for _, d := range []Decision{{Old: old, New: routerStatus("r", "h")}, {New: routerStatus("r", "h")}} {
		s := f.at(f.Decide(ctx(t), term, []Decision{d}))
		if st, _ := s.Get(model.KindRouterStatus, "r").(*model.RouterStatus); st.Gateway != "h" || len(f.Unreadable()) != 0 {
			t.Errorf("status %v, unreadable: %v", st, f.Unreadable())
		}
		f.damage(model.KindRouterStatus, "r")
	}
}
