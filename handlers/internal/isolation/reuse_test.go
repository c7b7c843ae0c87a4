package isolation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"kvnet/handlers/all"
	"kvnet/internal/pause"
	"kvnet/internal/testseed"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/oftest"
	"kvnet/southbound/reconcile"
	"kvnet/southbound/trace"
)

// handover is a fabric whose rules come from a reconciler, while the tenants take each other's identifiers.
type handover struct {
	*fabric
	t        *testing.T
	timer    bool // hold-downs end after 3 s, as for the writes of an older server
	server   *openflow.Server
	listener *bufconn.Listener
	switches map[model.DPID]*oftest.Switch
	turn     chan struct{} // lets one bundle at a time be applied and traced
	running  sync.WaitGroup
	term     uint64
	resign   func()

	mu        sync.Mutex // also guards the writes of the state
	engine    *reconcile.Engine
	lag       map[model.DPID]time.Duration
	downUntil map[model.DPID]time.Time
	bundles   int
	crossings []string
}

// laggingSession delays bundles, and has the fabric traced after each.
type laggingSession struct {
	*openflow.Session
	h *handover
}

func (s laggingSession) Bundle(ctx context.Context, msgs []openflow.Message) error {
	s.h.mu.Lock()
	lag := s.h.lag[s.DPID()]
	s.h.mu.Unlock()
	if !pause.For(ctx, lag) {
		return ctx.Err()
	}
	s.h.turn <- struct{}{}
	defer func() { <-s.h.turn }()
	defer s.h.traceAfterBundle(s.DPID())
	return s.Session.Bundle(context.WithoutCancel(ctx), msgs)
}

func (h *handover) leader() *reconcile.Engine {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.engine
}

func (h *handover) MasterUp(s *openflow.Session) { h.leader().MasterUp(laggingSession{s, h}) }
func (h *handover) SessionDown(s *openflow.Session, err error) {
	h.leader().SessionDown(laggingSession{s, h}, err)
}
func (*handover) PacketIn(*openflow.Session, openflow.PacketIn)       {}
func (*handover) FlowRemoved(*openflow.Session, openflow.FlowRemoved) {}
func (*handover) Stale(*openflow.Session, uint64)                     {}

var discard = slog.New(slog.DiscardHandler)

func newHandover(t *testing.T, timer bool) *handover {
	h := &handover{
		fabric: newFabric(newCluster(t, layouts[1])), t: t, timer: timer, listener: bufconn.Listen(1 << 18), turn: make(chan struct{}, 1), resign: func() {},
		switches: map[model.DPID]*oftest.Switch{}, lag: map[model.DPID]time.Duration{}, downUntil: map[model.DPID]time.Time{},
	}
	for st := range h.DB.Snapshot().NodeStatuses() {
		edit(h.cluster, st, func(st *model.NodeStatus) { st.State = model.NodeComplete })
	}
	var objects []model.Object
	for _, kind := range slices.Concat(model.WantedKinds, model.DecidedKinds) {
		objects = slices.AppendSeq(objects, h.DB.Snapshot().Objects(kind))
	}
	if err := h.DB.Replace(h.DB.Snapshot().Revision(), objects); err != nil {
		t.Fatal(err)
	}
	for d, b := range h.bridges {
		h.switches[d] = oftest.New(d)
		for _, p := range b.Ports {
			h.switches[d].AddPort(p.Number, p.Name, true)
		}
	}
	h.server = openflow.NewServer(openflow.Config{Observer: h.DB, Events: h, Logger: discard})
	h.elect()
	h.running.Go(func() { _ = h.server.Serve(t.Context(), h.listener) })
	for _, s := range h.switches {
		h.running.Go(func() { h.keepConnected(s) })
	}
	t.Cleanup(h.running.Wait)
	t.Cleanup(func() { h.resign() })
	time.Sleep(time.Minute)
	return h
}

func (h *handover) keepConnected(s *oftest.Switch) {
	for pause.For(h.t.Context(), 250*time.Millisecond) {
		h.mu.Lock()
		down := time.Now().Before(h.downUntil[s.DPID()])
		h.mu.Unlock()
		if down {
			continue
		}
		if conn, err := h.listener.DialContext(h.t.Context()); err == nil {
			_ = s.Serve(conn)
		}
	}
}

// elect replaces the leader by one that knows only the state.
func (h *handover) elect() {
	h.resign()
	e := reconcile.New(reconcile.Config{DB: h.DB, Handlers: all.Handlers(), ShareRules: true, Logger: discard, AuditInterval: time.Hour})
	h.mu.Lock()
	h.engine = e
	h.mu.Unlock()
	ctx, cancel := context.WithCancel(h.t.Context())
	var leading sync.WaitGroup
	leading.Go(func() { _ = e.Run(ctx) })
	leading.Go(func() { e.EndHoldDowns(ctx, h.endHoldDowns) })
	h.resign = func() {
		cancel()
		leading.Wait()
	}
	h.term++
	h.server.SetRole(openflow.Role{Master: true, Generation: h.term})
}

func (h *handover) endHoldDowns(_ context.Context, holds []*model.HoldDown) (int64, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	db := h.DB.Snapshot()
	var events []state.Event
	for _, x := range holds {
		if db.Get(x.Kind(), x.Key()) != x {
			return 0, errors.New("it was written again")
		}
		events = append(events, state.Event{Kind: x.Kind(), Key: x.Key()})
	}
	return db.Revision(), h.DB.Apply(db.Revision(), events)
}

// write stores an edit as the store does.
func (h *handover) write(o model.Object, holds ...*model.HoldDown) {
	db := h.DB.Snapshot()
	objects := []model.Object{o}
	if h.timer {
		h.DB.HoldDown(state.Event{Kind: o.Kind(), Key: o.Key(), Object: o}, 3*time.Second)
	} else {
		holds = append(holds, db.HoldDownsFor(db.Get(o.Kind(), o.Key()), o)...)
	}
	for _, x := range holds {
		objects = append(objects, x)
	}
	h.Put(objects...)
}

func (h *handover) routerMAC(n int) model.MAC {
	mac := h.DB.Snapshot().Router("red").MAC
	mac[5] = byte(n)
	return mac
}

// assign gives a tenant the nth identifier of a kind.
func (h *handover) assign(tenant, kind string, n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch db := h.DB.Snapshot(); kind {
	case "front", "vlan":
		network := *db.Network(tenant + "-" + kind)
		network.SegmentID = fmt.Sprint(map[string]int{"front": 1000, "vlan": 100}[kind] + n)
		h.write(&network)
	case "MAC":
		router := *db.Router(tenant)
		router.MAC = h.routerMAC(n)
		h.write(&router)
	case "zone":
		h.assignZone(db, tenant, uint16(n))
	}
}

// assignZone takes a zone only if it is neither used nor held down, as the leader does.
func (h *handover) assignZone(db state.Snapshot, tenant string, zone uint16) {
	taken := db.RouterStatus("red").Zone == zone || db.RouterStatus("blue").Zone == zone
	for o := range db.Objects(model.KindHoldDown) {
		taken = taken || o.(*model.HoldDown).RouterZone == zone
	}
	if taken {
		return
	}
	for d, s := range h.switches {
		for _, r := range s.Rules() {
			for a := range flow.Deep(r.Actions) {
				if ct, ok := a.(flow.CT); ok && slices.Contains(model.RouterZones(zone), ct.Zone) {
					h.t.Fatalf("zone %d is free while switch %s has %s", zone, d, r)
				}
			}
		}
	}
	status := *db.RouterStatus(tenant)
	hold := &model.HoldDown{Identifier: fmt.Sprint("zone ", status.Zone), Holder: tenant, Life: status.Life, RouterZone: status.Zone}
	status.Zone = zone
	h.write(&status, hold)
}

func (h *handover) exchange(family model.Family) *exchange {
	x := &exchange{fabric: h.fabric, family: family}
	x.tracer = trace.New(x)
	return x
}

func (h *handover) traceAfterBundle(d model.DPID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	b := h.bridges[d]
	b.Rules = []trace.Rule{resolved}
	for _, r := range h.switches[d].Rules() {
		b.Rules = append(b.Rules, trace.Rule{Rule: r})
	}
	for _, g := range h.switches[d].Groups() {
		b.Groups[g.ID] = g
	}
	h.bundles++
	x := h.exchange([]model.Family{model.IPv4, model.IPv6}[h.bundles%2])
	for own, other := range map[string]string{"red": "blue", "blue": "red"} {
		for from, to := range map[string]string{"/client": "/remote", "/remote": "/client", "/vlan1": "/vlan2", "/vlan2": "/vlan1"} {
			direct := x.tcp(own+from, x.port(other+to).IP.String()).toMAC(x.mac(other + to))
			frames := []frame{direct, direct.broadcast()}
			for n := 1; n <= poolSize; n++ {
				frames = append(frames, x.tcp(own+from, "10.0.2.21").toMAC(h.routerMAC(n)))
			}
			for _, f := range frames {
				for _, p := range x.tracer.Trace(f.entry.bridge, f.entry.port, f.Packet) {
					if p.End == trace.Arrived && tenantOf(p.Port.Name) == other {
						h.crossings = append(h.crossings, fmt.Sprintf("after bundle %d, %s of %s reaches %s", h.bundles, f.Packet, own+from, p.Port.Name))
					}
				}
			}
		}
	}
}

// poolSize is how many identifiers of each kind the two tenants share.
const poolSize = 3

var identifierKinds = []string{"front", "vlan", "MAC", "zone"}

// disturb makes the switches of a node slow or quick, or disconnects them for a while.
func (h *handover) disturb(node string, lag, down time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for d, b := range h.bridges {
		if b.Node != node {
			continue
		}
		h.lag[d] = lag
		if h.downUntil[d] = time.Now().Add(down); down > 0 {
			h.switches[d].Disconnect()
		}
	}
}

func (h *handover) crossed() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.crossings
}

func TestReusedIdentifiersJoinNoTenants(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		rnd := rand.New(rand.NewPCG(testseed.Get(t), 0))
		h := newHandover(t, false)
		switches := slices.Sorted(maps.Keys(h.switches))
		for range 120 {
			node := h.bridges[switches[rnd.IntN(len(switches))]].Node
			switch rnd.IntN(10) {
			case 0:
				h.elect()
			case 1:
				h.disturb(node, time.Duration(rnd.IntN(3))*4*time.Second, 0)
			case 2:
				h.disturb(node, 0, time.Duration(rnd.IntN(40))*time.Second)
			default:
				h.assign([]string{"red", "blue"}[rnd.IntN(2)], identifierKinds[rnd.IntN(4)], 1+rnd.IntN(poolSize))
			}
			time.Sleep(time.Duration(rnd.IntN(3)*rnd.IntN(4000)) * time.Millisecond)
		}
		// In the end the tenants have swapped, and both work.
		for _, kind := range identifierKinds {
			h.assign("red", kind, 2)
			h.assign("blue", kind, 1)
		}
		time.Sleep(5 * time.Minute)
		if crossings := h.crossed(); len(crossings) > 0 {
			t.Errorf("%d packets have crossed, the first %s", len(crossings), crossings[0])
		}
		x := h.exchange(model.IPv4)
		for _, tenant := range []string{"red", "blue"} {
			x.delivers(x.tcp(tenant+"/client", "10.0.2.21"), tenant+"/server")
			x.delivers(x.tcp(tenant+"/vlan1", "10.0.3.32"), tenant+"/vlan2", lan)
		}
		if left := h.DB.Snapshot().Keys(model.KindHoldDown); len(left)+len(x.failures) > 0 {
			t.Errorf("hold-downs that are left: %q; failures: %s", left, x.failures)
		}
	})
}

// With a timer, the same steps must join the tenants. Otherwise the traces would prove nothing.
func TestADisconnectedNodeKeepsASegmentReserved(t *testing.T) {
	t.Parallel()
	for _, timer := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			h := newHandover(t, timer)
			h.disturb("w2", 0, time.Minute)
			h.assign("red", "vlan", 3)
			h.elect()
			h.assign("blue", "vlan", 1)
			time.Sleep(2 * time.Minute)
			if crossings := h.crossed(); len(crossings) > 0 != timer {
				t.Errorf("with a timer: %t; crossings: %q", timer, crossings)
			}
		})
	}
}

func TestADisconnectedNodeReservesOnlyWhatItMayHave(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHandover(t, false)
		expect := func(after string, change func(), want int) {
			time.Sleep(time.Minute)
			h.mu.Lock()
			change()
			h.mu.Unlock()
			time.Sleep(time.Minute)
			if got := h.DB.Snapshot().Keys(model.KindHoldDown); len(got) != want {
				t.Errorf("after %s the hold-downs are %q, want %d", after, got, want)
			}
		}
		h.disturb("w2", 0, time.Hour)
		h.assign("red", "front", 3)
		expect("a network has come and changed", func() {
			h.addNetwork(model.NetworkVXLAN, "green", "7", "10.7.0.0/24", "")
			green := *h.DB.Snapshot().Network("green")
			green.SegmentID = "8"
			h.write(&green)
		}, 1)
		expect("the node is deleted", func() { h.Delete(model.KindNode, "w2") }, 0)
	})
}
