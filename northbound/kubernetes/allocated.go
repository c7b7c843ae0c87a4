package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/reservation"
	"kvnet/northbound/kubernetes/internal/team"
)

// This file gives objects back what their team.AllocatedAnnotation records. That is a request like one in a spec,
// except that a refusal leads to another value.

const reasonValueChanged = "AllocationChanged"

var errStrongerClaim = errors.New("it belongs to another object")

// returnPeriod is how long a network that is created again keeps its addresses from the requests of others.
const returnPeriod = reservation.Period

// reportLost writes the event about a former value that an object does not get.
func (m *mirror) reportLost(o *object, value string, why error) {
	if refused, ok := errors.AsType[*store.AllocationError](why); ok {
		why = refused // without the store's context
	}
	m.events.Add(o.event(reasonValueChanged, fmt.Sprintf("its former %s cannot be kept: %v", value, why)))
}

// claimHistory tells true annotations from forged ones, as far as this leader has seen objects hold their values.
type claimHistory struct {
	mu   sync.Mutex
	held map[objectPath]heldClaims
}

type objectPath struct {
	kind *kind
	path string
}

type heldClaims struct {
	uid types.UID
	// claims has the UID of the network in which each value was last held.
	claims map[team.Claim]types.UID
}

// update notes the stored values of an object, and keeps those earlier ones that are still in its record.
func (h *claimHistory) update(db state.View, o *object, stored, record team.Allocated) {
	held := map[team.Claim]types.UID{}
	for _, c := range record.Claims() {
		if network, ok := h.lookup(o, c); ok {
			held[c] = network
		}
	}
	for _, c := range stored.Claims() {
		network := held[c]
		if n := db.Network(c.Network); n != nil {
			network = types.UID(n.Origin.UID)
		}
		held[c] = network
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.held[objectPath{o.kind, o.path()}] = heldClaims{o.UID, held}
}

func (h *claimHistory) forget(k *kind, path string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.held, objectPath{k, path})
}

func (h *claimHistory) hasHeld(o *object, c team.Claim) bool {
	_, ok := h.lookup(o, c)
	return ok
}

func (h *claimHistory) lookup(o *object, c team.Claim) (network types.UID, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	held := h.held[objectPath{o.kind, o.path()}]
	network, ok = held.claims[c]
	return network, ok && held.uid == o.UID
}

// claimRank decides between objects whose annotations name the same free value. Among equals the first one gets it.
type claimRank int

const (
	fromOtherNamespace claimRank = iota
	fromAnnotation
	seenHeld
)

func (t *teams) rank(o *object, c team.Claim) claimRank {
	switch {
	case t.history.hasHeld(o, c), t.reservations.Held(string(o.UID), c):
		return seenHeld
	case o.allocated.Namespace == o.Namespace:
		return fromAnnotation
	}
	return fromOtherNamespace
}

// claimants returns the objects whose annotations name a value, and that may use its network.
func (t *teams) claimants(c team.Claim) (out []*object) {
	key := c.String()
	for _, k := range annotatedKinds {
		out = append(out, t.objects[k].by(byClaim, key)...)
	}
	return slices.DeleteFunc(out, func(o *object) bool { return !t.translator().MayClaim(o.Namespace, c) })
}

// isOutranked reports whether an object must leave a value to another one.
func (t *teams) isOutranked(o *object, c team.Claim) bool {
	if t.isReserved(o, c) {
		return true
	}
	own := t.rank(o, c)
	return slices.ContainsFunc(t.claimants(c), func(other *object) bool {
		// VMs record the prefix of their Network, and Services share addresses.
		together := other.Namespace == o.Namespace && (c.CIDR6.IsValid() && other.vm != nil || team.SharesAddress(other.spec) || team.SharesAddress(o.spec))
		return !together && t.rank(other, c) > own
	})
}

// checkRequest refuses an address that another object held until its network was deleted. Otherwise a request
// that has been waiting for it would race with the holder when the network returns.
func (t *teams) checkRequest(o *object, c team.Claim) error {
	reserved := &store.AllocationError{Network: c.Network, Reason: c.String() + " is reserved for the object that had it before the network was deleted"}
	if t.isReserved(o, c) {
		return reserved
	}
	ref, ok := team.RefOf(team.Key{Kind: model.KindNetwork, ID: c.Network})
	if !ok || !c.Address.IsValid() || t.rank(o, c) == seenHeld {
		return nil
	}
	network := teamCluster{t.mirror}.object(ref)
	if network != nil && time.Since(network.CreationTimestamp.Time) > returnPeriod {
		return nil
	}
	for _, other := range t.claimants(c) {
		if heldIn, ok := t.history.lookup(other, c); ok && (network == nil || heldIn != network.UID) {
			return reserved
		}
	}
	return nil
}

// isClaimed is store.Allocation.Avoid: a new object must not take what another one is about to get back.
func (t *teams) isClaimed(network string, value netip.Prefix) bool {
	if value.IsSingleIP() {
		return len(t.claimants(team.Claim{Network: network, Address: value.Addr()})) > 0
	}
	return len(t.claimants(team.Claim{Network: network, CIDR6: value})) > 0
}

// formerValue returns what an object has had from the pool of next, and the object whose annotation says so, or nil.
func (t *teams) formerValue(o *object, next model.Object) (team.Claim, *object) {
	if c, ok := o.allocated.For(next); ok {
		return c, o
	}
	if next.Kind() != model.KindNetwork {
		return team.Claim{}, nil
	}
	for _, vm := range t.vmsBy(byDefinition, o.path()) {
		for _, i := range vm.allocated.Interfaces {
			if c, ok := (team.Allocated{External: i.Prefix}).For(next); ok && i.Network == next.Key() && vm.Namespace == o.Namespace {
				return c, vm
			}
		}
	}
	return team.Claim{}, nil
}

// allocateAsBefore is allocate, with the object's former value if that is available.
func (t *teams) allocateAsBefore(ctx context.Context, o *object, old, next model.Object) error {
	if returned, err := t.takeBackReserved(ctx, o, old, next); returned {
		return err // the write queues the object again, and then its request is read
	}
	needed := team.ClaimOf(next)
	if needed != team.ClaimOf(old) {
		if err := t.checkRequest(o, needed); err != nil {
			return err
		}
	}
	if needed.Network == "" || needed.HasValue() || needed.Network == team.ClaimOf(old).Network {
		return t.allocate(ctx, old, next)
	}
	former, claimant := t.formerValue(o, next)
	if claimant == nil {
		return t.allocate(ctx, old, next)
	}
	refusal := errStrongerClaim
	if !t.isOutranked(claimant, former) {
		refusal = t.allocate(ctx, old, team.WithClaim(next, former))
		if !errors.As(refusal, new(*store.AllocationError)) {
			return refusal
		}
	}
	err := t.allocate(ctx, old, next)
	if err == nil {
		t.reportLost(o, former.String(), refusal)
	}
	return err
}

// requestFormerAddress has a new port request the address that its interface has had, if that is available.
// From its next write on, the address counts as allocated again.
func (m *mirror) requestFormerAddress(r *portRequest, next *model.Port) {
	former := team.Claim{Network: r.former.Network, Address: r.former.Address}
	requested := next.IP.IsValid() && !r.restoring // a running guest may not have the address of its spec yet
	if r.current() != nil || requested || !former.HasValue() || former.Network != next.NetworkID {
		return
	}
	asBefore := *next
	asBefore.IP = former.Address
	asBefore.IPGiven = false
	db := m.db.Snapshot().View
	err := errors.Join(m.checkAddress(r, &asBefore), r.checkReserved(db, &asBefore))
	switch n := db.Network(next.NetworkID); {
	case asBefore.IP == next.IP:
		return
	case n == nil || !decide.Usable(n, former.Address):
		err = errors.New("the network has another prefix or gateway now")
	case err == nil && !r.restoring && m.teams.isOutranked(r.vm, former):
		err = errStrongerClaim
	}
	if err != nil {
		r.lost = append(r.lost, lostValue{former, err})
		return
	}
	*next = asBefore
}

// lostValue is reported once the port is stored with another one.
type lostValue struct {
	team.Claim
	why error
}

func (m *mirror) reportLostValues(r *portRequest) {
	for _, value := range r.lost {
		m.reportLost(r.vm, value.String(), value.why)
	}
}
