package hosts

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/openflow/ovstest"
)

type oneController struct{}

func (oneController) Controllers(netip.Addr) ([]string, error) {
	return []string{"tcp:127.0.0.1:16653"}, nil
}
func (oneController) ControllersChanged() <-chan struct{} { return nil }

func tunnelNetwork(segment string, dedicated bool) *model.Network {
	return &model.Network{ID: "net" + segment, Type: model.NetworkVXLAN, SegmentID: segment, DedicatedBridge: &dedicated}
}

func TestTenantBridgeStaysUntilItsLastInterfaceIsGone(t *testing.T) {
	ovs := ovstest.Start(t)
	address := netip.MustParseAddrPort(strings.TrimPrefix(ovs.Manage("tcp"), "tcp:"))
	db := state.New()
	if err := db.Replace(1, nil); err != nil {
		t.Fatal(err)
	}
	put := func(o model.Object) {
		t.Helper()
		if err := db.Apply(db.Snapshot().Revision()+1, []state.Event{{Kind: o.Kind(), Key: o.Key(), Object: o}}); err != nil {
			t.Fatal(err)
		}
	}
	lead := func(generation uint64) (stop func()) {
		m := New(Config{DB: db, Cluster: "c1", Generation: generation, Port: address.Port(), Controllers: oneController{},
			DatapathType: "netdev", Logger: slog.New(slog.NewTextHandler(t.Output(), nil))})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = m.Run(ctx) })
		stop = func() { cancel(); running.Wait() }
		t.Cleanup(stop)
		return stop
	}
	await := func(what string, ok func() bool) {
		t.Helper()
		for end := time.Now().Add(time.Minute); !ok(); time.Sleep(20 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("timeout: %s\n%s", what, ovs.Vsctl("show"))
			}
		}
	}
	awaitTenants := func(want ...string) {
		t.Helper()
		want = append(append([]string{"br-int"}, want...), "br-tun")
		await(strings.Join(want, " "), func() bool { return slices.Equal(strings.Fields(ovs.Vsctl("list-br")), want) })
	}
	wiring := func() string {
		return ovs.Vsctl("get", "bridge", "br-int-000001", "controller", "ports", "--", "get", "port", "t-to-i-000001", "_uuid")
	}

	put(&model.Node{Hostname: "w1", Type: model.NodeWorker, ManagementIP: address.Addr(), DataIP: address.Addr(),
		IntegrationBridge: "of:00000000000000a1", TunnelBridge: "of:00000000000000b1"})
	put(tunnelNetwork("1", true))
	put(tunnelNetwork("2", true))
	stop := lead(1)
	awaitTenants("br-int-000001", "br-int-000002")
	ovs.Vsctl("add-port", "br-int-000001", "vm", "tag=5", "--", "set", "interface", "vm", "type=internal")
	await("the interface with its tag", func() bool {
		for i := range db.Snapshot().InterfacesByHost("w1") {
			if i.Name == "vm" {
				return i.Tag == 5
			}
		}
		return false
	})
	before := wiring()

	put(tunnelNetwork("1", false))
	put(tunnelNetwork("2", false))
	awaitTenants("br-int-000001")
	stop()
	put(tunnelNetwork("3", true)) // shows when the next leader has written
	lead(2)
	awaitTenants("br-int-000001", "br-int-000003")
	if after := wiring(); after != before {
		t.Errorf("the bridge had\n%s\nand has\n%s", before, after)
	}

	ovs.DelPort("br-int-000001", "vm")
	awaitTenants("br-int-000003")
	if ports := ovs.Vsctl("list-ports", "br-tun"); strings.Contains(ports, "t-to-i-000001") {
		t.Errorf("br-tun has the ports\n%s", ports)
	}
}

func TestNetworkWithoutABridgeConcernsOnlyHostsThatDependOnIt(t *testing.T) {
	m := New(Config{})
	m.tunnels.dedicated = map[string]bool{"br-int-000003": true}
	for i, name := range []string{"idle", "used", "no-data-ip"} {
		a := netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)})
		m.nodes[name] = &model.Node{Hostname: name, ManagementIP: a, DataIP: a}
		m.at[a], m.hosts[a] = map[string]struct{}{name: {}}, &host{node: name, inUse: map[string]bool{"br-int-000002": name == "used"}}
	}
	m.nodes["no-data-ip"].DataIP = netip.Addr{}
	for name, c := range map[string]struct {
		network *model.Network
		hosts   int
	}{
		"no bridge":                      {tunnelNetwork("1", false), 1},
		"a bridge in use":                {tunnelNetwork("2", false), 2},
		"the segment of another network": {tunnelNetwork("3", false), 3},
		"a dedicated bridge":             {tunnelNetwork("1", true), 3},
	} {
		clear(m.pending)
		if m.tunnelChanged(c.network); len(m.pending) != c.hosts {
			t.Errorf("%s: %d hosts are recomputed, want %d", name, len(m.pending), c.hosts)
		}
	}
}
