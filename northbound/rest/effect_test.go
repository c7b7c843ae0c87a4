package rest

import (
	"strings"
	"testing"

	"kvnet/model"
)

// Who writes something that does nothing is told so, at each write.
func TestWhatIsStoredWithoutEffectIsSaidSo(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.must(201, "POST", networkingPath+"/loadbalancer", `{"name":"lb","networkId":"n","vip":"10.0.0.9"}`)
	fip := func(rest string) string {
		return `{"id":"a","routerName":"r","networkName":"n","floatingIp":"172.16.0.9"` + rest + `}`
	}
	for _, c := range []struct {
		path, key, body string
		effect          bool
	}{
		{networkingPath + "/security-group", "a", `{"id":"a","name":"a"}`, true},
		{networkingPath + "/port", "02:00:00:00:00:01", `{"vmName":"v","networkId":"n","macAddress":"02:00:00:00:00:01"}`, true},
		{networkingPath + "/port", "02:00:00:00:00:01", `{"vmName":"v","networkId":"n","macAddress":"02:00:00:00:00:01","securityGroups":["a"]}`, true},
		{networkingPath + "/floating-ip", "a", fip(""), true},
		{networkingPath + "/floating-ip", "a", fip(`,"fixedIp":"10.0.0.9"`), true}, // of the balancer
		{networkingPath + "/floating-ip", "a", fip(`,"fixedIp":"10.0.0.1"`), false},
		{networkingPath + "/floating-ip", "a", fip(`,"vmName":"v"`), false},
		{apiConfigPath, "", `{"scheme":"HTTP","ipAddress":"192.0.2.1","port":8080}`, true},
	} {
		answers := []*reply{l.must(201, "POST", c.path, c.body)}
		if c.key != "" { // an API configuration has no PUT
			answers = append(answers, l.must(200, "PUT", c.path+"/"+c.key, c.body))
			l.must(204, "DELETE", c.path+"/"+c.key, "")
		}
		for _, r := range answers {
			if w := r.header.Get("Warning"); strings.Contains(w, "no effect") == c.effect {
				t.Errorf("%s %s: Warning %q", c.path, c.body, w)
			}
		}
	}
}

// What is stored but can't work beside the rest is said at the write that brings it about.
func TestWhatCannotWorkBesideTheRestIsSaidSo(t *testing.T) {
	t.Parallel()
	l := newLab(t, storingConflicts)
	network := func(id, more string) string {
		return `{"networkId":"` + id + `","name":"` + id + `","type":"FLAT","mtu":1500,"gatewayIp":"10.0.0.1","cidr":"10.0.0.0/24","defaultRoute":true,"ipPool":{"start":"10.0.0.2","end":"10.0.0.9"}` + more + `}`
	}
	port := func(mac, ip string) string {
		return `{"vmName":"v","networkId":"n","macAddress":"` + mac + `","ipAddress":"` + ip + `","deviceId":"of:00000000000000a1","securityGroups":["g"]}`
	}
	router := func(name, more string) string {
		return `{"name":"` + name + `","mac":"fa:00:00:00:00:0` + name[1:] + `","internal":["n"]` + more + `}`
	}
	tunnel := func(id, kind, segment string) string {
		return strings.Replace(network(id, `,"segmentId":"`+segment+`"`), "FLAT", kind, 1)
	}
	l.must(201, "POST", networkingPath+"/network", network("n", ""))
	l.must(201, "POST", networkingPath+"/security-group", `{"id":"g","name":"g"}`)
	for _, c := range []struct{ path, body, want string }{
		{"/network", tunnel("red", "VXLAN", "1000"), ""},
		{"/network", tunnel("blue", "VXLAN", "1001"), ""},
		{"/network", tunnel("again", "GENEVE", "1000"), "the network has no effect as long as the older network red has segmentId 1000, too"},
		{"/network", tunnel("tagged", "VLAN", "1000"), ""},
		{"/port", port("02:00:00:00:00:01", "10.0.0.5"), ""},
		{"/port", port("02:00:00:00:00:02", "10.0.0.5"), "is in use by the older port 02:00:00:00:00:01"},
		{"/port", port("02:00:00:00:00:04", "10.0.9.5"), "is outside of network n, 10.0.0.0/24"},
		{"/router", router("r1", ""), ""},
		{"/router", router("r2", ""), "network n is behind router r1, too"},
		{"/router", router("r3", `,"gateway":"nowhere"`), "gateway nowhere has no effect: there is no such node"},
		{"/router", router("r4", `,"enableSnat":true,"external":[{"ip":"172.16.0.9","network":"x"}]`), "peerRouter.ip is missing"},
		{"/port", port("fa:00:00:00:00:01", "10.0.0.6"), "macAddress fa:00:00:00:00:01 is in use by the older router r1: the port has no effect"},
		{"/port", strings.Replace(port("02:00:00:00:00:07", "10.0.0.7"), "}", `,"allowedAddresses":["10.0.0.1/32"]}`, 1), "which its router keeps"},
		{"/loadbalancer", `{"name":"a","networkId":"n","vip":"10.0.0.1"}`, "vip 10.0.0.1 is the gateway of network n"},
		{"/loadbalancer", `{"name":"b","networkId":"n","vip":"10.0.0.8"}`, ""},
	} {
		got := strings.Join(l.must(201, "POST", networkingPath+c.path, c.body).header.Values("Warning"), "\n")
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("POST %s %s: Warning %q, want %q", c.path, c.body, got, c.want)
		}
	}
	got := strings.Join(l.must(204, "DELETE", networkingPath+"/network/n", "").header.Values("Warning"), "\n")
	for _, user := range []string{"router r1", "load balancer a", "5 ports"} {
		if !strings.Contains(got, user) {
			t.Errorf("DELETE of a used network: Warning %q doesn't name %s", got, user)
		}
	}
}

func TestAWriteThatBreaksOtherObjectsNamesThem(t *testing.T) {
	t.Parallel()
	l := newLab(t, storingConflicts)
	const network = `{"networkId":"n","name":"n","type":"FLAT","mtu":1500,"gatewayIp":"10.0.0.1","cidr":"10.0.0.0/24","defaultRoute":true,"ipPool":{"start":"10.0.0.2","end":"10.0.0.9"}}`
	router := func(n, internal string) string {
		return `{"name":"r` + n + `","mac":"fa:00:00:00:00:0` + n + `","internal":[` + internal + `]}`
	}
	l.must(201, "POST", networkingPath+"/network", network)
	l.must(201, "POST", networkingPath+"/port", `{"vmName":"v","networkId":"n","macAddress":"02:00:00:00:00:01","ipAddress":"10.0.0.5"}`)
	l.must(201, "POST", networkingPath+"/loadbalancer", `{"name":"lb","networkId":"n","vip":"10.0.0.8"}`)
	l.must(201, "POST", networkingPath+"/router", router("1", `"n"`))
	l.must(201, "POST", networkingPath+"/router", router("2", `"n"`))
	for _, c := range []struct {
		status                   int
		method, path, body, want string
	}{
		{200, "PUT", "/network/n", strings.ReplaceAll(network, "10.0.0.", "10.9.0."), "outside of its cidr 10.9.0.0/24: VM v (10.0.0.5), load balancer lb (10.0.0.8)"},
		{200, "PUT", "/network/n", network, ""},
		{204, "DELETE", "/router/r2", "", ""},
		{200, "PUT", "/router/r1", router("1", ""), "until a router has their network again: lb"},
		{200, "PUT", "/router/r1", router("1", `"n"`), ""},
		{204, "DELETE", "/router/r1", "", "until a router has their network again: lb"},
	} {
		got := strings.Join(l.must(c.status, c.method, networkingPath+c.path, c.body).header.Values("Warning"), "\n")
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s %s %s: Warning %q, want %q", c.method, c.path, c.body, got, c.want)
		}
	}
}

func TestDeletingANodeWithPluggedPortsIsSaidSo(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	node := func(n string) string {
		return `{"nodes":[{"hostname":"w` + n + `","type":"WORKER","managementIp":"192.0.2.` + n + `","dataIp":"192.0.2.` + n + `","integrationBridge":"of:00000000000000a` + n + `"}]}`
	}
	l.must(201, "POST", nodesPath, node("1"))
	l.must(201, "POST", nodesPath, node("2"))
	l.must(201, "POST", networkingPath+"/port", `{"vmName":"v","networkId":"n","macAddress":"02:00:00:00:00:01","deviceId":"of:00000000000000a1"}`)
	l.must(201, "POST", networkingPath+"/port", `{"vmName":"bound","networkId":"n","macAddress":"02:00:00:00:00:02"}`)
	for p := range l.db.Snapshot().Ports() {
		l.decide(&model.PortStatus{MAC: p.MAC, Life: p.Created, NetworkID: "n", DeviceID: "of:00000000000000a1"})
	}
	for host, want := range map[string]string{"w1": "the node still has 2 ports:", "w2": ""} {
		got := l.must(204, "DELETE", nodesPath+"/"+host, "").header.Get("Warning")
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("DELETE of node %s: Warning %q, want %q", host, got, want)
		}
	}
}

func TestDeletingTheLastGatewayNamesItsRouters(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	for _, n := range []string{"1", "2"} {
		l.must(201, "POST", nodesPath, `{"nodes":[{"hostname":"gw`+n+`","type":"GATEWAY","managementIp":"192.0.2.`+n+`"}]}`)
	}
	l.must(201, "POST", networkingPath+"/router", `{"name":"r","enableSnat":false,"mac":"02:00:00:00:00:01"}`)
	for _, gateway := range []string{"gw1", "gw2"} {
		l.decide(&model.RouterStatus{Name: "r", Life: l.router("r").Created, Gateway: gateway})
		got := l.must(204, "DELETE", nodesPath+"/"+gateway, "").header.Get("Warning")
		if isLast := gateway == "gw2"; strings.Contains(got, "no external traffic: r") != isLast {
			t.Errorf("DELETE of node %s: Warning %q", gateway, got)
		}
	}
}

func TestTwoNodesWithOneDataAddressAreSaidSo(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	node := func(n, data string) string {
		return `{"nodes":[{"hostname":"w` + n + `","type":"WORKER","managementIp":"192.0.2.` + n + `","dataIp":"` + data + `"}]}`
	}
	if w := l.must(201, "POST", nodesPath, node("1", "198.51.100.1")).header.Get("Warning"); w != "" {
		t.Errorf("the first node: Warning %q", w)
	}
	if w := l.must(201, "POST", nodesPath, node("2", "198.51.100.1")).header.Get("Warning"); !strings.Contains(w, "is also used by node w1") {
		t.Errorf("the second node: Warning %q", w)
	}
}

// What a rule doesn't restrict is allowed, so a slip must not be passed over.
func TestARuleThatWouldAllowMoreThanItSaysIsRefused(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	for rule, want := range map[string]string{
		`"protocol":"TCP","port_range_min":22,"port_range_max":22`: "rules[0].port_range_min is unknown; there are cluster, direction, etherType, id, portRangeMax,",
		`"portRangeMin":80,"portRangeMax":81`:                      "rules[0]: portRangeMin and portRangeMax need a protocol that has ports",
	} {
		r := l.must(400, "POST", networkingPath+"/security-group", `{"id":"g","name":"g","rules":[{"id":"r","securityGroupId":"g","direction":"ingress",`+rule+`}]}`)
		if !strings.Contains(string(r.body), want) {
			t.Errorf("%s: %s, want %q", rule, r.body, want)
		}
	}
	for _, rule := range []string{`"portRangeMin":0,"portRangeMax":0`, `"portRangeMin":1,"portRangeMax":65535`, `"protocol":"ANY"`} {
		l.must(201, "POST", networkingPath+"/security-group", `{"id":"g","name":"g","rules":[{"id":"r","securityGroupId":"g","direction":"ingress",`+rule+`}]}`)
		l.must(204, "DELETE", networkingPath+"/security-group/g", "")
	}
}

func TestATunnelNetworkAsExternalNetworkGetsAWarning(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.must(201, "POST", networkingPath+"/network", `{"networkId":"n","name":"n","type":"VXLAN","segmentId":"1","mtu":1400,"gatewayIp":"10.0.0.1",`+
		`"cidr":"10.0.0.0/24","defaultRoute":true,"ipPool":{"start":"10.0.0.2","end":"10.0.0.9"}}`)
	r := l.must(201, "POST", networkingPath+"/router", `{"name":"r","mac":"fa:00:00:00:00:01","enableSnat":true,"peerRouter":{"ip":"10.0.0.1"},`+
		`"external":[{"ip":"10.0.0.2","network":"n"}]}`)
	if got := strings.Join(r.header.Values("Warning"), "\n"); !strings.Contains(got, "external.network has no effect: n is a VXLAN network") {
		t.Errorf("Warning %q", got)
	}
}

func TestBadValuesForClusterIngressAndDNSAreRefused(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	for rule, want := range map[string]string{
		`"direction":"ingress","protocol":"ICMP"`:             "cluster",
		`"direction":"ingress","etherType":"IPv6"`:            "cluster",
		`"direction":"ingress","remoteIpPrefix":"10.0.0.0/8"`: "remoteIpPrefix",
		`"direction":"ingress","remoteGroupId":"g"`:           "remoteGroupId",
		`"direction":"egress"`:                                "ingress",
	} {
		r := l.must(400, "POST", networkingPath+"/security-group", `{"id":"g","name":"g","rules":[{"id":"r","securityGroupId":"g","cluster":true,`+rule+`}]}`)
		if !strings.Contains(string(r.body), "rules[0]") || !strings.Contains(string(r.body), want) {
			t.Errorf("%s: %s, want %q", rule, r.body, want)
		}
	}
	l.must(404, "GET", networkingPath+"/security-group/g", "")
	for fields, want := range map[string]string{
		`"dnsDomain":"a b"`: "dnsDomain",
		`"dnsDomain":"` + strings.Repeat("abcdefghi.", 13) + `x"`: "dnsDomain has 131 bytes",
		`"clusterIngress":true`:                                   "clusterIngress",
	} {
		r := l.must(400, "POST", networkingPath+"/network", `{"networkId":"n","name":"n","type":"FLAT","mtu":1500,"defaultRoute":true,
			"gatewayIp":"198.19.0.1","ipPool":{"start":"198.19.0.2","end":"198.19.0.9"},"cidr":"198.19.0.0/16",`+fields+`}`)
		if !strings.Contains(string(r.body), want) {
			t.Errorf("%s: %s, want %q", fields, r.body, want)
		}
	}
	l.must(404, "GET", networkingPath+"/network/n", "")
}
