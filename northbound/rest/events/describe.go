package events

import (
	"bytes"
	"cmp"
	"encoding/json"
	"log/slog"
	"slices"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/defaults"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/events"
	"kvnet/northbound/rest/internal/view"
)

// describe makes events of changes between two snapshots. What is decided about an
// object is a part of it, as everywhere in REST; what the switches show has no
// events.
func describe(log *slog.Logger, prev, next state.Snapshot, changes []model.Change) []event {
	seen := map[subject]bool{}
	var out []event
	for _, c := range changes {
		x := subject{c.Kind, c.Key}
		switch c.Kind {
		case model.KindRouterStatus:
			x.kind = model.KindRouter
		case model.KindNodeStatus:
			x.kind = model.KindNode
		case model.KindLoadBalancerStatus:
			x.kind = model.KindLoadBalancer
		}
		if seen[x] {
			continue
		}
		seen[x] = true
		old, now := prev.Get(x.kind, x.key), next.Get(x.kind, x.key)
		d := describer{log, prev, next, api.Event{Kind: x.kind, Key: x.key}}
		if old != nil && now != nil && old.Revisions().Created != now.Revisions().Created {
			// It was removed and made again.
			out = d.events(out, old, nil)
			out = d.events(out, nil, now)
			continue
		}
		out = d.events(out, old, now)
	}
	return out
}

// describer makes the events of one object.
type describer struct {
	log        *slog.Logger
	prev, next state.Snapshot
	data       api.Event
}

// events appends the events of the change from old to now.
func (d describer) events(out []event, old, now model.Object) []event {
	names := d.names(old, now)
	if len(names) == 0 {
		return out
	}
	before, err := d.encode(d.prev, old)
	if err != nil {
		return out
	}
	after, err := d.encode(d.next, now)
	if err != nil {
		return out
	}
	if old != nil && now != nil && old.Revisions().Modified == now.Revisions().Modified && bytes.Equal(before, after) {
		return out // of what is decided, clients don't see everything
	}
	d.data.Old, d.data.New = before, after
	data, err := api.Marshal(d.data)
	if err != nil {
		d.failed(err)
		return out
	}
	var written int64
	if now != nil && now.Revisions().Modified > d.prev.Revision() {
		written = now.Revisions().Modified
	} else if now == nil && d.next.Revision() == d.prev.Revision()+1 {
		written = d.next.Revision()
	}
	namespace := defaults.NamespaceOf(d.next.View, cmp.Or(now, old))
	for _, n := range names {
		out = append(out, event{string(n), data, subject{d.data.Kind, d.data.Key}, written, namespace})
	}
	return out
}

func (d describer) encode(db state.Snapshot, o model.Object) (json.RawMessage, error) {
	b, err := api.Marshal(view.Object(db, o))
	if err != nil {
		d.failed(err)
	}
	return b, err
}

func (d describer) failed(err error) {
	d.log.Error("cannot encode an event", "kind", d.data.Kind, "key", d.data.Key, "error", err)
}

// names are the names of the change; none for kinds that clients don't see.
func (d describer) names(old, now model.Object) []events.Name {
	switch d.data.Kind {
	case model.KindNetwork:
		return events.OfNetwork(typed[model.Network](old), typed[model.Network](now))
	case model.KindPort:
		return events.OfPort(typed[model.Port](old), typed[model.Port](now))
	case model.KindRouter:
		return events.OfRouter(seenRouter(d.prev, old), seenRouter(d.next, now))
	case model.KindFloatingIP:
		return events.OfFloatingIP(seenFloatingIP(d.next, old), seenFloatingIP(d.next, now))
	case model.KindSecurityGroup:
		return events.OfSecurityGroup(typed[model.SecurityGroup](old), typed[model.SecurityGroup](now))
	case model.KindFirewallPolicy:
		return events.OfFirewallPolicy(typed[model.FirewallPolicy](old), typed[model.FirewallPolicy](now))
	case model.KindLoadBalancer:
		return events.OfLoadBalancer(typed[model.LoadBalancer](old), typed[model.LoadBalancer](now))
	case model.KindNode:
		return events.OfNode(seenNode(d.prev, old), seenNode(d.next, now))
	case model.KindAPIConfig:
		return events.OfAPIConfig(typed[model.APIConfig](old), typed[model.APIConfig](now))
	}
	return nil
}

// typed is o as a *T; nil if there is none.
func typed[T any](o model.Object) *T {
	x, _ := any(o).(*T)
	return x
}

func seenRouter(db state.Snapshot, o model.Object) *events.Router {
	r := typed[model.Router](o)
	if r == nil {
		return nil
	}
	return &events.Router{Router: r, Gateway: view.Gateway(db, r), PeerMAC: decide.PeerMAC(r, db.RouterStatus(r.Name))}
}

func seenNode(db state.Snapshot, o model.Object) *events.Node {
	n := typed[model.Node](o)
	if n == nil {
		return nil
	}
	return &events.Node{Node: n, State: db.NodeState(n.Hostname)}
}

func seenFloatingIP(db state.Snapshot, o model.Object) *events.FloatingIP {
	i := typed[model.FloatingIP](o)
	if i == nil {
		return nil
	}
	return &events.FloatingIP{FloatingIP: i, Balanced: balanced(db, i)}
}

// balanced reports whether the floating IP is bound to the virtual address of a
// balancer in a network behind its router.
func balanced(db state.Snapshot, i *model.FloatingIP) bool {
	r := db.Router(i.RouterName)
	if r == nil || !i.FixedIP.IsValid() {
		return false
	}
	for name := range db.LoadBalancersByVIP(i.FixedIP) {
		if slices.Contains(r.Internal, db.LoadBalancer(name).NetworkID) {
			return true
		}
	}
	return false
}
