package hosts

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/ovsdb"
)

// programmedNode is a worker with one bound VM, as a former leader has left it.
type programmedNode struct {
	node    *model.Node
	status  *model.NodeStatus
	port    *model.Port
	binding *model.PortStatus
	ports   []string // of br-int
}

func newProgrammedNode(name string, i byte) *programmedNode {
	device := model.DeviceID(fmt.Sprintf("of:%016x", i))
	mac := model.MAC{2, 0, 0, 0, 0, i}
	return &programmedNode{
		node:    &model.Node{Hostname: name, Type: model.NodeWorker, ManagementIP: netip.AddrFrom4([4]byte{127, 0, 1, i}), IntegrationBridge: device},
		status:  &model.NodeStatus{Hostname: name, State: model.NodeComplete, InterfacesKnown: true},
		port:    &model.Port{MAC: mac},
		binding: &model.PortStatus{MAC: mac, DeviceID: device, Interface: "tap1", Bridge: model.BridgeIntegration},
		ports:   []string{model.BridgeIntegration, flow.PortIntToTun, "tap1"},
	}
}

func (n *programmedNode) connect(db *state.DB, more ...string) {
	d := n.node.IntegrationDPID()
	var ports []model.SwitchPort
	for i, name := range slices.Concat(n.ports, more) {
		ports = append(ports, model.SwitchPort{DPID: d, Name: name, Number: uint32(i + 1)})
	}
	db.SwitchConnected(model.Switch{DPID: d, Connected: true}, ports)
}

func TestANewLeaderDialsGatewaysAndHostsWithAChangeFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := map[string]*programmedNode{}
		var objects []model.Object
		for i, name := range []string{"gateway", "new", "started", "stopped", "unbound", "starts", "source", "edited", "deleted", "idle", "late", "elected"} {
			n := newProgrammedNode(name, byte(i+1))
			nodes[name] = n
			objects = append(objects, n.node, n.status, n.port, n.binding)
		}
		nodes["gateway"].node.Type = model.NodeGateway
		nodes["idle"].node.EnableGateway, nodes["elected"].node.EnableGateway = true, true
		nodes["new"].status.State = model.NodeInit
		nodes["started"].ports = append(nodes["started"].ports, "tap2")
		nodes["stopped"].ports = nodes["stopped"].ports[:2]
		nodes["unbound"].status.Unbound = []model.UnboundInterface{{Name: "tap2", HasMAC: true}}
		db := state.New()
		if err := db.Replace(1, objects); err != nil {
			t.Fatal(err)
		}
		for name, n := range nodes {
			if name != "late" {
				n.connect(db)
			}
		}
		dialled := make(chan string, len(nodes))
		const headStart = 2 * time.Second
		m := New(Config{DB: db, HeadStart: headStart, Controllers: oneController{}, Logger: slog.New(slog.DiscardHandler), Dial: func(node string) dialFunc {
			return func(ctx context.Context, _ ovsdb.Remote, _ ovsdb.Config) (*ovsdb.Session, error) {
				dialled <- node
				<-ctx.Done()
				return nil, ctx.Err()
			}
		}})
		var running sync.WaitGroup
		running.Go(func() { _ = m.Run(t.Context()) })
		t.Cleanup(running.Wait)
		expect := func(want ...string) {
			t.Helper()
			var got []string
			for synctest.Wait(); len(dialled) > 0; {
				got = append(got, <-dialled)
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				t.Errorf("dialled %v, want %v", got, want)
			}
		}
		expect("gateway", "new", "started", "stopped", "unbound")
		nodes["late"].connect(db)
		nodes["starts"].connect(db, "tap2")
		expect("starts")
		db.HostsObserved([]state.Observation{{Hostname: "starts", Host: &model.Host{Hostname: "starts"}, Interfaces: []model.Interface{
			{Hostname: "starts", Name: "tap2", AttachedMAC: nodes["source"].port.MAC},
		}}})
		expect("source")
		edited := &model.Port{Modified: 2, MAC: nodes["edited"].port.MAC, NetworkID: "other"}
		if err := db.Apply(2, []state.Event{{Kind: model.KindPort, Key: edited.Key(), Object: edited}, {Kind: model.KindNode, Key: "deleted"}}); err != nil {
			t.Fatal(err)
		}
		expect("deleted", "edited")
		if err := db.Apply(3, []state.Event{{Kind: model.KindRouterStatus, Key: "r", Object: &model.RouterStatus{Name: "r", Gateway: "elected"}}}); err != nil {
			t.Fatal(err)
		}
		expect("elected")
		time.Sleep(headStart + time.Duration(len(nodes))*dialSpacing)
		expect("idle", "late")
	})
}

func TestOnlyHostsThatRespondTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots := make(chan struct{}, hostsAtOnce)
		var read atomic.Int32
		start := func(responds bool) *turn {
			x := newTurn(time.Now(), slots)
			dial := x.dialer(func(ctx context.Context, _ ovsdb.Remote, _ ovsdb.Config) (*ovsdb.Session, error) {
				if !responds {
					<-ctx.Done()
				}
				return nil, ctx.Err()
			})
			go func() {
				_, _ = dial(t.Context(), ovsdb.Remote{}, ovsdb.Config{})
				read.Add(1)
			}()
			synctest.Wait()
			return x
		}
		expect := func(when string, want int32) {
			if synctest.Wait(); read.Load() != want {
				t.Errorf("%s: %d hosts are read, want %d", when, read.Load(), want)
			}
		}
		var turns []*turn
		for range hostsAtOnce + 3 {
			start(false)
			turns = append(turns, start(true))
		}
		expect("at first", hostsAtOnce)
		turns[len(turns)-1].end()
		expect("the last one has a change", hostsAtOnce+1)
		turns[0].end()
		expect("the first one is done", hostsAtOnce+2)
		time.Sleep(longestTurn)
		expect("the others hang", hostsAtOnce+3)
	})
}

func TestAHostIsRefreshedOnceAfterItsLastBridgeHasConnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRefreshes(time.Minute)
		a := netip.MustParseAddr("127.0.1.1")
		b := a.Next()
		for _, host := range []netip.Addr{a, b, a} {
			r.schedule(host)
			time.Sleep(time.Second)
		}
		for _, want := range [][]netip.Addr{nil, {b}, {a}} {
			<-r.alarm
			if got := r.takeDue(); !slices.Equal(got, want) {
				t.Errorf("%v are due, want %v", got, want)
			}
		}
	})
}
