package check

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis/distribution"
)

// distributingSite has a floating IP whose VM is on the combined node w1.
type distributingSite struct {
	node           *model.Node
	status         *model.NodeStatus
	uplink         model.Interface
	router, other  *model.Router
	decided        *model.RouterStatus
	hop, othersHop *model.NextHop
	floating       *model.FloatingIP
}

func newDistributingSite() *distributingSite {
	ip, meta := netip.MustParseAddr, model.Meta{Created: 1}
	router := func(name, upstream string) (*model.Router, *model.NextHop) {
		return &model.Router{Meta: meta, Name: name, Internal: []string{name}, External: &model.External{NetworkID: "ext"}, Peer: &model.PeerRouter{IP: ip(upstream)}},
			&model.NextHop{NetworkID: "ext", IP: ip(upstream), Reachable: []string{"gw1"}}
	}
	s := &distributingSite{
		node: &model.Node{
			Meta: meta, Hostname: "w1", Type: model.NodeWorker, EnableGateway: true, DataIP: ip("192.0.2.1"), GatewayBridgeName: new("wan"),
			IntegrationBridge: "of:00000000000000a1", TunnelBridge: "of:00000000000000b1", PhysIntfs: []model.PhysicalIntf{{Network: "wan", Intf: "eth1"}},
		},
		status:   &model.NodeStatus{Hostname: "w1", Life: 1, State: model.NodeComplete},
		uplink:   model.Interface{Hostname: "w1", Name: "eth1", Up: true},
		decided:  &model.RouterStatus{Name: "red", Life: 1, Zone: 1},
		floating: &model.FloatingIP{ID: "f", RouterName: "red", FloatingIP: ip("203.0.113.20"), FixedIP: ip("10.1.0.5"), VMName: new("vm")},
	}
	s.router, s.hop = router("red", "203.0.113.1")
	s.other, s.othersHop = router("blue", "203.0.113.2")
	return s
}

func (s *distributingSite) snapshot(t *testing.T) state.Snapshot {
	db := state.New()
	must(t, db.Replace(1, []model.Object{
		s.node, s.status, s.router, s.other, s.decided, s.floating,
		&model.Network{ID: "ext", Type: model.NetworkFLAT, CIDR: "203.0.113.0/24", DistributedFloatingIPs: true},
		&model.Network{ID: "red", Type: model.NetworkVXLAN, SegmentID: "7", CIDR: "10.1.0.0/24"},
		&model.Port{MAC: model.MAC{2, 5: 1}, NetworkID: "red", VMName: "vm", IP: s.floating.FixedIP, DeviceID: s.node.IntegrationBridge},
	}))
	db.NextHopObserved(*s.hop)
	db.NextHopObserved(*s.othersHop)
	db.HostsObserved([]state.Observation{{Hostname: "w1", Host: &model.Host{Hostname: "w1"}, Interfaces: []model.Interface{s.uplink}}})
	return db.Snapshot()
}

func TestAnUnfitNodeHasItsCauseNamed(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*distributingSite)
		cause  string
		found  string // what check says, if it has other words for the cause
	}{
		"no carrier": {
			func(s *distributingSite) { s.uplink.Up = false }, "has no carrier on its uplink for network ext", "its uplink for network ext is down",
		},
		"no response": {
			func(s *distributingSite) { s.hop.Unreachable = []string{"w1"} }, "gets no response from upstream router 203.0.113.1", "203.0.113.1 does not respond",
		},
		"another router's upstream router": {
			func(s *distributingSite) { s.othersHop.Unreachable = []string{"w1"} }, "gets no response from upstream router 203.0.113.2", "",
		},
		"no zone":    {func(s *distributingSite) { s.decided.Zone = 0 }, "has no conntrack zone for router red", ""},
		"not probed": {func(*distributingSite) {}, "is not known to reach an IPv4 upstream router in network ext", ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := newDistributingSite()
			tc.change(s)
			if got := distribution.Explain(s.snapshot(t), s.floating); got != "its VM's node w1 "+tc.cause {
				t.Errorf("the explanation is %q", got)
			}
			if found := s.findings(t); len(found) != 1 || !strings.Contains(found[0].Found, cmp.Or(tc.found, tc.cause)) {
				t.Errorf("the findings about the floating IP are %+v", found)
			}
		})
	}
}

func TestAFitNodeHasNoFindingAboutItsFloatingIPs(t *testing.T) {
	s := newDistributingSite()
	s.status.FloatingNetworks = []string{"ext"}
	expect(t, s.findings(t))
}

// findings returns those of the gateways that name the floating IP.
func (s *distributingSite) findings(t *testing.T) []api.Finding {
	c := &checker{DB: s.snapshot(t)}
	c.gateways()
	return slices.DeleteFunc(c.rootCauses(), func(f api.Finding) bool { return !strings.Contains(fmt.Sprint(f), s.floating.FloatingIP.String()) })
}
