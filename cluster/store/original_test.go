package store

import (
	"testing"

	"kvnet/internal/test/testsample"
)

func TestTheReleasedOwnershipOfACopyOpensWhole(t *testing.T) {
	var got Ownership
	if err := decodeValue(testsample.Read(t, "testdata/format-1-ownership.json"), &got); err != nil {
		t.Fatal(err)
	}
	testsample.RequireAllFields(t, got)
	if got.Original != OriginalRunning {
		t.Errorf("the original is %q", got.Original)
	}
}

func TestOnlyAnAdoptionEndsBeingACopy(t *testing.T) {
	t.Parallel()
	f := open(t, config(t))
	err := f.changeOwnership(ctx(t), func(o Ownership) Ownership {
		o.Original = OriginalUnchecked
		return o
	})
	if err != nil {
		t.Fatal(err)
	}
	want := func(err error, original Original) {
		t.Helper()
		if got, _, readErr := f.readOwnership(ctx(t)); err != nil || readErr != nil || got.Original != original {
			t.Fatalf("the original is %q, want %q: %v, %v", got.Original, original, err, readErr)
		}
	}
	want(f.DecideOriginal(ctx(t), OriginalRunning), OriginalRunning)
	want(f.DecideOriginal(ctx(t), OriginalGone), OriginalRunning)
	_, err = f.RaiseEpoch(ctx(t), f.Ownership().Epochs[0]+1)
	want(err, OriginalRunning)
	want(f.AdoptEpochs(ctx(t)), OriginalGone)
}
