package conntrack

import (
	"maps"
	"testing"
)

func TestLimitIsANumberOrAShareOfTheTable(t *testing.T) {
	for text, want := range map[string]uint32{"0": 0, "500": 500, "20%": 800_000_000, "100%": 4_000_000_000} {
		var l Limit
		if err := l.Set(text); err != nil || l.Of(4_000_000_000) != want || l.String() != text {
			t.Errorf("%s: %s is %d entries, %v; want %d", text, &l, l.Of(4_000_000_000), err, want)
		}
	}
	for _, text := range []string{"", "%", "-1", "101%", "1.5%", "5000000000"} {
		if new(Limit).Set(text) == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

const limitsOutput = "default limit=0\nzone=1,limit=10,count=3\nzone=2,limit=0,count=0\nzone=65535,limit=5,count=5\n"

func TestOnlyZonesWithALimitAreRead(t *testing.T) {
	got := map[uint16]Usage{}
	parseLimits(limitsOutput, got)
	if want := (map[uint16]Usage{1: {3, 10}, 65535: {5, 5}}); !maps.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func FuzzParseLimits(f *testing.F) {
	f.Add(limitsOutput)
	f.Fuzz(func(t *testing.T, output string) {
		got := map[uint16]Usage{}
		parseLimits(output, got)
		for zone, u := range got {
			if u.Limit == 0 {
				t.Errorf("zone %d has no limit", zone)
			}
		}
	})
}
