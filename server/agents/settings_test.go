package agents

import (
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"kvnet/agentapi"
	"kvnet/model"
)

func sharedWithNodes(count int) hashedSettings {
	address := netip.MustParseAddr("192.0.2.1")
	return hashed(&agentapi.Settings{
		NodeAddresses: slices.Repeat([]netip.Addr{address}, count),
		Egress:        &agentapi.Egress{Blocked: slices.Repeat([]netip.Prefix{netip.PrefixFrom(address, 32)}, count)},
	})
}

func nodeWithUplinkTo(network string) *model.Node {
	return &model.Node{PhysIntfs: []model.PhysicalIntf{{Network: network, Intf: "eth1"}}}
}

func TestTheETagChangesWithANodesSettings(t *testing.T) {
	seen := map[string]*agentapi.Settings{}
	for _, shared := range []hashedSettings{sharedWithNodes(1), sharedWithNodes(2)} {
		for _, n := range []*model.Node{nil, nodeWithUplinkTo("lan"), nodeWithUplinkTo(model.NodeEgress)} {
			for _, users := range []conntrackUsers{{}, {zones: []uint16{1}}, {egressRouters: []agentapi.EgressRouter{{}}}} {
				own := nodeSettings{conntrackUsers: users}
				etag := shared.etag(n, own)
				settings := withNode(*shared.settings, n, own)
				for otherETag, other := range seen {
					if (etag == otherETag) != reflect.DeepEqual(settings, other) {
						t.Errorf("%+v has %s\n%+v has %s", settings, etag, other, otherETag)
					}
				}
				seen[etag] = settings
			}
		}
	}
}

func TestAPollDoesNotEncodeTheOtherNodes(t *testing.T) {
	const nodes = 1000
	shared := sharedWithNodes(nodes)
	n := nodeWithUplinkTo(model.NodeEgress)
	if got := testing.AllocsPerRun(10, func() { shared.etag(n, nodeSettings{}) }); got > nodes/10 {
		t.Errorf("a poll among %d nodes allocates %.0f times", nodes, got)
	}
}
