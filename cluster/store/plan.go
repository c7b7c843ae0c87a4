package store

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"kvnet/model"
	"kvnet/model/state"
)

// plan builds a transaction. Each condition has reads that explain a refusal. They belong
// to the same transaction, so they show the state that the condition met.
type plan struct {
	conditions []condition
	watched    []span // must not have been written since db
	ops        []clientv3.Op
	puts       int             // bytes of keys and values
	objects    map[string]bool // keys of objects that are written
	maxValue   int             // bytes of a value
	// unreadable are the revisions of values that can't be read and may be replaced,
	// by key.
	unreadable map[string]int64
	db         state.Snapshot // from which the plan is made
}

func (s *Store) newPlan() *plan {
	return &plan{objects: map[string]bool{}, maxValue: s.engine.MaxRequest(), db: s.db.Snapshot()}
}

type condition struct {
	cmp   clientv3.Cmp
	probe clientv3.Op
	// broken tells from the probe's answer why cmp doesn't hold; nil: it does.
	broken func(kvs []*mvccpb.KeyValue) error
	// change is the index of the Change that needs the condition, or nil.
	change *int
}

func (p *plan) require(c condition) { p.conditions = append(p.conditions, c) }

func (p *plan) put(key string, value []byte) {
	p.ops = append(p.ops, clientv3.OpPut(key, string(value)))
	p.puts += len(key) + len(value)
}

func (p *plan) delete(key string) { p.ops = append(p.ops, clientv3.OpDelete(key)) }

// requireKey demands a comparison of one key, which holds repeats. Both functions get nil if there is no such key.
func (p *plan) requireKey(cmp clientv3.Cmp, holds func(*mvccpb.KeyValue) bool, broken func(*mvccpb.KeyValue) error) {
	p.require(condition{cmp: cmp, probe: clientv3.OpGet(string(cmp.KeyBytes())), broken: func(kvs []*mvccpb.KeyValue) error {
		var kv *mvccpb.KeyValue
		if len(kvs) > 0 {
			kv = kvs[0]
		}
		if holds(kv) {
			return nil
		}
		return broken(kv)
	}})
}

// requireAbsent demands that there is no such key.
func (p *plan) requireAbsent(key string, broken func(*mvccpb.KeyValue) error) {
	p.requireKey(clientv3.Compare(clientv3.CreateRevision(key), "=", 0), func(kv *mvccpb.KeyValue) bool { return kv == nil }, broken)
}

// requireRevision demands that the key was last written at that revision.
func (p *plan) requireRevision(key string, revision int64, broken func(*mvccpb.KeyValue) error) {
	holds := func(kv *mvccpb.KeyValue) bool { return kv != nil && kv.ModRevision == revision }
	p.requireKey(clientv3.Compare(clientv3.ModRevision(key), "=", revision), holds, broken)
}

// requireValue demands that the key has that value.
func (p *plan) requireValue(key, value string, broken func(*mvccpb.KeyValue) error) {
	holds := func(kv *mvccpb.KeyValue) bool { return kv != nil && string(kv.Value) == value }
	p.requireKey(clientv3.Compare(clientv3.Value(key), "=", value), holds, broken)
}

// requireUnused demands that no floating IP uses the router.
func (p *plan) requireUnused(router string) {
	refs := routerRefs(router)
	p.require(condition{
		cmp:   clientv3.Compare(clientv3.CreateRevision(refs), "=", 0).WithPrefix(),
		probe: clientv3.OpGet(refs, clientv3.WithPrefix(), clientv3.WithLimit(1), clientv3.WithKeysOnly()),
		broken: func(kvs []*mvccpb.KeyValue) error {
			if len(kvs) == 0 {
				return nil
			}
			return errUsedBy(lastSegment(string(kvs[0].Key)), router)
		},
	})
}

// requireUnusedAfter is requireUnused for the result of writes, which may delete or move the router's floating IPs.
func (p *plan) requireUnusedAfter(router string, writes []Write) error {
	users := map[string]bool{}
	for _, w := range writes {
		old, next := model.OldNew[*model.FloatingIP](model.Change{Old: w.Old, New: w.New})
		if next != nil && next.RouterName == router {
			return errUsedBy(next.ID, router)
		}
		if old != nil && old.RouterName == router {
			users[old.ID] = true
		}
	}
	if len(users) == 0 {
		p.requireUnused(router)
		return nil
	}
	for f := range p.db.FloatingIPsByRouter(router) {
		if !users[f.ID] {
			return errUsedBy(f.ID, router)
		}
	}
	p.watch(under(routerRefs(router)))
	return nil
}

func errUsedBy(floatingIP, router string) error {
	return fmt.Errorf("%w: floating IP %q uses router %q", ErrInUse, floatingIP, router)
}

// refs adds what the writes mean for the keys under ref/ that are no claims.
func (p *plan) refs(writes []Write) error {
	if err := p.checkGatewayBridges(writes); err != nil {
		return err
	}
	held := map[string]string{}           // key: value that a write gives up
	wanted := map[string]string{}         // key: value that a write brings
	bridge := map[string]model.DeviceID{} // key: bridge, for messages
	for _, w := range writes {
		for _, r := range refsOf(w.Old) {
			held[r.key] = r.value
		}
		for _, r := range refsOf(w.New) {
			if other, ok := wanted[r.key]; ok && other != r.value {
				return &BridgeTakenError{Bridge: r.bridge, Host: other}
			}
			wanted[r.key] = r.value
			bridge[r.key] = r.bridge
		}
	}
	for _, key := range slices.Sorted(maps.Keys(wanted)) {
		value := wanted[key]
		old, had := held[key]
		if had && old == value && bridge[key] != "" { // a floating IP writes its key again, for the writers of its router
			continue
		}
		if id := bridge[key]; id != "" {
			taken := func(kv *mvccpb.KeyValue) error {
				if kv == nil {
					return ErrConflict
				}
				return &BridgeTakenError{Bridge: id, Host: string(kv.Value)}
			}
			if had {
				p.requireValue(key, old, taken)
			} else {
				p.requireAbsent(key, taken)
			}
		}
		p.put(key, []byte(value))
	}
	for _, key := range slices.Sorted(maps.Keys(held)) {
		if _, ok := wanted[key]; !ok {
			p.delete(key)
		}
	}
	return nil
}

// checkGatewayBridges refuses writes after which a combined node's br-gw has the datapath id of another
// node's bridge. It has no key under ref/, which an older server would leave behind with the role.
func (p *plan) checkGatewayBridges(writes []Write) error {
	replaced := map[string]bool{}
	for _, w := range writes {
		if n, ok := w.Old.(*model.Node); ok {
			replaced[n.Hostname] = true
		}
	}
	written := map[model.DPID][]*model.Node{}
	for _, w := range writes {
		n, ok := w.New.(*model.Node)
		if !ok {
			continue
		}
		for _, d := range state.NodeBridges(n) {
			stored := slices.DeleteFunc(slices.Collect(p.db.NodesByBridge(d)), func(o *model.Node) bool { return replaced[o.Hostname] })
			for _, o := range append(stored, written[d]...) {
				if o.Hostname != n.Hostname && (n.IsCombined() && n.GatewayDPID() == d || o.IsCombined() && o.GatewayDPID() == d) {
					return &BridgeTakenError{Bridge: model.DeviceID(d.String()), Host: o.Hostname}
				}
			}
			written[d] = append(written[d], n)
		}
	}
	return nil
}

// ref is one key under ref/ that an object holds.
type ref struct {
	key, value string
	bridge     model.DeviceID // empty: not about a bridge
}

func refsOf(obj model.Object) []ref {
	switch o := obj.(type) {
	case *model.FloatingIP:
		if o.RouterName != "" {
			return []ref{{key: routerRef(o.RouterName, o.ID), value: o.ID}}
		}
	case *model.Node:
		var out []ref
		for _, b := range []model.DeviceID{o.IntegrationBridge, o.TunnelBridge} {
			if b != "" {
				out = append(out, ref{key: bridgeRef(b), value: o.Hostname, bridge: b})
			}
		}
		return out
	}
	return nil
}

// check refuses a plan that is over the engine's limit of operations.
func (p *plan) check(maxOps int) error {
	if n := max(len(p.conditions), len(p.ops)); n > maxOps {
		return fmt.Errorf("%w: %d operations in one transaction, the limit is %d", ErrTooLarge, n, maxOps)
	}
	return nil
}

func (p *plan) probes() []clientv3.Op {
	out := make([]clientv3.Op, len(p.conditions))
	for i, c := range p.conditions {
		out[i] = c.probe
	}
	return out
}

// refusal tells from the answers to the probes which condition didn't hold.
func (p *plan) refusal(resp *clientv3.TxnResponse) error {
	for i, a := range resp.Responses[:min(len(resp.Responses), len(p.conditions))] {
		c := p.conditions[i]
		if err := c.broken(a.GetResponseRange().GetKvs()); err != nil && c.change != nil {
			return &ChangeError{*c.change, err}
		} else if err != nil {
			return err
		}
	}
	if len(p.watched) > 0 {
		return &behindError{resp.Header.Revision}
	}
	return errors.New("the store refused a transaction whose conditions hold")
}
