package hostport

import "testing"

func TestAnIPv6ClientIsItsPrefix(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]string{
		"10.0.0.1:5":                "10.0.0.1",
		"[::ffff:10.0.0.1]:5":       "10.0.0.1",
		"[2001:db8:1:2:3:4:5:6]:5":  "2001:db8:1:2::/64",
		"[2001:db8:1:2:ffff::1]:80": "2001:db8:1:2::/64",
		"[fe80::1%eth0]:80":         "fe80::/64",
		"[::1]:80":                  "::1",
		"@":                         "@",
	} {
		if got := Client(in); got != want {
			t.Errorf("%s: %s, want %s", in, got, want)
		}
	}
}
