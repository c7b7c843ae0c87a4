package rest

import (
	"fmt"
	"strings"
	"testing"
)

func networkWithFloatingPool(id, subnet, pool string) string {
	return strings.TrimSuffix(networkWithPrefix(id, subnet), "}") + `,"floatingPool":` + pool + `}`
}

func poolBody(start, end string) string { return fmt.Sprintf(`{"start":%q,"end":%q}`, start, end) }

func TestAnInvalidFloatingPoolIsRefusedAndChangesNothing(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	valid := poolBody("198.18.0.10", "198.18.0.11")
	l.must(201, "POST", networksPath, networkWithFloatingPool("out", "172.16.0", valid))
	for pool, want := range map[string]string{
		`{"start":"198.18.0.10"}`:                "floatingPool.end",
		`{"start":1,"end":"198.18.0.10"}`:        "floatingPool.start",
		`"198.18.0.0/24"`:                        "floatingPool",
		poolBody("198.18.0.10", "nowhere"):       "floatingPool.end",
		poolBody("198.18.0.10", "198.18.0.9"):    "floatingPool starts at 198.18.0.10, after its end 198.18.0.9",
		poolBody("2001:db8::1", "2001:db8::9"):   "IPv6 has no floating IPs",
		poolBody("126.0.0.1", "128.0.0.1"):       "is not a range of unicast addresses",
		poolBody("172.16.0.200", "172.16.0.210"): "overlaps cidr 172.16.0.0/24",
		poolBody("172.15.0.1", "172.17.0.1"):     "overlaps cidr 172.16.0.0/24",
	} {
		got := l.must(400, "PUT", networksPath+"/out", networkWithFloatingPool("out", "172.16.0", pool))
		if !strings.Contains(string(got.body), want) {
			t.Errorf("%s: got %s, want %q", pool, got.body, want)
		}
	}
	if got := string(l.must(200, "GET", networksPath, "").body); !strings.Contains(got, `"floatingPool":`+valid) {
		t.Errorf("the network is read as %s", got)
	}
}

func floatingIPIn(network, id string) string {
	return fmt.Sprintf(`{"id":%q,"routerName":"r","networkName":%q}`, id, network)
}

func TestOnlyFloatingIPsAreAllocatedFromAFloatingPool(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	const floatingIPs = "/onos/kubevirtnetworking/floating-ip"
	l.must(201, "POST", networksPath, networkWithFloatingPool("out", "172.16.0", poolBody("198.18.0.255", "198.18.1.0")))
	l.must(201, "POST", routersPath+"?allocate=true", `{"name":"r","enableSnat":true,"external":{"network":"out"}}`)
	if ip := l.router("r").SNATIP(); !strings.HasPrefix(ip.String(), "172.16.0.") {
		t.Errorf("the router got %s", ip)
	}
	l.must(201, "POST", floatingIPs+"?allocate=true", floatingIPIn("out", "a"))
	l.must(201, "POST", floatingIPs+"?allocate=true", floatingIPIn("out", "b"))
	if got := string(l.must(200, "GET", floatingIPs, "").body); !strings.Contains(got, `"198.18.0.255"`) || !strings.Contains(got, `"198.18.1.0"`) {
		t.Errorf("the floating IPs are %s", got)
	}
	got := l.must(409, "POST", floatingIPs+"?allocate=true", floatingIPIn("out", "c"))
	if want := "all addresses in the floatingPool of network out, 198.18.0.255 to 198.18.1.0, are in use"; !strings.Contains(string(got.body), want) {
		t.Errorf("got %s, want %q", got.body, want)
	}
}

func TestAnIPPoolOutsideItsPrefixIsNotReportedAsFull(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.must(201, "POST", networksPath, strings.NewReplacer("172.16.0.10", "198.18.0.10", "172.16.0.99", "198.18.0.99").Replace(networkWithPrefix("out", "172.16.0")))
	for path, body := range map[string]string{
		routersPath:                             `{"name":"r","external":{"network":"out"}}`,
		"/onos/kubevirtnetworking/floating-ip":  floatingIPIn("out", "a"),
		"/onos/kubevirtnetworking/loadbalancer": `{"name":"lb","networkId":"out"}`,
	} {
		got := l.must(400, "POST", path+"?allocate=true", body)
		if want := "the ipPool of network out, 198.18.0.10 to 198.18.0.99, has no IPv4 host address of its cidr 172.16.0.0/24"; !strings.Contains(string(got.body), want) {
			t.Errorf("%s: got %s, want %q", path, got.body, want)
		}
	}
}

func TestAFloatingPoolWarnsOfAddressesThatAnotherNetworkGivesOut(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	other := networkWithFloatingPool("other", "172.17.0", poolBody("198.18.0.10", "198.18.0.20")+`,"routedPrefixes":["198.19.0.0/24"]`)
	l.must(201, "POST", networksPath, other)
	l.must(201, "POST", networksPath, networkWithPrefix("out", "172.16.0"))
	for pool, field := range map[string]string{
		poolBody("172.17.0.200", "172.17.0.210"): "cidr",
		poolBody("198.18.0.1", "198.18.0.10"):    "floatingPool",
		poolBody("198.18.0.1", "198.18.0.99"):    "floatingPool",
		poolBody("198.18.0.20", "198.18.0.99"):   "floatingPool",
		poolBody("198.19.0.1", "198.19.0.10"):    "routedPrefixes",
		poolBody("198.18.0.21", "198.18.0.99"):   "",
	} {
		got := fmt.Sprint(l.must(200, "PUT", networksPath+"/out", networkWithFloatingPool("out", "172.16.0", pool)).header)
		if strings.Contains(got, "floatingPool overlaps the "+field) != (field != "") {
			t.Errorf("%s should overlap %q: %s", pool, field, got)
		}
	}
}
