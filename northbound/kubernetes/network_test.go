package kubernetes

import (
	"fmt"
	"testing"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
)

// networkWith is a definition whose network has the fields beside those of a FLAT one; a later
// field of one name counts.
func networkWith(t *testing.T, fields string) *source.Object {
	return one(t, fmt.Sprintf(`
kind: NetworkAttachmentDefinition
metadata:
  name: n
  namespace: default
  annotations:
    network-config: '{"type":"FLAT","mtu":1500,"gatewayIp":"10.0.0.1","cidr":"10.0.0.0/24","ipPool":{"start":"10.0.0.2","end":"10.0.0.9"}%s}'
`, fields))
}

func TestANetworkOfAnEarlierReleaseIsNotRewrittenAndNeverBecomesStrict(t *testing.T) {
	c := newCluster(t)
	c.refused(c.apply(networkWith(t, "")))
	earlier := *c.db.Snapshot().Network("n")
	if !earlier.Strict {
		t.Error("a new network is not strict")
	}
	earlier.Strict = false
	c.byREST(&earlier) // keeps the origin
	writes := c.writes
	if c.refused(c.settle()); c.writes != writes {
		t.Error("the network was rewritten")
	}
	c.refused(c.apply(networkWith(t, `,"mtu":1400`)))
	if n := c.db.Snapshot().Network("n"); n.Strict || n.MTU != 1400 {
		t.Errorf("%+v: want MTU 1400 and not strict", n)
	}
}

func TestADefinitionForKvnetsPluginGetsNoDedicatedBridge(t *testing.T) {
	for _, c := range []struct {
		fields, plugin string
		dedicated      bool
	}{{"", "kvnet", false}, {"", "ovs", true}, {`,"dedicatedBridge":true`, "kvnet", true}} {
		o := one(t, definitionText("default", "n", 100, c.fields, c.plugin))
		if n := o.Wanted.Apply(nil).(*model.Network); n.HasDedicatedBridge() != c.dedicated {
			t.Errorf("%+v: %+v", c, n)
		}
	}
}
