package handlers_test

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

func TestOwnersAreNamedByHandlerAndObject(t *testing.T) {
	for want, parts := range map[flow.Owner][]string{
		"snat/r1":                        {"r1"},
		"snat/r1/port/fa:16:3e:00:00:11": {"r1", "port", "fa:16:3e:00:00:11"},
		"snat/a%2Fb":                     {"a/b"},
		"snat/..%2Fx":                    {"../x"},
	} {
		if got := desired.OwnerOf("snat", parts...); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestOwnersOfDifferentObjectsDiffer(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		parts := rapid.SliceOfN(rapid.String(), 1, 3).Draw(t, "parts")
		got, ok := desired.OwnerParts("snat", desired.OwnerOf("snat", parts...))
		if !ok || !slices.Equal(got, parts) {
			t.Fatalf("%q became %q, %v", parts, got, ok)
		}
	})
}

func TestOtherOwnersHaveNoParts(t *testing.T) {
	for _, o := range []flow.Owner{"", "snat", "snatch/r1", "network/r1", "snat/%zz"} {
		if parts, ok := desired.OwnerParts("snat", o); ok {
			t.Errorf("%s has parts %q", o, parts)
		}
	}
}
