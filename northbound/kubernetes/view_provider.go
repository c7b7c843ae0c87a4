package kubernetes

import (
	"context"
	"slices"
	"strings"
	"time"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/team"
)

// poolInterval is how often the usage of a ProviderNetwork's pool is counted while it changes. A new step is
// written to every selected namespace, and one team must not be able to cause that at will.
const poolInterval = 5 * time.Second

// reconcileProvider writes the AvailableNetwork with a namespace/name.
func (v *views) reconcileProvider(ctx context.Context, key string) error {
	providers := teamKinds[team.KindProviderNetwork]
	if !v.objects[providerViews].synced() || !v.objects[providers].synced() || !v.objects[namespaceKind].synced() {
		return nil // kindListed queues it again
	}
	namespace, name, _ := strings.Cut(key, "/")
	var want *view
	if owner := v.objects[providers].at(name); owner != nil {
		percent, _ := v.usedPercent(name, false)
		if status, ok := v.teams.translator().Available(namespace, name, percent); ok {
			want = &view{owner: owner, status: status}
		}
	}
	return v.publish(ctx, providerViews, namespace, name, want)
}

// reconcilePool queues the AvailableNetworks of a ProviderNetwork if its usage has reached another step.
func (v *views) reconcilePool(name string) {
	if _, changed := v.usedPercent(name, true); changed {
		v.addProvider(name)
	}
}

// usedPercent returns the usage that is shown for a ProviderNetwork. It counts only if there is none yet, or if asked to.
func (v *views) usedPercent(name string, recount bool) (percent int, changed bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	shown, known := v.usage[name]
	if known && !recount {
		return shown, false
	}
	t := v.teams.translator()
	n := t.Provider(name)
	if n == nil {
		delete(v.usage, name)
		return 0, false
	}
	v.usage[name] = team.UsageOf(t.DB, n).Percent()
	return v.usage[name], known && v.usage[name] != shown
}

func (v *views) addProvider(name string) {
	for _, namespace := range v.objects[namespaceKind].ListKeys() {
		v.add(subject{providerViewKind, namespace + "/" + name})
	}
}

// addPools queues the ProviderNetworks whose definition or usage a change in the store may alter.
func (v *views) addPools(c model.Change) {
	provider := func(network string) (string, bool) {
		ref, ok := team.RefOf(team.Key{Kind: model.KindNetwork, ID: network})
		return ref.Name, ok && ref.Kind == team.KindProviderNetwork
	}
	if name, ok := provider(c.Key); ok && c.Kind == model.KindNetwork {
		v.add(subject{poolKind, name})
		v.addProvider(name)
	}
	db := v.db.Snapshot().View
	for _, h := range slices.Concat(db.AddressesGained(c.Old, c.New), db.AddressesGained(c.New, c.Old)) {
		n := db.Network(h.Network)
		if n == nil {
			continue
		}
		for _, id := range db.AddressSpace(n, func(other *model.Network) bool { return other.Prefix().Contains(h.Addr) }) {
			if name, ok := provider(id); ok {
				x := subject{poolKind, name}
				v.queueOf(x).AddAfter(x, min(poolInterval, v.patience))
			}
		}
	}
}
