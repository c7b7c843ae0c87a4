package isolation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"kvnet/handlers/all"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/oftest"
	"kvnet/southbound/reconcile"
)

// handover is a fabric whose rules come from a reconciler, while the tenants take each other's identifiers.
type handover struct {
	*fabric
	t        *testing.T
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

func newHandover(t *testing.T) *handover {
	h := &handover{
		fabric: newFabric(newCluster(t, layouts[1])), t: t, listener: bufconn.Listen(1 << 18), turn: make(chan struct{}, 1), resign: func() {},
		switches: map[model.DPID]*oftest.Switch{}, lag: map[model.DPID]time.Duration{}, downUntil: map[model.DPID]time.Time{},
	}
	for st := range h.DB.Snapshot().NodeStatuses() {
		edit(h.cluster, st, func(st *model.NodeStatus) { st.State = model.NodeComplete })
	}
	for f := range h.DB.Snapshot().FloatingIPs() {
		edit(h.cluster, f, func(f *model.FloatingIP) { f.NetworkName = "ext-net" })
	}
	h.route()
	h.replace(h.backUp())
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
	e := reconcile.New(reconcile.Config{
		DB: h.DB, Handlers: all.Handlers(), Logger: discard, AuditInterval: 24 * time.Hour, FullAuditInterval: 24 * time.Hour,
		AddHoldDowns: h.addHoldDowns,
	})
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
	err := h.DB.Apply(db.Revision(), events)
	h.route()
	return db.Revision(), err
}

func (h *handover) addHoldDowns(_ context.Context, holds []*model.HoldDown) (int64, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, x := range holds {
		h.Put(x)
	}
	return h.DB.Snapshot().Revision(), nil
}

// change makes writes that no trace and no end of a hold-down interrupts.
func (h *handover) change(writes func(db state.Snapshot)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	writes(h.DB.Snapshot())
	h.route()
}

// write stores an object as the store does.
func (h *handover) write(o model.Object) {
	db := h.DB.Snapshot()
	objects := []model.Object{o}
	for _, x := range db.HoldDownsFor(db.Get(o.Kind(), o.Key()), o) {
		objects = append(objects, x)
	}
	h.Put(objects...)
}

func update[T any, P interface {
	*T
	model.Object
}](h *handover, o P, change func(P)) {
	changed := *o
	change(&changed)
	h.write(P(&changed))
}

// remove deletes an object as the store does.
func (h *handover) remove(o model.Object) {
	var holds []model.Object
	for _, x := range h.DB.Snapshot().HoldDownsFor(o, nil) {
		holds = append(holds, x)
	}
	h.Delete(o.Kind(), o.Key(), holds...)
}

// route decides the routed prefixes as the leader does.
func (h *handover) route() {
	for _, tenant := range slices.Concat(tenants, tenants) { // the first may wait for the second
		db := h.DB.Snapshot()
		routed := decide.NewPrefixClaims(db.View).Claim(db.Router(tenant))
		if status := db.RouterStatus(tenant); !slices.Equal(status.Routed, routed) {
			update(h, status, func(s *model.RouterStatus) { s.Routed = routed })
		}
	}
}

func (h *handover) backUp() (objects []model.Object) {
	db := h.DB.Snapshot()
	for _, kind := range slices.Concat(model.WantedKinds, model.DecidedKinds) {
		objects = slices.AppendSeq(objects, db.Objects(kind))
	}
	return objects
}

func (h *handover) replace(objects []model.Object) {
	if err := h.DB.Replace(h.DB.Snapshot().Revision(), objects); err != nil {
		h.t.Fatal(err)
	}
}

// restore starts a leader on a backup.
func (h *handover) restore(backup []model.Object) {
	h.resign()
	h.change(func(state.Snapshot) {
		h.replace(backup)
		h.Put(&model.HoldDown{Identifier: model.HoldDownSurvey})
	})
	h.elect()
}

// rebuild starts a leader on an empty store that got the same objects, and has adopted the switches.
func (h *handover) rebuild() {
	h.restore(slices.DeleteFunc(h.backUp(), func(o model.Object) bool { return o.Kind() == model.KindHoldDown }))
}

// poolSize is how many identifiers of each kind the two tenants share.
const poolSize = 3

var (
	tenants         = []string{"red", "blue"}
	internalKinds   = []string{"front", "vlan", "MAC", "zone"}
	externalKinds   = []string{"floating IP", "SNAT", "prefix", "IPv6 address"}
	identifierKinds = slices.Concat(internalKinds, externalKinds)
)

func (h *handover) routerMAC(n int) model.MAC {
	mac := h.DB.Snapshot().Router("red").MAC
	mac[5] = byte(n)
	return mac
}

// Floating IPs and SNAT share one pool.
func poolAddress(n int) string { return fmt.Sprintf("172.16.0.%d2", n) }

// poolPrefix is routed to a tenant's appliance.
func poolPrefix(n int) string { return fmt.Sprintf("198.18.%d.0/24", n) }

// networkOf returns the network "front" or "vlan" of a tenant, whatever its name is by now.
func (h *handover) networkOf(tenant, kind string) *model.Network {
	vm := map[string]string{"front": "/client", "vlan": "/vlan1"}[kind]
	return h.DB.Snapshot().Network(h.port(tenant + vm).NetworkID)
}

// assign gives a tenant the nth identifier of a kind.
func (h *handover) assign(tenant, kind string, n int) {
	h.change(func(db state.Snapshot) {
		switch kind {
		case "front", "vlan":
			id := map[string]int{"front": 1000, "vlan": 100}[kind] + n
			update(h, h.networkOf(tenant, kind), func(n *model.Network) { n.SegmentID = fmt.Sprint(id) })
		case "MAC":
			update(h, db.Router(tenant), func(r *model.Router) { r.MAC = h.routerMAC(n) })
		case "zone":
			h.assignZone(db, tenant, uint16(n))
		case "prefix":
			route := model.Route{Destination: prefix(poolPrefix(n)), Nexthop: ip("10.0.1.14"), RouteExternal: true}
			update(h, db.Router(tenant), func(r *model.Router) { r.Routes = []model.Route{route} })
		case "IPv6 address":
			external := *db.Router(tenant).External
			external.IP6 = in6(ip(poolAddress(n)))
			update(h, db.Router(tenant), func(r *model.Router) { r.External = &external })
		default:
			h.assignAddress(db, tenant, kind, poolAddress(n))
		}
	})
}

// assignAddress takes an address only if no object has it. A floating IP is created again for it.
func (h *handover) assignAddress(db state.Snapshot, tenant, kind, address string) {
	for range db.AddressHolders("ext-net", ip(address)) {
		return
	}
	if kind == "SNAT" {
		update(h, db.Router(tenant), func(r *model.Router) { r.External = &model.External{NetworkID: "ext-net", IPText: address} })
		return
	}
	f := db.FloatingIP(tenant + "2")
	h.remove(f)
	update(h, f, func(f *model.FloatingIP) { f.FloatingIP = ip(address) })
}

// assignZone takes a zone only if it is neither used nor held down, as the leader does.
func (h *handover) assignZone(db state.Snapshot, tenant string, zone uint16) {
	taken := db.RouterStatus("red").Zone == zone || db.RouterStatus("blue").Zone == zone
	for o := range db.Objects(model.KindHoldDown) {
		taken = taken || o.(*model.HoldDown).RouterZone == zone
	}
	if taken || db.Survey() != nil {
		return
	}
	for d, s := range h.switches {
		for _, r := range s.Rules() {
			for a := range flow.Deep(r.Actions) {
				if ct, ok := a.(flow.CT); ok && slices.Contains(model.RouterZones(zone), ct.Zone) {
					h.crossings = append(h.crossings, fmt.Sprintf("zone %d is free while switch %s has %s", zone, d, r))
				}
			}
		}
	}
	update(h, db.RouterStatus(tenant), func(s *model.RouterStatus) { s.Zone = zone })
}

// swapNames deletes a network of each tenant, and creates it again with its name and its id for the other.
func (h *handover) swapNames(kind string) {
	h.change(func(db state.Snapshot) {
		red := h.networkOf("red", kind)
		blue := h.networkOf("blue", kind)
		h.remove(red)
		h.remove(blue)
		h.moveVMs(db, red.ID, blue.ID)
		h.moveVMs(db, blue.ID, red.ID)
		for _, n := range []*model.Network{red, blue} {
			h.addNetwork(n.Type, n.ID, n.SegmentID, n.CIDR, n.PhysicalNetwork)
		}
	})
}

func (h *handover) moveVMs(db state.Snapshot, from, to string) {
	for p := range db.PortsByNetwork(from) {
		update(h, p, func(p *model.Port) { p.NetworkID = to })
		update(h, db.PortStatus(p), func(s *model.PortStatus) { s.NetworkID = to })
	}
	for r := range db.RoutersByInternal(from) {
		update(h, r, func(r *model.Router) {
			r.Internal = slices.Clone(r.Internal)
			r.Internal[slices.Index(r.Internal, from)] = to
			slices.Sort(r.Internal)
		})
	}
}

// refuse has the switches of a node refuse all changes in a table, or with nil none.
func (h *handover) refuse(node string, table *uint8) {
	for d, b := range h.bridges {
		if b.Node != node {
			continue
		}
		h.switches[d].Refuse(func(m oftest.Mod) *oftest.Refusal {
			if table == nil || m.Rule.Table != *table {
				return nil
			}
			return &oftest.Refusal{Type: 5, Code: 1} // the table is full
		})
	}
}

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

// heal ends all disturbances, and waits for longer than any backoff.
func (h *handover) heal() {
	for n := range h.DB.Snapshot().Nodes() {
		h.disturb(n.Hostname, 0, 0)
		h.refuse(n.Hostname, nil)
	}
	time.Sleep(2 * time.Minute)
}
