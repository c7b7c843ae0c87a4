package virtualip

import (
	"context"
	"hash/crc32"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// Sender does actions with a frame on a switch. It must not block.
type Sender interface {
	PacketThrough(ctx context.Context, sw model.DPID, actions []flow.Action, frame []byte) error
}

const (
	// Each router checks its neighbours once in a round. Routers take turns, so that their requests do not come at once.
	round = 3 * time.Second
	turns = 10
	// maxReports bounds the addresses that wait for a search, for each router.
	maxReports = 64
)

// Resolver asks for the holders of virtual addresses, because a guest need not announce one. A response is a claim
// like any other, which the Listener records.
type Resolver struct {
	db     *state.DB
	sender Sender
	log    *slog.Logger
	wake   chan struct{}
	caches map[string]*cache // of Run, by router

	mu       sync.Mutex
	reported map[string][]netip.Addr     // by router
	heard    map[string]map[address]bool // by router: what holders have confirmed since its last turn
}

// NewResolver makes a Resolver. It asks while Run runs.
func NewResolver(db *state.DB, s Sender, log *slog.Logger) *Resolver {
	return &Resolver{
		db: db, sender: s, log: log, wake: make(chan struct{}, 1),
		caches: map[string]*cache{}, reported: map[string][]netip.Addr{}, heard: map[string]map[address]bool{},
	}
}

// HandlePacketIn takes a packet that the handler's rules have sent. It never blocks, and frame is not used afterwards.
func (r *Resolver) HandlePacketIn(sw model.DPID, inPort uint32, frame []byte) {
	db := r.db.Snapshot().View
	if d, ok := packet.ParseIP(frame); ok {
		if router := reporter(db, sw, d.Link); router != nil {
			r.report(router.Name, d.Dst)
			return
		}
	}
	claim, ok := claimIn(frame)
	if !ok {
		return
	}
	router := db.RouterByMAC(model.MAC(frame[:6]))
	if router == nil {
		return
	}
	for _, network := range router.Internal {
		if p := db.In(model.FamilyOf(claim.ip)).HolderOfAddress(network, claim.ip); p != nil && handlers.SentBy(db, p, sw, inPort) {
			r.confirm(router.Name, address{network, claim.ip})
		}
	}
}

// reporter returns the router that has reported a packet, or nil. A gateway has routed the packet already, and a worker has not.
func reporter(db state.View, sw model.DPID, link packet.Ethernet) *model.Router {
	if handlers.IsTunnelBridge(db, sw) {
		return db.RouterByMAC(link.Dst)
	}
	if router := db.RouterByMAC(link.Src); router != nil && handlers.SiteOf(db, router.Name).Integration == sw {
		return router
	}
	return nil
}

func (r *Resolver) report(router string, ip netip.Addr) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if queue := r.reported[router]; len(queue) < maxReports && !slices.Contains(queue, ip) {
		r.reported[router] = append(queue, ip)
	}
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

func (r *Resolver) confirm(router string, a address) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.heard[router] == nil {
		r.heard[router] = map[address]bool{}
	}
	r.heard[router][a] = true
}

// Run asks until ctx ends.
func (r *Resolver) Run(ctx context.Context) error {
	changes, _ := r.db.Subscribe()
	defer changes.Close()
	ticker := time.NewTicker(round / turns)
	defer ticker.Stop()
	var turn uint32
	for {
		select {
		case <-changes.C():
			r.reportFloatingIPs(changes.Take())
		case <-r.wake:
			r.search(ctx)
		case <-ticker.C:
			turn = (turn + 1) % turns
			r.check(ctx, turn)
		case <-ctx.Done():
			return nil
		}
	}
}

// reportFloatingIPs reports the fixed addresses of changed floating IPs that have no holder. The gateway
// reports none of them, because it forwards their packets to the VM's own MAC.
func (r *Resolver) reportFloatingIPs(snap state.Snapshot, changes []model.Change) {
	for _, c := range changes {
		f, ok := c.New.(*model.FloatingIP)
		if !ok {
			continue
		}
		if p := snap.PortOfFloatingIP(f); p != nil && snap.HolderOfAddress(p.NetworkID, f.FixedIP) == nil {
			r.report(f.RouterName, f.FixedIP)
		}
	}
}

// search asks for the addresses that routers have reported.
func (r *Resolver) search(ctx context.Context) {
	r.mu.Lock()
	reported := r.reported
	r.reported = map[string][]netip.Addr{}
	r.mu.Unlock()
	for router, addresses := range reported {
		for l := range linksOf(r.db.Snapshot(), router) {
			for _, ip := range addresses {
				r.send(ctx, r.cacheOf(router).search(l, ip, time.Now()))
			}
		}
	}
}

// check runs a round for the routers whose turn it is.
func (r *Resolver) check(ctx context.Context, turn uint32) {
	isDue := func(router string) bool { return crc32.ChecksumIEEE([]byte(router))%turns == turn }
	r.mu.Lock()
	heard := map[string]map[address]bool{}
	for router, addresses := range r.heard {
		if isDue(router) {
			heard[router] = addresses
			delete(r.heard, router)
		}
	}
	r.mu.Unlock()
	snap := r.db.Snapshot()
	maps.DeleteFunc(r.caches, func(router string, _ *cache) bool { return isDue(router) && !mayHaveHolders(snap, snap.Router(router)) })
	for router := range snap.Routers() {
		if isDue(router.Name) && mayHaveHolders(snap, router) {
			r.send(ctx, r.cacheOf(router.Name).nextRound(linksOf(snap, router.Name), heard[router.Name]))
		}
	}
}

// mayHaveHolders reports whether a router exists, and a port behind it may use other addresses than its own.
func mayHaveHolders(snap state.Snapshot, router *model.Router) bool {
	return router != nil && slices.ContainsFunc(router.Internal, func(network string) bool {
		for range snap.PortsWithOtherAddresses(network) {
			return true
		}
		return false
	})
}

func (r *Resolver) cacheOf(router string) *cache {
	if r.caches[router] == nil {
		r.caches[router] = newCache()
	}
	return r.caches[router]
}

func (r *Resolver) send(ctx context.Context, requests []request) {
	for _, q := range requests {
		if err := r.sender.PacketThrough(ctx, q.sw, q.actions, q.frame); err != nil {
			r.log.Debug("a request for a virtual address was not sent", "switch", q.sw, "error", err) // a later one repeats it
		}
	}
}
