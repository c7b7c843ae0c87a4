package etcd

import (
	"testing"
	"time"

	"kvnet/internal/test/testsample"
)

func TestAReleasedIdentityOpensWhole(t *testing.T) {
	id, err := ReadIdentity("testdata/format-1-v0.7.0")
	if err != nil {
		t.Fatal(err)
	}
	testsample.RequireAllFields(t, id)
	if want := time.Date(2026, 12, 31, 12, 0, 0, 0, time.UTC); !id.BackupTime.Equal(want) {
		t.Errorf("the backup is from %s, want %s", id.BackupTime, want)
	}
}
