package kubernetes

import (
	"container/list"
	"errors"
	"net/netip"
	"sync"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// The store's allocator reads outside of any recorded snapshot, so this file queues those whom it has refused.

// awaited is the address that an object did not get. The zero value is none.
type awaited struct {
	network string
	// ip is the requested address; invalid: any of the pool.
	ip netip.Addr
	// floating says that the pool is the network's floatingPool.
	floating bool
	// prefix says that it is an IPv6 prefix. The pools of several networks may overlap, so network is empty.
	prefix bool
}

// awaitedBy returns the address that the store refused to an object.
func awaitedBy(db state.View, o model.Object, refused *store.AllocationError) awaited {
	if o.Kind() == model.KindNetwork {
		return awaited{prefix: true}
	}
	for _, h := range db.AddressesOf(o) {
		if h.Network == refused.Network && !h.Role.IsRouting() {
			return awaited{network: h.Network, ip: h.Addr}
		}
	}
	return awaited{network: refused.Network, floating: o.Kind() == model.KindFloatingIP && db.Network(refused.Network).HasFloatingPool()}
}

// awaitedByPort returns the pool that was empty when the ports of a VM were reconciled with that error, which may be nil.
func awaitedByPort(err error) awaited {
	if none, ok := errors.AsType[*store.NoAddressError](err); ok && none.Full {
		return awaited{network: none.Network}
	}
	return awaited{}
}

// addressWaiters queues the objects that wait for an address, so that a released address reconciles one of
// them and not all. If that one no longer takes it, the others find it at their next retry.
type addressWaiters struct {
	mu     sync.Mutex
	queues map[awaited]*list.List // of subject, the longest waiting first
	places map[subject]waiterPlace
}

type waiterPlace struct {
	awaited
	element *list.Element
}

func newAddressWaiters() *addressWaiters {
	return &addressWaiters{queues: map[awaited]*list.List{}, places: map[subject]waiterPlace{}}
}

// set records what an object waits for. It keeps its place if that is unchanged.
func (w *addressWaiters) set(waiter subject, a awaited) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.places[waiter].awaited == a {
		return
	}
	if w.remove(waiter); a == (awaited{}) {
		return
	}
	if w.queues[a] == nil {
		w.queues[a] = list.New()
	}
	w.places[waiter] = waiterPlace{a, w.queues[a].PushBack(waiter)}
}

func (w *addressWaiters) remove(waiter subject) {
	place, ok := w.places[waiter]
	if !ok {
		return
	}
	delete(w.places, waiter)
	queue := w.queues[place.awaited]
	if queue.Remove(place.element); queue.Len() == 0 {
		delete(w.queues, place.awaited)
	}
}

func (w *addressWaiters) has(a awaited) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.queues[a] != nil
}

// pop removes and returns the first waiter for an address.
func (w *addressWaiters) pop(a awaited) (waiter subject, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if queue := w.queues[a]; queue != nil {
		waiter, ok = queue.Front().Value.(subject)
		w.remove(waiter)
	}
	return waiter, ok
}

// released returns a waiting object for each address that a change releases. One that has requested
// the address comes first.
func (w *addressWaiters) released(in source.Input, c model.Change) (out []subject) {
	if old, next := model.OldNew[*model.Network](c); old != nil && old.CIDR6.IsValid() && (next == nil || next.CIDR6 != old.CIDR6) {
		for waiter, ok := w.pop(awaited{prefix: true}); ok; waiter, ok = w.pop(awaited{prefix: true}) {
			out = append(out, waiter)
		}
	}
	db := in.DB.View
	for _, h := range db.AddressesGained(c.New, c.Old) {
		n := db.Network(h.Network)
		if n == nil {
			continue
		}
		poolIn := func(n *model.Network) awaited {
			return awaited{network: n.ID, floating: n.FloatingPool.Contains(h.Addr)}
		}
		var requests, pools []awaited
		for _, id := range db.AddressSpace(n, func(other *model.Network) bool {
			return w.has(awaited{network: other.ID, ip: h.Addr}) || w.has(poolIn(other))
		}) {
			if decide.MayRequest(db.Network(id), model.KindFloatingIP, h.Addr) { // no kind may request more
				requests = append(requests, awaited{network: id, ip: h.Addr})
			}
			if pool := poolIn(db.Network(id)); pool.floating || decide.InPool(db.Network(id), h.Addr) {
				pools = append(pools, pool)
			}
		}
		if waiter, ok := w.firstWaiter(in, append(requests, pools...)); ok {
			out = append(out, waiter)
		}
	}
	return out
}

// firstWaiter pops the queues of some addresses until it finds an object that still exists.
func (w *addressWaiters) firstWaiter(in source.Input, addresses []awaited) (subject, bool) {
	for _, a := range addresses {
		for waiter, ok := w.pop(a); ok; waiter, ok = w.pop(a) {
			if waiter.kind == model.KindPort || in.At(source.TeamKinds[team.Kind(waiter.kind)], waiter.key) != nil {
				return waiter, true
			}
		}
	}
	return subject{}, false
}
