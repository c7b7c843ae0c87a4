package cli

import "testing"

func TestValuesSortAsPeopleOrderThem(t *testing.T) {
	for _, ascending := range [][]string{
		{"", "9", "10", "1450"},
		{"vm", "vm2", "vm10", "web1"},
		{"", "9.0.0.1", "10.0.0.9", "10.0.0.10", "::1", "fd00::9", "fd00::a", "fd00::10"},
		{"10.0.0.0/8", "10.0.0.0/24", "10.0.2.0/24"},
		{"02:00:00:00:00:09", "02:00:00:00:00:0A", "02:00:00:00:00:10"},
		{"2026-01-01T10:00:00Z", "2026-01-01T10:00:00.25Z", "2026-01-01T10:00:00.5Z", "2026-01-01T09:00:01-01:00"},
	} {
		for i, value := range ascending[1:] {
			if sortKey(ascending[i]) >= sortKey(value) {
				t.Errorf("%q does not sort before %q", ascending[i], value)
			}
		}
	}
}
