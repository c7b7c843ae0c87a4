package server

import (
	"context"
	"errors"
	"testing"
)

func TestAFailedPartEndsTheLeadersWorkAndIsNamed(t *testing.T) {
	broken := errors.New("broken")
	others := 0
	err := runAll(t.Context(), []part{
		{"read counters", func(context.Context) error { return broken }},
		{"keep rules", func(ctx context.Context) error { <-ctx.Done(); others++; return nil }},
	})
	if !errors.Is(err, broken) || err.Error() != "read counters: broken" {
		t.Errorf("the work ended with %v", err)
	}
	if others != 1 {
		t.Error("the work ended before its other part")
	}
}
