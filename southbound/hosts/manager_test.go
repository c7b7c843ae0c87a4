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

func TestHostHasTheTunnelPortsInUseAndItsReportArrives(t *testing.T) {
	ovs := ovstest.Start(t)
	address := netip.MustParseAddrPort(strings.TrimPrefix(ovs.Manage("tcp"), "tcp:"))
	db := state.New()
	if err := db.Replace(1, []model.Object{tunnelNetwork("1", false), &model.Node{
		Hostname: "w1", Type: model.NodeWorker, ManagementIP: address.Addr(), DataIP: address.Addr(),
		IntegrationBridge: "of:00000000000000a1", TunnelBridge: "of:00000000000000b1",
	}}); err != nil {
		t.Fatal(err)
	}
	write := func(id string, n model.Object) {
		t.Helper()
		if err := db.Apply(db.Snapshot().Revision()+1, []state.Event{{Kind: model.KindNetwork, Key: id, Object: n}}); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	m := New(Config{DB: db, Cluster: "c1", Generation: 1, Port: address.Port(), Controllers: oneController{}, Logger: slog.New(slog.NewTextHandler(t.Output(), nil))})
	running.Go(func() { _ = m.Run(ctx) })
	await := func(what string, ok func(state.Snapshot) bool) {
		t.Helper()
		if err := db.Wait(ctx, func(s state.Snapshot) bool { return s.Host("w1") != nil && ok(s) }); err != nil {
			t.Fatalf("%s: %v; the host is %+v\n%s", what, err, db.Snapshot().Host("w1"), ovs.Vsctl("show"))
		}
	}
	awaitTunnels := func(want ...string) {
		t.Helper()
		await(strings.Join(want, " "), func(s state.Snapshot) bool {
			var got []string
			for i := range s.InterfacesByHost("w1") {
				if i.Bridge == model.BridgeTunnel && !strings.Contains(i.Name, "-") {
					got = append(got, i.Name)
				}
			}
			slices.Sort(got)
			return slices.Equal(got, want)
		})
	}

	awaitTunnels("vxlan")
	ovs.Vsctl("wait-until", "interface", "vxlan", "ofport>0")
	row := ovs.Vsctl("get", "interface", "vxlan", "_uuid", "ofport")
	second := tunnelNetwork("2", false)
	second.Type = model.NetworkGENEVE
	write("net2", second)
	awaitTunnels("geneve", "vxlan")
	write("net2", tunnelNetwork("2", false))
	write("net1", nil)
	awaitTunnels("vxlan")
	if now := ovs.Vsctl("get", "interface", "vxlan", "_uuid", "ofport"); now != row {
		t.Errorf("the port in use was %s and is %s", row, now)
	}

	// Neither a failed tunnel port nor what an agent says keeps the node from being COMPLETE.
	ovs.AddBridge("br-pods", 0xee)
	ovs.AddPort("br-pods", "pods", "type=gre", "options:remote_ip=flow", "options:key=flow")
	ovs.Vsctl("set", "open_vswitch", ".", "external_ids:kvnet-agent=v1", `external_ids:kvnet-agent-problems="one\ntwo"`, `external_ids:kvnet-agent-mtu="eth0=1500"`)
	third := tunnelNetwork("3", false)
	third.Type = model.NetworkGRE
	write("net3", third)
	await("the faults", func(s state.Snapshot) bool {
		h := s.Host("w1")
		return len(h.Faults) == 0 && len(h.OtherFaults) == 3 && strings.Contains(h.OtherFaults[0], "port gre") && h.OtherFaults[2] == "two" && h.Agent.MTU("eth0") == 1500
	})
	write("net2", nil)
	write("net3", nil)
	awaitTunnels()
}
