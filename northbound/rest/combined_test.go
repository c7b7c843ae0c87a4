package rest

import (
	"strings"
	"testing"

	"kvnet/model"
)

const (
	externalUplink = `"gatewayBridgeName":"external","phyIntfs":[{"network":"external","intf":"eth2"}]`
	gatewayRole    = `"enableGateway":true,` + externalUplink
)

// nodeWith returns a request body for a node with more fields.
func nodeWith(node, fields string) string {
	return nodeBody(strings.TrimSuffix(node, "}") + "," + fields + "}")
}

func TestPutKeepsEnableGatewayUnlessItSaysOtherwise(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.must(201, "POST", nodesPath, nodeBody(worker1))
	for name, c := range map[string]struct {
		body  string
		stays bool
	}{
		"a client that does not know the field": {nodeWith(worker1, externalUplink), true},
		"false":                                 {nodeWith(worker1, `"enableGateway":false,`+externalUplink), false},
		"no gatewayBridgeName":                  {nodeBody(worker1), false},
		"another type":                          {nodeWith(strings.Replace(worker1, "WORKER", "GATEWAY", 1), externalUplink), false},
	} {
		l.must(200, "PUT", nodesPath, nodeWith(worker1, gatewayRole))
		before := l.node("w1")
		r := l.must(200, "PUT", nodesPath, c.body)
		shown := string(l.must(200, "GET", nodesPath+"/w1", "").body)
		if strings.Contains(shown, "enableGateway") != c.stays || l.node("w1").EnableGateway != c.stays {
			t.Errorf("%s: the node is %s", name, shown)
		}
		if c.stays && (l.node("w1").Modified != before.Modified || r.header.Get("Warning") != "") {
			t.Errorf("%s: the node was written, or there is a warning: %q", name, r.header.Get("Warning"))
		}
	}
}

func TestIneffectiveGatewayFieldsGetAWarning(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.must(201, "POST", nodesPath, nodeBody(worker1))
	for body, want := range map[string]string{
		nodeWith(strings.Replace(worker1, "WORKER", "GATEWAY", 1), gatewayRole): "has no effect on type GATEWAY",
		nodeWith(worker1, `"enableGateway":true`):                               "has no gatewayBridgeName",
		nodeWith(worker1, `"enableGateway":false,`+externalUplink):              "only with enableGateway: true",
	} {
		if got := l.must(200, "PUT", nodesPath, body).header.Values("Warning"); !strings.Contains(strings.Join(got, "\n"), want) {
			t.Errorf("%s: warnings %q, want %q", body, got, want)
		}
	}
}

func TestTheGatewayBridgeKeepsItsNameAndID(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	refused := func(method, body, want string) {
		t.Helper()
		if r := l.must(400, method, nodesPath, body); !strings.Contains(string(r.body), want) {
			t.Errorf("%s: %s, want %q", body, r.body, want)
		}
	}
	id := string(model.BridgeDeviceID("br-gw-w1"))
	taking := strings.Replace(worker2, "of:00000000000000b2", id, 1)
	l.must(201, "POST", nodesPath, nodeBody(taking))
	refused("POST", nodeWith(worker1, gatewayRole), "tunnelBridge of node")
	l.must(200, "PUT", nodesPath, nodeBody(worker2))
	l.must(201, "POST", nodesPath, nodeWith(worker1, gatewayRole))
	refused("PUT", nodeBody(taking), "tunnelBridge of node")
	refused("PUT", nodeWith(worker2, `"phyIntfs":[{"network":"p","intf":"eth1","physBridgeId":"`+id+`"}]`), "physBridgeId of node")
	refused("PUT", nodeWith(strings.Replace(worker1, "of:00000000000000a1", id, 1), gatewayRole), "integrationBridge of node")
	refused("PUT", nodeWith(worker1, strings.ReplaceAll(externalUplink, "external", "gw")), "phyIntfs[0].network")
	// The hash of "vP" is that of "w1".
	refused("POST", nodeWith(`{"hostname":"vP","type":"WORKER","managementIp":"10.0.0.3"}`, gatewayRole), "made from the hostname")
}
