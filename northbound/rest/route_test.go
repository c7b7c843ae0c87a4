package rest

import (
	"fmt"
	"strings"
	"testing"
)

func networkWithPrefix(id, net string) string {
	return fmt.Sprintf(`{"networkId":%q,"name":%[1]q,"type":"FLAT","mtu":1500,"defaultRoute":true,"cidr":"%[2]s.0/24","gatewayIp":"%[2]s.1",`+
		`"ipPool":{"start":"%[2]s.10","end":"%[2]s.99"}}`, id, net)
}

// routerWithRoutes has a route for each "destination nexthop".
func routerWithRoutes(routes ...string) string {
	var list []string
	for _, r := range routes {
		destination, nexthop, _ := strings.Cut(r, " ")
		list = append(list, fmt.Sprintf(`{"destination":%q,"nexthop":%q}`, destination, nexthop))
	}
	return routerBody("r", `,"internal":["in"],"external":{"ip":"172.16.0.100","network":"out"},"routes":[`+strings.Join(list, ",")+`]`)
}

func manyRoutes(n int) (routes []string) {
	for i := range n {
		routes = append(routes, fmt.Sprintf("192.168.%d.%d/32 10.0.0.7", i/256, i%256))
	}
	return routes
}

func TestInvalidStaticRoutesAreRefusedWithFieldAndReason(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.must(201, "POST", networksPath, networkWithPrefix("in", "10.0.0"))
	l.must(201, "POST", networksPath, networkWithPrefix("out", "172.16.0"))
	refused := map[string]string{
		"routes[0].nexthop 10.9.0.7 is in none of the router's networks": routerWithRoutes("192.168.0.0/16 10.9.0.7"),
		"routes[0].nexthop 10.0.0.1 is the router's own address":         routerWithRoutes("192.168.0.0/16 10.0.0.1"),
		"routes[0].nexthop 172.16.0.100 is the router's own external":    routerWithRoutes("192.168.0.0/16 172.16.0.100"),
		"routes[0].nexthop 10.0.0.255 is the network or broadcast":       routerWithRoutes("192.168.0.0/16 10.0.0.255"),
		"routes[0].nexthop 10.0.0.0 is the network or broadcast":         routerWithRoutes("192.168.0.0/16 10.0.0.0"),
		"routes[0].nexthop fd00::1 is not an IPv4 address":               routerWithRoutes("192.168.0.0/16 fd00::1"),
		"routes[0].nexthop is not an IP address":                         routerWithRoutes("192.168.0.0/16 x"),
		"routes[0].nexthop is required":                                  routerBody("r", `,"routes":[{"destination":"192.168.0.0/16"}]`),
		"routes[0]":                                                      routerBody("r", `,"routes":[null]`),
		"is not an IP prefix":                                            routerWithRoutes("192.168.0.0 10.0.0.7"),
		"routes[0].nexthop 10.0.0.7 is not an IPv6 address":              routerWithRoutes("fd00::/64 10.0.0.7"),
		"routes[0].destination 192.168.0.1/16 has host bits":             routerWithRoutes("192.168.0.1/16 10.0.0.7"),
		"routes[0].destination 10.0.0.0/24 is inside network in":         routerWithRoutes("10.0.0.0/24 10.0.0.7"),
		"routes[0].destination 172.16.0.8/32 is inside network out":      routerWithRoutes("172.16.0.8/32 10.0.0.7"),
		"routes[1].destination 192.168.0.0/16 is also that of routes[0]": routerWithRoutes("192.168.0.0/16 10.0.0.7", "192.168.0.0/16 10.0.0.8"),
		"routes has 257 entries, but the limit is 256":                   routerWithRoutes(manyRoutes(257)...),
	}
	try := func(method, path string) {
		for want, body := range refused {
			if r := l.call(method, path, body); r.status != 400 || !strings.Contains(string(r.body), want) {
				t.Errorf("%s: %d %s, want 400 with %q", method, r.status, r.body, want)
			}
		}
	}
	try("POST", routersPath)
	l.must(201, "POST", routersPath, routerWithRoutes(manyRoutes(256)...))
	try("PUT", routersPath+"/r")
	if n := len(l.router("r").Routes); n != 256 {
		t.Errorf("%d routes are left", n)
	}
}

func TestStaticRoutesAreReadBackAndAbsentOnesStayAbsent(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.must(201, "POST", networksPath, networkWithPrefix("in", "10.0.0"))
	l.must(201, "POST", networksPath, networkWithPrefix("out", "172.16.0"))
	l.must(201, "POST", routersPath, routerWithRoutes())
	if got := string(l.must(200, "GET", routersPath+"/r", "").body); strings.Contains(got, "routes") {
		t.Errorf("without routes: %s", got)
	}
	events := l.listen("").placed()
	r := l.must(200, "PUT", routersPath+"/r", routerWithRoutes("10.0.0.0/8 10.0.0.7", "0.0.0.0/0 172.16.0.1"))
	if w := fmt.Sprint(r.header.Values("Warning")); strings.Contains(w, "routes") {
		t.Errorf("valid routes get %s", w)
	}
	const want = `"routes":[{"destination":"10.0.0.0/8","nexthop":"10.0.0.7"},{"destination":"0.0.0.0/0","nexthop":"172.16.0.1"}]`
	if got := string(l.must(200, "GET", routersPath+"/r", "").body); !strings.Contains(got, want) {
		t.Errorf("%s lacks %s", got, want)
	}
	seen := events.until("KUBEVIRT_ROUTER_UPDATED")
	if e := seen[len(seen)-1]; !strings.Contains(e.data, want) {
		t.Errorf("event %s lacks %s", e.data, want)
	}
	l.must(200, "PUT", routersPath+"/r", routerBody("r", ""))
	if routes := l.router("r").Routes; routes != nil {
		t.Errorf("a PUT without routes leaves %v", routes)
	}
}

func TestStaticRoutesMayComeBeforeTheirNetworks(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	warns := func(r *reply, want string) {
		t.Helper()
		if got := fmt.Sprint(r.header.Values("Warning")); !strings.Contains(got, want) {
			t.Errorf("warnings %s lack %q", got, want)
		}
	}
	const route = "192.168.0.0/16 10.0.0.7"
	l.must(201, "POST", networksPath, networkWithPrefix("out", "172.16.0"))
	warns(l.must(201, "POST", routersPath, routerWithRoutes(route)), "routes[0] has no effect yet")

	// The network makes the route invalid. That blocks only new routes.
	l.must(201, "POST", networksPath, networkWithPrefix("in", "10.1.0"))
	warns(l.must(200, "PUT", routersPath+"/r", routerWithRoutes(route)), "routes[0].nexthop 10.0.0.7 is in none")
	l.must(400, "PUT", routersPath+"/r", routerWithRoutes(route, "198.51.100.0/24 10.0.0.7"))

	// A valid route keeps its network attached.
	valid := routerWithRoutes("192.168.0.0/16 10.1.0.7")
	l.must(200, "PUT", routersPath+"/r", valid)
	l.must(400, "PUT", routersPath+"/r", strings.Replace(valid, `["in"]`, `[]`, 1))
}
