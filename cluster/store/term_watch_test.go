package store

import (
	"context"
	"testing"
	"time"
)

func TestATermBeginsOnlyWithAllEarlierWrites(t *testing.T) {
	t.Parallel()
	c := config(t)
	hold, release := lose(t, &c)
	f := open(t, c)
	f.at(f.Create(ctx(t), network("n1")))
	hold(f)
	if _, err := f.Create(ctx(t), network("n2")); err != nil {
		t.Fatal(err)
	}

	short, cancel := context.WithTimeout(ctx(t), 300*time.Millisecond)
	defer cancel()
	if term, err := f.TakeTermAfter(short, "s1", "first", Term{}); err == nil {
		t.Errorf("term %d began while the state lacked an acknowledged write", term.Term)
	}

	release()
	_, err := f.TakeTermAfter(ctx(t), "s1", "first", Term{})
	if isConflict(err) { // with the first attempt, if that was committed late
		_, err = f.TakeTermAfter(ctx(t), "s1", "first", Term{})
	}
	if err != nil {
		t.Fatal(err)
	}
	if f.db.Snapshot().Network("n2") == nil {
		t.Error("the new leader's state lacks n2")
	}
}
