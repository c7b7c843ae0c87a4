package rest

import (
	"strings"
	"testing"

	"kvnet/model"
)

func distributingNetwork(value string) string {
	return strings.Replace(networkWithPrefix("out", "203.0.113"), `"FLAT"`, `"FLAT","distributedFloatingIps":`+value, 1)
}

func TestDistributedFloatingIPsMustBeABoolean(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	const want = "distributedFloatingIps is a string"
	if r := l.call("POST", networksPath, distributingNetwork(`"yes"`)); r.status != 400 || !strings.Contains(string(r.body), want) {
		t.Errorf("got %d %s, want 400 with %q", r.status, r.body, want)
	}
	l.must(201, "POST", networksPath, distributingNetwork("true"))
	if got := string(l.must(200, "GET", networksPath+"/out", "").body); !strings.Contains(got, `"distributedFloatingIps":true`) {
		t.Errorf("the network is %s", got)
	}
}

func TestTheDistributionOfAFloatingIPFollowsOtherObjectsInResponsesAndEvents(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.must(201, "POST", networksPath, tunnelNetwork("in", "1", "10.1.0"))
	l.must(201, "POST", networksPath, distributingNetwork("false"))
	worker := func(enableGateway string) string {
		return nodeBody(`{"hostname":"w1","type":"WORKER","managementIp":"192.0.2.1","dataIp":"192.0.2.1",` +
			`"integrationBridge":"of:00000000000000c1","gatewayBridgeName":"external","enableGateway":` + enableGateway + `}`)
	}
	l.must(201, "POST", nodesPath, worker("false"))
	l.decide(&model.NodeStatus{Hostname: "w1", Life: l.node("w1").Created, State: model.NodeComplete, FloatingNetworks: []string{"out"}})
	l.must(201, "POST", routersPath, routerBody("r", `,"internal":["in"],"external":[{"ip":"203.0.113.2","network":"out"}]`))
	l.decide(&model.RouterStatus{Name: "r", Life: l.router("r").Created, Zone: 1})
	l.must(201, "POST", networkingPath+"/floating-ip", `{"id":"f","routerName":"r","networkName":"out","floatingIp":"203.0.113.20","vmName":"vm","fixedIp":"10.1.0.5"}`)
	events := l.listen("").placed()
	expect := func(step, want string) {
		t.Helper()
		if got := string(l.must(200, "GET", networkingPath+"/floating-ip"+"/f", "").body); !strings.Contains(got, want) {
			t.Errorf("after %s: %s lacks %s", step, got, want)
		}
		e := events.next()
		for !strings.Contains(e.data, `"key":"f"`) {
			e = events.next()
		}
		if _, now, _ := strings.Cut(e.data, `"new":`); !strings.Contains(now, want) {
			t.Errorf("after %s: event %s lacks %s", step, e.data, want)
		}
	}

	l.must(200, "PUT", networksPath+"/out", distributingNetwork("true"))
	expect("setting the field", `"distribution":{"reason":"NoVM"}`)
	l.must(201, "POST", portsPath, `{"vmName":"vm","networkId":"in","macAddress":"fa:16:3e:00:00:05","ipAddress":"10.1.0.5","deviceId":"of:00000000000000c1"}`)
	expect("a new port", `"distribution":{"reason":"NodeNotGateway"}`)
	l.must(200, "PUT", nodesPath, worker("true"))
	expect("a new role", `"distribution":{"node":"w1"}`)
	if got := string(l.must(200, "GET", nodesPath, "").body); !strings.Contains(got, `"floatingNetworks":["out"]`) {
		t.Errorf("the nodes are %s", got)
	}
	l.must(201, "POST", networkingPath+"/loadbalancer", `{"name":"lb","networkId":"in","vip":"10.1.0.200","members":["10.1.0.5"]}`)
	expect("a new load balancer", `"distribution":{"reason":"LoadBalancerMember"}`)
	l.must(200, "PUT", networksPath+"/out", distributingNetwork("false"))
	expect("removing the field", `"fixedIp":"10.1.0.5"}`)
}
