package onos

import (
	"testing"

	"kvnet/northbound/api"
)

func TestAnImportLeavesAWorkerItsGatewayRole(t *testing.T) {
	node := func(address, more string) any {
		t.Helper()
		_, form, err := parseNode([]byte(`{"hostname":"w1","type":"WORKER","managementIp":"` + address + `","phyIntfs":[{"network":"lan","intf":"eth1"}` + more + `}`))
		if err != nil {
			t.Fatal(err)
		}
		return form
	}
	present := node("192.0.2.1", `,{"network":"external","intf":"eth2"}],"gatewayBridgeName":"external","enableGateway":true`)
	var same, moved Item
	if err := same.decide(node("192.0.2.1", "]"), present, Options{Replace: true}); err != nil || same.Action != Equal {
		t.Errorf("the same worker: %s (%s), %v", same.Action, same.Reason, err)
	}
	if err := moved.decide(node("192.0.2.2", "]"), present, Options{Replace: true}); err != nil || moved.Action != Replace {
		t.Fatalf("another address: %s, %v", moved.Action, err)
	}
	if n := moved.body.(*api.Node).Model(); !n.IsExternalUplink("external") || len(n.PhysIntfs) != 2 || n.ManagementIP.String() != "192.0.2.2" {
		t.Errorf("the import would write %+v", n)
	}
}
