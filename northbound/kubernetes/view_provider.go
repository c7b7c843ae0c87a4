package kubernetes

import (
	"strings"
	"time"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// poolInterval is how often the usage of a ProviderNetwork's pool is counted while it changes. A new step is
// written to every selected namespace, and one team must not be able to cause that at will.
const poolInterval = 5 * time.Second

// providerView returns the write for the AvailableNetwork with a namespace/name.
func providerView(in source.Input, key string, usedPercent func(name string, n *model.Network) int) (writes []viewWrite, exists bool) {
	providers := source.TeamKinds[team.KindProviderNetwork]
	namespace, name, _ := strings.Cut(key, "/")
	owner := in.At(providers, name)
	exists = in.At(source.ProviderViews, key) != nil || owner != nil && in.At(source.Namespaces, namespace) != nil
	if !in.Listed(source.ProviderViews, providers, source.Namespaces) {
		return nil, exists
	}
	var want *view
	if n := in.Translator().Provider(name); owner != nil && n != nil {
		in.DB.ReadInput(subject{poolKind, name}.ref())
		if status, ok := in.Translator().Available(namespace, name, usedPercent(name, n)); ok {
			want = &view{owner: owner, status: status}
		}
	}
	return updateView(in, source.ProviderViews, key, want), exists
}

// poolUsage has the usedPercent that is shown for each ProviderNetwork. It is used only during the tracker's runs, which
// do not overlap.
type poolUsage struct {
	db     *state.DB
	byName map[string]poolCount
}

type poolCount struct {
	network *model.Network
	percent int
}

// shown counts only for a new version of the network. It records no read, or each allocation would queue its caller.
func (u poolUsage) shown(name string, n *model.Network) int {
	if u.byName[name].network != n {
		u.count(u.db.Snapshot().View, name, n)
	}
	return u.byName[name].percent
}

// count reports whether the usage of a network, which may be nil, has changed.
func (u poolUsage) count(db state.View, name string, n *model.Network) (changed bool) {
	if n == nil {
		delete(u.byName, name)
		return false
	}
	before := u.byName[name].percent
	u.byName[name] = poolCount{n, team.UsageOf(db, n).Percent()}
	return u.byName[name].percent != before
}
