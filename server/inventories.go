package server

import (
	"context"
	"maps"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/vswitch"
)

// recentInventories lets the views of nodes show what only a host's database says, without asking each host for each view.
type recentInventories struct {
	limit *rate.Limiter

	mu     sync.Mutex
	byNode map[string]datedInventory
}

type datedInventory struct {
	vswitch.Inventory
	read time.Time
}

// Views ask this many hosts a second, and a few more at once.
const (
	inventoriesPerSecond = 4
	inventoriesAtOnce    = 16
	inventoryTimeout     = time.Second
)

func newRecentInventories() *recentInventories {
	return &recentInventories{limit: rate.NewLimiter(inventoriesPerSecond, inventoriesAtOnce), byNode: map[string]datedInventory{}}
}

// record keeps what a host has answered, which is nothing after an error.
func (r *recentInventories) record(n *model.Node, inventory vswitch.Inventory) {
	inventory.Ports = nil
	r.mu.Lock()
	defer r.mu.Unlock()
	r.byNode[n.Hostname] = datedInventory{inventory, time.Now()}
}

// of returns the inventory of a managed host. If that is old, it first calls read, which must record a newer one.
func (r *recentInventories) of(ctx context.Context, db state.Snapshot, n *model.Node, read func(context.Context, *model.Node) (vswitch.Inventory, error)) (vswitch.Inventory, bool) {
	if h := db.Host(n.Hostname); h == nil || !h.Managed {
		return vswitch.Inventory{}, false
	}
	// With this age, a list that is open reaches every host in turn.
	maxAge := time.Duration(db.Len(model.KindNode)) * time.Second / inventoriesPerSecond
	known, ok := r.get(db, n)
	if time.Since(known.read) > maxAge && r.limit.Allow() {
		ctx, cancel := context.WithTimeout(ctx, inventoryTimeout)
		defer cancel()
		inventory, err := read(ctx, n)
		return inventory, err == nil
	}
	return known.Inventory, ok
}

func (r *recentInventories) get(db state.Snapshot, n *model.Node) (datedInventory, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.byNode) > db.Len(model.KindNode) {
		maps.DeleteFunc(r.byNode, func(hostname string, _ datedInventory) bool { return db.Node(hostname) == nil })
	}
	known, ok := r.byNode[n.Hostname]
	return known, ok
}
