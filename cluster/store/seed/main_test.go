package main

import "testing"

// A release can be recorded only if this passes.
func TestTheSeedSetsEveryStoredField(t *testing.T) {
	if err := run(t.Context(), t.TempDir(), t.TempDir()); err != nil {
		t.Fatal(err)
	}
}
