package describe

import (
	"net/netip"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

func TestDescribeShowsBindingsVirtualAddressesSubstituteMACsAndUplinks(t *testing.T) {
	t.Parallel()
	const device = "of:0000000000000001"
	two := []model.PhysicalIntf{{Network: "a", Intf: "eth1"}, {Network: "b", Intf: "eth2"}}
	allowed := []netip.Prefix{netip.MustParsePrefix("10.0.0.96/28")}
	var (
		named   = &model.Network{ID: "named", Type: model.NetworkFLAT, PhysicalNetwork: "b", Strict: true}
		earlier = &model.Network{ID: "earlier", Type: model.NetworkFLAT}
		tunnel  = &model.Network{ID: "tunnel", Type: model.NetworkVXLAN, SegmentID: "7"}
		bound   = &model.Port{NetworkID: "named", MAC: model.MAC{2, 0, 0, 0, 0, 1}, IP: netip.MustParseAddr("10.0.0.5"), AllowedAddresses: allowed}
		unbound = &model.Port{NetworkID: "named", MAC: model.MAC{2, 0, 0, 0, 0, 2}, AllowedAddresses: allowed}
		tagged  = &model.Port{NetworkID: "named", MAC: model.MAC{2, 0, 0, 0, 0, 4}}
		older   = &model.Router{Name: "older", MAC: model.MAC{2, 0, 0, 0, 0, 3}}
		younger = &model.Router{Name: "younger", MAC: older.MAC}
	)
	objects := []model.Object{named, earlier, tunnel, bound, unbound, tagged, older, younger, &model.Policy{Guard: true},
		&model.Node{Hostname: "w1", Type: model.NodeWorker, IntegrationBridge: device, PhysIntfs: two},
		&model.Node{Hostname: "w2", Type: model.NodeWorker, PhysIntfs: two[:1]},
		&model.Node{Hostname: "w3", Type: model.NodeWorker, PhysIntfs: two[1:]}}
	for i, o := range objects {
		o.Revisions().Created = int64(i + 1)
	}
	db := state.New()
	if err := db.Replace(100, append(objects, &model.PortStatus{MAC: bound.MAC, Life: bound.Created, NetworkID: "named", DeviceID: device,
		Interface: "tap1", Bridge: "br-int", VirtualIPs: []netip.Addr{netip.MustParseAddr("10.0.0.100"), netip.MustParseAddr("10.0.0.200")}})); err != nil {
		t.Fatal(err)
	}
	db.HostsObserved([]state.Observation{{Hostname: "w1", Host: &model.Host{Hostname: "w1"},
		Interfaces: []model.Interface{{Hostname: "w1", Name: "tap4", Bridge: "br-int", AttachedMAC: tagged.MAC, Tag: 7}}}})
	for _, c := range []struct {
		object     model.Object
		name, want string
	}{
		{bound, "binding", "tap1 on br-int of w1"},
		{bound, "virtual addresses", "10.0.0.100"}, // the other is no longer allowed
		{unbound, "binding", "unbound: recognised only by its source MAC, which is weaker protection"},
		{tagged, "binding", "unbound, because tap4 has tag 7 and the network needs no tag: recognised only by its source MAC, which is weaker protection"},
		{unbound, "virtual addresses", "none"},
		{older, "substitute MAC", ""},
		{younger, "substitute MAC", younger.SubstituteMAC().String() + ", because an older router or port has 02:00:00:00:00:03"},
		{named, "uplink b on", "w1, w3"},
		{named, "no uplink on", "w2"},
		{earlier, "uplink a and b on", "w1"},
		{earlier, "uplink a on", "w2"},
		{tunnel, "no uplink on", ""},
		{&model.LoadBalancer{Name: "empty", NetworkID: "tunnel"}, "members", "none, so it refuses every client"},
	} {
		got := ""
		for _, d := range detailsOf(db.Snapshot(), c.object) {
			if d.Name == c.name {
				got = d.Value
			}
		}
		if got != c.want {
			t.Errorf("%s %s: %s is %q, want %q", c.object.Kind(), c.object.Key(), c.name, got, c.want)
		}
	}
}
