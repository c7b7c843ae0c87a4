package rest

import (
	"strings"
	"testing"
)

// write is a request, and a part of its warnings. Without one it must have none.
type write struct{ method, path, body, want string }

func (l *lab) expectWarnings(t *testing.T, writes ...write) {
	t.Helper()
	for _, w := range writes {
		status := map[string]int{"POST": 201, "PUT": 200}[w.method]
		got := strings.Join(l.must(status, w.method, networkingPath+w.path, w.body).header.Values("Warning"), " ")
		if !strings.Contains(got, w.want) || w.want == "" && got != "" {
			t.Errorf("%s %s\nwarns %s\nwant %q", w.method, w.body, got, w.want)
		}
	}
}

// with adds fields to a JSON object.
func with(body, fields string) string { return "{" + fields + "," + body[1:] }

func TestAWriteThatLiftsARestrictionWarns(t *testing.T) {
	t.Parallel()
	const (
		router  = `{"name":"r","mac":"02:00:00:00:01:01","external":{"ip":"10.0.0.3","network":"n"}}`
		lb      = `{"name":"l","networkId":"n","vip":"10.0.0.4"}`
		port    = `{"vmName":"a","networkId":"n","macAddress":"02:00:00:00:00:01","ipAddress":"10.0.0.5"}`
		blocked = `"blockedPrefixes":["10.9.0.0/16"]`
	)
	network := networkBody("n")
	newLab(t).expectWarnings(t,
		write{"POST", "/network", with(network, blocked), ""},
		write{"PUT", "/network/n", with(network, blocked+`,"routedPrefixes":["10.8.0.0/16"]`), ""},
		write{"PUT", "/network/n", with(network, blocked), "routedPrefixes was [10.8.0.0/16] and is now removed"},
		write{"PUT", "/network/n", network, "blockedPrefixes was [10.9.0.0/16] and is now removed"},
		write{"PUT", "/network/n", network, ""},
		write{"POST", "/router", with(router, `"bandwidth":{"egressKbps":1000,"ingressKbps":2000}`), ""},
		write{"PUT", "/router/r", with(router, `"bandwidth":{"egressKbps":1000,"ingressKbps":0}`), ""},
		write{"PUT", "/router/r", router, "bandwidth.egressKbps was 1000"},
		write{"POST", "/loadbalancer", with(lb, `"sourceRanges":["192.0.2.0/24"]`), ""},
		write{"PUT", "/loadbalancer/l", lb, "sourceRanges was [192.0.2.0/24]"},
		write{"POST", "/port", with(port, `"bandwidth":{"ingressKbps":1000},"securityGroups":["g"]`), "security"},
		write{"PUT", "/port/02:00:00:00:00:01", port, "bandwidth.ingressKbps was 1000"},
	)
}

func TestLoadBalancersWithOnePortOfAVIPAreBothNamed(t *testing.T) {
	t.Parallel()
	lb := func(name, network, port string) string {
		return `{"name":"` + name + `","networkId":"` + network + `","vip":"10.0.0.4","rules":[{"protocol":"TCP","portRangeMin":` + port + `,"portRangeMax":` + port + `}]}`
	}
	l := newLab(t, storingConflicts)
	l.must(201, "POST", networksPath, networkBody("n"))
	l.expectWarnings(t,
		write{"POST", "/loadbalancer", lb("shop", "n", "80"), ""},
		write{"POST", "/loadbalancer", lb("api", "n", "80"), "TCP port 80 of 10.0.0.4 is in use by the older load balancer shop: load balancer api gets no"},
		write{"PUT", "/loadbalancer/api", lb("api", "n", "443"), ""},
		write{"PUT", "/loadbalancer/shop", lb("shop", "n", "443"), "TCP port 443 of 10.0.0.4 is also in the rules of load balancer api"},
	)
	l.must(201, "POST", networksPath, strings.Replace(with(networkBody("tenant"), `"segmentId":"5"`), "FLAT", "VXLAN", 1))
	l.expectWarnings(t, write{"POST", "/loadbalancer", lb("other", "tenant", "443"), ""})
}

func TestValuesWithoutEffectAreNamed(t *testing.T) {
	t.Parallel()
	const (
		lb    = `{"networkId":"n","vip":"10.0.0.4"}`
		group = `{"id":"g","name":"g","rules":[{"id":"r","securityGroupId":"g","direction":"ingress","protocol":"58"}]}`
	)
	route := func(more string) string {
		return with(networkBody("n"), `"hostRoutes":[{"destination":"10.7.0.0/16","nexthop":"192.0.2.1"}`+more+`]`)
	}
	blocking := with(networkBody("n"), `"blockedPrefixes":["10.9.0.0/16"]`)
	newLab(t).expectWarnings(t,
		write{"POST", "/network", route(""), "hostRoutes[0].nexthop 192.0.2.1 is outside of cidr"},
		write{"PUT", "/network/n", route(`,{"destination":"192.0.2.1/32","nexthop":"0.0.0.0"}`), ""},
		write{"PUT", "/network/n", with(route(""), `"dhcp":false`), "hostRoutes[0] has no effect: dhcp is false"},
		write{"PUT", "/network/n", with(blocking, `"dhcp":true`), ""},
		write{"POST", "/router", `{"name":"r","mac":"02:00:00:00:01:01","internal":["n"]}`, "blockedPrefixes of network n has no effect"},
		write{"PUT", "/network/n", blocking, "blockedPrefixes of network n has no effect"},
		write{"PUT", "/router/r", `{"name":"r","mac":"02:00:00:00:01:01","external":{"ip":"10.0.0.3","network":"n"}}`, ""},
		write{"PUT", "/network/n", blocking, ""},
		write{"POST", "/security-group", group, "rules[0].protocol 58 is ICMPv6"},
		write{"POST", "/loadbalancer", with(lb, `"name":"a","members":["10.0.0.5"]`), "rules is empty"},
		write{"POST", "/loadbalancer", with(lb, `"name":"b","members":["10.0.0.4"]`), "10.0.0.4 is the vip itself"},
		write{"POST", "/loadbalancer", with(lb, `"name":"c","sourceRanges":["0.0.0.0/32"]`), "write 0.0.0.0/0"},
	)
}

func TestAnEmptyListIsNoDroppedField(t *testing.T) {
	t.Parallel()
	const router = `{"name":"r","mac":"02:00:00:00:01:01","internal":["n"]}`
	routed := with(router, `"routes":[{"destination":"10.7.0.0/16","nexthop":"10.0.0.5"}]`)
	newLab(t).expectWarnings(t,
		write{"POST", "/network", tenantBody("n"), ""},
		write{"POST", "/router", routed, ""},
		write{"PUT", "/router/r", with(router, `"routes":[]`), ""},
		write{"PUT", "/router/r", router, ""},
		write{"PUT", "/router/r", routed, ""},
		write{"PUT", "/router/r", router, "routes was [{destination: 10.7.0.0/16, nexthop: 10.0.0.5}] and is now removed"},
	)
}
