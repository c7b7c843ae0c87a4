package store

import (
	"errors"
	"testing"

	"kvnet/model"
)

// underTerm opens a store that has a leader.
func underTerm(t *testing.T) (*fixture, Term) {
	f := open(t, config(t))
	term, err := f.TakeTerm(ctx(t), "a", "1")
	if err != nil {
		t.Fatal(err)
	}
	return f, term
}

func TestAFormerLeaderWritesNothingOfWhatOthersWant(t *testing.T) {
	t.Parallel()
	f, former := underTerm(t)
	if _, err := f.TakeTerm(ctx(t), "b", "2"); err != nil {
		t.Fatal(err)
	}
	_, err := f.PutUnder(ctx(t), former, []Write{{New: router("r")}}, Allocation{})
	wantErr(t, err, ErrNotLeader)
	if _, err := f.Get(ctx(t), model.KindRouter, "r"); !errors.Is(err, ErrNotFound) {
		t.Errorf("the router is there: %v", err)
	}
}

func TestAPortThatTakesThePlaceOfAnotherKeepsItsAddress(t *testing.T) {
	t.Parallel()
	f, term := underTerm(t)
	rev, err := f.PutUnder(ctx(t), term, []Write{{New: pool("net", 1)}}, Allocation{})
	f.at(rev, err)
	rev, err = f.PutUnder(ctx(t), term, []Write{{New: waiting("net", 1)}}, Allocation{})
	old := f.at(rev, err).PortByKey(waiting("net", 1).Key())
	if !old.IP.IsValid() {
		t.Fatal("the port has no address")
	}

	next := waiting("net", 2)
	var none *NoAddressError
	if _, err := f.PutUnder(ctx(t), term, []Write{{New: next}}, Allocation{}); !errors.As(err, &none) || !none.Full {
		t.Fatalf("error %v, want that no address is free", err)
	}
	next.IP = old.IP
	_, err = f.PutUnder(ctx(t), term, []Write{{New: next}}, Allocation{})
	wantErr(t, err, ErrConflict)
	rev, err = f.PutUnder(ctx(t), term, []Write{{Old: old}, {New: next}}, Allocation{})
	snap := f.at(rev, err)
	if p := snap.PortByKey(next.Key()); p == nil || p.IP != old.IP || snap.PortByKey(old.Key()) != nil {
		t.Errorf("port %+v, want %s at the address %s", p, next.Key(), old.IP)
	}
	_, err = f.PutUnder(ctx(t), term, []Write{{Old: snap.PortByKey(next.Key())}, {New: waiting("net", 3)}, {New: waiting("net", 4)}}, Allocation{})
	if !errors.As(err, &none) {
		t.Errorf("two ports for the only address: %v", err)
	}
}
