package cli

import "testing"

func TestWideShowsTheStateOfEachPeering(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	l.expect(l.apply("routers: [{name: a, peerings: [{router: b, key: 4f9c27d1, cidrs: [10.2.0.0/16]}]}]"), "created")
	l.expect(l.get(routers, Wide, "a"), `PEERINGS\n.* b=Waiting\n`)
}
