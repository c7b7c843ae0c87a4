package store

import (
	"maps"
	"slices"
	"testing"
)

func TestOnlyTheLeaderDeletesANoteAndNoOtherWithItsPrefix(t *testing.T) {
	t.Parallel()
	f := open(t, config(t))
	former := takeTerm(f, "a", "1")
	term := takeTerm(f, "a", "2")
	expectNotes := func(err error, want ...string) {
		t.Helper()
		notes, readErr := f.Notes(ctx(t))
		if got := slices.Sorted(maps.Keys(notes)); err != nil || readErr != nil || !slices.Equal(got, want) {
			t.Errorf("the notes are %q, want %q; errors: %v, %v", got, want, err, readErr)
		}
	}
	expectNotes(f.PutNote(ctx(t), term, "note", 1), "note")
	expectNotes(f.PutNote(ctx(t), term, "note-2", 2), "note", "note-2")
	wantErr(t, f.PutNote(ctx(t), former, "note", nil), ErrNotLeader)
	expectNotes(nil, "note", "note-2")
	expectNotes(f.PutNote(ctx(t), term, "note", nil), "note-2")
}
