package rest

import (
	"strings"
	"testing"
)

func TestInvalidFieldsOfRoutingWithoutNATAreRefused(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	network := func(prefixes string) string {
		return strings.TrimSuffix(networkWithPrefix("out", "172.16.0"), "}") + `,"routedPrefixes":` + prefixes + `}`
	}
	for _, c := range []struct{ path, body, want string }{
		{networksPath, network(`["10.0.0.0/8","10.0.0.1/8"]`), "routedPrefixes[1] 10.0.0.1/8 has host bits: write 10.0.0.0/8"},
		{networksPath, network(`["10.0.0.0"]`), "routedPrefixes[0]"},
		{networksPath, network(`[8]`), "routedPrefixes[0]"},
		{networksPath, network(`["::ffff:10.0.0.0/104"]`), "routedPrefixes[0]"},
		{networksPath, network(`[` + strings.Repeat(`"10.0.0.0/8",`, 256) + `"10.0.0.0/8"]`), "routedPrefixes has 257 entries"},
		{routersPath, routerBody("r", `,"routeExternal":"yes"`), "routeExternal is"},
	} {
		if got := l.must(400, "POST", c.path, c.body); !strings.Contains(string(got.body), c.want) {
			t.Errorf("got %s, want %q", got.body, c.want)
		}
	}
	l.must(201, "POST", networksPath, network(`["10.0.0.0/8","2001:db8::/48"]`))
	if got := string(l.must(200, "GET", networksPath, "").body); !strings.Contains(got, `"routedPrefixes":["10.0.0.0/8","2001:db8::/48"]`) {
		t.Errorf("the network is read as %s", got)
	}
}
