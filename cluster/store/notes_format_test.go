package store

import (
	"testing"
	"time"

	"kvnet/internal/test/testsample"
)

func TestTheReleasedNoteOfARestoreOpensWhole(t *testing.T) {
	if key := notePrefix + escape(FreshnessNote); key != prefix+"note/freshness" {
		t.Errorf("the note has moved to %s", key)
	}
	var got Freshness
	if err := decodeValue(testsample.Read(t, "testdata/format-1-freshness.json"), &got); err != nil {
		t.Fatal(err)
	}
	testsample.RequireAllFields(t, got)
	if want := time.Date(2026, 12, 31, 12, 0, 0, 0, time.UTC); !got.BackupTime.Equal(want) {
		t.Errorf("the backup is from %s, want %s", got.BackupTime, want)
	}
}
