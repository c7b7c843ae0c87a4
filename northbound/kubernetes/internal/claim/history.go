package claim

import (
	"sync"

	"k8s.io/apimachinery/pkg/types"

	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// history tells true annotations from forged ones, as far as this leader has seen objects hold their values.
type history struct {
	mu   sync.Mutex
	held map[objectPath]heldClaims
}

type objectPath struct {
	kind *source.Kind
	path string
}

type heldClaims struct {
	uid types.UID
	// claims has the UID of the network in which each value was last held.
	claims map[team.Claim]types.UID
}

// update notes the stored values of an object, and keeps those earlier ones that are still in its record.
func (h *history) update(db state.View, o *source.Object, stored, record team.Allocated) {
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
	h.held[objectPath{o.Kind, o.Path()}] = heldClaims{o.UID, held}
}

func (h *history) forget(k *source.Kind, path string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.held, objectPath{k, path})
}

func (h *history) hasHeld(o *source.Object, c team.Claim) bool {
	_, ok := h.lookup(o, c)
	return ok
}

func (h *history) lookup(o *source.Object, c team.Claim) (network types.UID, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	held := h.held[objectPath{o.Kind, o.Path()}]
	network, ok = held.claims[c]
	return network, ok && held.uid == o.UID
}
