package kubernetes

import (
	"container/list"
	"net/netip"
	"sync"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/team"
)

// awaited is the address that an object did not get. The zero value is none.
type awaited struct {
	network string
	// ip is the requested address; invalid: any of the pool.
	ip netip.Addr
}

// awaitedBy returns the address that the store refused to an object.
func awaitedBy(db state.View, o model.Object, refused *store.AllocationError) awaited {
	for _, h := range db.AddressesOf(o) {
		if h.Network == refused.Network && !h.Role.IsRouting() {
			return awaited{h.Network, h.Addr}
		}
	}
	return awaited{network: refused.Network}
}

// addressWaiters queues the objects that wait for an address, so that a released address reconciles one of
// them and not all. If that one no longer takes it, the others find it at their next retry.
type addressWaiters struct {
	mu     sync.Mutex
	queues map[awaited]*list.List // of team.Ref, the longest waiting first
	places map[team.Ref]waiterPlace
}

type waiterPlace struct {
	awaited
	element *list.Element
}

func newAddressWaiters() *addressWaiters {
	return &addressWaiters{queues: map[awaited]*list.List{}, places: map[team.Ref]waiterPlace{}}
}

// set records what an object waits for. It keeps its place if that is unchanged.
func (w *addressWaiters) set(ref team.Ref, a awaited) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.places[ref].awaited == a {
		return
	}
	if w.remove(ref); a.network == "" {
		return
	}
	if w.queues[a] == nil {
		w.queues[a] = list.New()
	}
	w.places[ref] = waiterPlace{a, w.queues[a].PushBack(ref)}
}

func (w *addressWaiters) remove(ref team.Ref) {
	place, ok := w.places[ref]
	if !ok {
		return
	}
	delete(w.places, ref)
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
func (w *addressWaiters) pop(a awaited) (ref team.Ref, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if queue := w.queues[a]; queue != nil {
		ref, ok = queue.Front().Value.(team.Ref)
		w.remove(ref)
	}
	return ref, ok
}

// waitersFor returns a waiting object for each address that a change releases. One that has requested
// the address comes first.
func (t *teams) waitersFor(c model.Change) (out []team.Ref) {
	db := t.db.Snapshot().View
	for _, h := range db.AddressesGained(c.New, c.Old) {
		n := db.Network(h.Network)
		if n == nil {
			continue
		}
		var requests, pools []awaited
		for _, id := range db.AddressSpace(n, func(other *model.Network) bool {
			return t.waiters.has(awaited{other.ID, h.Addr}) || t.waiters.has(awaited{network: other.ID})
		}) {
			if decide.InPool(db.Network(id), h.Addr) {
				requests, pools = append(requests, awaited{id, h.Addr}), append(pools, awaited{network: id})
			}
		}
		if ref, ok := t.firstWaiter(append(requests, pools...)); ok {
			out = append(out, ref)
		}
	}
	return out
}

// firstWaiter pops the queues of some addresses until it finds an object that still exists.
func (t *teams) firstWaiter(addresses []awaited) (team.Ref, bool) {
	for _, a := range addresses {
		for ref, ok := t.waiters.pop(a); ok; ref, ok = t.waiters.pop(a) {
			if (teamCluster{t.mirror}).Get(ref) != nil {
				return ref, true
			}
		}
	}
	return team.Ref{}, false
}
