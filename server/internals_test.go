package server

import (
	"fmt"
	"strings"
	"testing"
)

func TestTheEndOfTheLogIsBoundedAndHasWholeLines(t *testing.T) {
	var tail LogTail
	for i := range 100_000 {
		fmt.Fprintf(&tail, "line %d\n", i)
	}
	if got := tail.String(); len(got) > maxLogTail || !strings.HasPrefix(got, "line ") || !strings.HasSuffix(got, "line 99999\n") {
		t.Errorf("%d bytes that begin with %q", len(got), got[:20])
	}
}
