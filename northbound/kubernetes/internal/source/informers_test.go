package source

import (
	"testing"
	"time"
)

func TestAFailedListIsRepeatedWithinTwoSeconds(t *testing.T) {
	backoff := listBackoff
	for i := range 100 {
		if wait := backoff.Step(); wait > 2*time.Second || i > 2 && wait < time.Second {
			t.Fatalf("pause %d lasts %s", i, wait)
		}
	}
}
