package diagnosis

import (
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
)

// snapshotOf stores objects, the oldest first.
func snapshotOf(t *testing.T, objects ...model.Object) state.Snapshot {
	t.Helper()
	all := []model.Object{&model.Policy{SecurityGroups: model.SecurityGroupsOff, Guard: true}}
	for i, o := range objects {
		stored := reflect.New(reflect.TypeOf(o).Elem())
		stored.Elem().Set(reflect.ValueOf(o).Elem())
		all = append(all, stored.Interface().(model.Object))
		all[i+1].Revisions().Created = int64(i + 1)
	}
	db := state.New()
	if err := db.Replace(int64(len(all)), all); err != nil {
		t.Fatal(err)
	}
	return db.Snapshot()
}

func expect(t *testing.T, db state.Snapshot, o model.Object, want string) {
	t.Helper()
	if got := strings.Join(Warnings(db, o), "\n"); !strings.Contains(got, want) || want == "" && got != "" {
		t.Errorf("%s %s: warnings %q, want %q", o.Kind(), o.Key(), got, want)
	}
}

var addr = netip.MustParseAddr

func vlanNetwork(id, vlan, physical string) *model.Network {
	return &model.Network{ID: id, Type: model.NetworkVLAN, SegmentID: vlan, PhysicalNetwork: physical, Strict: true, MTU: 1500,
		CIDR: "10.0.0.0/24", GatewayIP: addr("10.0.0.1"), IPPool: model.IPPool{Start: addr("10.0.0.2"), End: addr("10.0.0.99")}}
}

func nodeWith(name string, kind model.NodeType, uplinks ...string) *model.Node {
	n := &model.Node{Hostname: name, Type: kind, IntegrationBridge: "of:00000000000000a1"}
	for _, u := range uplinks {
		n.PhysIntfs = append(n.PhysIntfs, model.PhysicalIntf{Network: u, Intf: "eth-" + u})
	}
	return n
}

func portAt(last byte, ip string) *model.Port {
	return &model.Port{MAC: model.MAC{2, 0, 0, 0, 0, last}, NetworkID: "n", IP: addr(ip), DeviceID: "of:00000000000000a1"}
}

func routerAt(name string, last byte, ip string) *model.Router {
	return &model.Router{Name: name, MAC: model.MAC{2, 0, 0, 0, 0, last}, External: &model.External{IPText: ip, NetworkID: "ext"}}
}

// The objects have no revisions, like those of a request, and the younger one has the smaller key.
func TestOnlyTheYoungerOfTwoObjectsGetsAWarning(t *testing.T) {
	floating := func(id string) *model.FloatingIP {
		return &model.FloatingIP{ID: id, RouterName: "base", FloatingIP: addr("172.16.0.5")}
	}
	for name, c := range map[string]struct {
		older, younger model.Object
		want           string
	}{
		"router MAC":               {routerAt("z", 1, "172.16.0.1"), routerAt("a", 1, "172.16.0.2"), "older router z: this router works with the MAC " + (&model.Router{Name: "a"}).SubstituteMAC().String()},
		"router with a port's MAC": {portAt(1, "10.0.0.5"), routerAt("0", 1, "172.16.0.2"), "older port 02:00:00:00:00:01"},
		"port with a router's MAC": {routerAt("z", 1, "172.16.0.1"), portAt(1, "10.0.0.5"), "older router z: the port has no effect"},
		"external address":         {routerAt("z", 1, "172.16.0.1"), routerAt("a", 2, "172.16.0.1"), "the older router z has 172.16.0.1"},
		"router after floating IP": {floating("z"), routerAt("a", 2, "172.16.0.5"), "the older floating IP z has 172.16.0.5"},
		"floating IP after router": {routerAt("z", 2, "172.16.0.5"), floating("a"), "the address of router z"},
		"floating address":         {floating("z"), floating("a"), "older floating IP z"},
		"port address":             {portAt(9, "10.0.0.5"), portAt(1, "10.0.0.5"), "older port 02:00:00:00:00:09"},
		"VLAN id":                  {vlanNetwork("z", "7", ""), vlanNetwork("a", "7", ""), "older network z"},
	} {
		t.Run(name, func(t *testing.T) {
			base := []model.Object{vlanNetwork("n", "100", ""), vlanNetwork("ext", "101", ""), routerAt("base", 99, "172.16.0.99"), c.older}
			expect(t, snapshotOf(t, base...), c.younger, c.want) // the snapshot lags behind the write
			for _, db := range []state.Snapshot{
				snapshotOf(t, append(base, c.younger)...),
				snapshotOf(t, append(base, c.younger, nodeWith("w1", model.NodeWorker, "lan"))...),
			} {
				expect(t, db, c.younger, c.want)
				expect(t, db, c.older, "")
			}
		})
	}
}

func TestUplinkWarnings(t *testing.T) {
	w1, gw := nodeWith("w1", model.NodeWorker, "lan", "storage"), nodeWith("gw", model.NodeGateway, "lan")
	onLAN, onStorage, nowhere := vlanNetwork("a", "7", "lan"), vlanNetwork("n", "7", "storage"), vlanNetwork("c", "8", "dmz")
	ambiguous, upgraded := vlanNetwork("d", "9", ""), vlanNetwork("e", "10", "")
	upgraded.Strict = false
	router := &model.Router{Name: "r", Internal: []string{"a", "n"}}
	db := snapshotOf(t, w1, gw, onLAN, onStorage, nowhere, ambiguous, upgraded, router)
	expect(t, db, onLAN, "")
	expect(t, db, onStorage, "")
	expect(t, db, nowhere, "no node has dmz")
	expect(t, db, ambiguous, "w1 uses lan for the network; set physicalNetwork")
	expect(t, db, upgraded, "w1 uses lan and storage for the network")
	expect(t, db, w1, "network d: physicalNetwork is not set")
	expect(t, db, router, "does not reach network n, because no gateway has its physicalNetwork storage")
	if got := Standing(db, w1); len(got) > 0 {
		t.Errorf("the node repeats the warnings of its networks: %q", got)
	}
	expect(t, snapshotOf(t, nodeWith("w1", model.NodeWorker, "lan"), onStorage), portAt(1, "10.0.0.5"), "w1 does not have physicalNetwork storage")

	var uplinks []string
	for i := range handlers.MaxUplinks + 1 {
		uplinks = append(uplinks, fmt.Sprint("lan", i))
	}
	full, crowded := nodeWith("w1", model.NodeWorker, uplinks[1:]...), nodeWith("w1", model.NodeWorker, uplinks...)
	expect(t, snapshotOf(t, full), full, "")
	expect(t, snapshotOf(t, crowded), crowded, "nothing is forwarded on lan16")
}

func TestPortWarnings(t *testing.T) {
	n := vlanNetwork("n", "7", "")
	plain, routed := snapshotOf(t, n), snapshotOf(t, n, &model.Router{Name: "r", Internal: []string{"n"}})
	with := func(change func(*model.Port)) *model.Port {
		p := portAt(1, "10.0.0.5")
		change(p)
		return p
	}
	allowing := func(prefix string) *model.Port {
		return with(func(p *model.Port) { p.AllowedAddresses = []netip.Prefix{netip.MustParsePrefix(prefix)} })
	}
	unplaced, w1 := with(func(p *model.Port) { p.DeviceID = "" }), nodeWith("w1", model.NodeWorker, "lan")
	workerWith := func(unbound ...model.UnboundInterface) *model.NodeStatus {
		return &model.NodeStatus{Hostname: "w1", Life: 2, InterfacesKnown: true, Unbound: unbound} // w1 is the second object
	}
	expect(t, snapshotOf(t, n, w1), unplaced, "recognised by its MAC on all workers")
	expect(t, snapshotOf(t, n, w1, workerWith(model.UnboundInterface{Name: "tap1", Bridge: "br-int", Tag: 7})), unplaced, "recognised by its MAC on all workers")
	expect(t, snapshotOf(t, n, w1, workerWith()), unplaced, "")
	expect(t, plain, with(func(p *model.Port) { p.IP = netip.Addr{} }), "go to a server in the network")
	expect(t, plain, allowing("10.0.0.1/32"), "")
	expect(t, routed, allowing("10.0.0.1/32"), "which its router keeps")
	expect(t, routed, allowing("0.0.0.0/0"), "")
	expect(t, plain, portAt(1, "10.0.0.1"), "")
	expect(t, routed, portAt(1, "10.0.0.1"), "is the gateway of network n")
}
