package cli

import "testing"

func TestWideShowsTheDefaultsThatApply(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	l.expect(l.apply("[{name: a, cidr: 10.1.0.0/24}, {name: b, cidr: 10.2.0.0/24, ipPool: 10.2.0.2-10.2.0.254, type: FLAT, dhcp: false}]"), "created")
	l.expect(l.get(networks, Wide, "a"), `8.8.8.8,8.8.4.4 +<none> +true +true +<none>\n`)
	l.expect(l.get(networks, Wide, "b"), `<none> +<none> +false +false +<none>\n`)
}

func TestARouterShowsNoGatewayOnWhichItDoesNotRun(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	l.expect(l.apply("routers: [{name: r, gateway: deleted}]"), "created")
	l.expect(l.get(routers, Table), `GATEWAY\nr .* <none>\n`)
}
