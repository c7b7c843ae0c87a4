package store

import (
	"cmp"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"kvnet/model"
)

// This file keeps a transaction within etcd's limit of operations, however many values it gains.

// span is the range of keys from one to the last before another.
type span struct{ from, to string }

func under(prefix string) span { return span{prefix, prefixEnd(prefix)} }

// watch demands that the plan's tables have every write to some keys. A deleted key does not count.
func (p *plan) watch(spans ...span) { p.watched = append(p.watched, spans...) }

// behindError says that a plan must be made again from later tables. It is an ErrConflict.
type behindError struct {
	revision int64 // of the store
}

func (*behindError) Error() string {
	return "a related object has just been written: " + ErrConflict.Error()
}

func (*behindError) Is(target error) bool { return target == ErrConflict }

const (
	// externalOps is etcd's default for --max-txn-ops. It bounds the longest list of a transaction, plus the longest of each
	// level of nested ones.
	externalOps = 128
	// nestedOps is the length of a nested list, and outerOps leaves room for two levels of them.
	nestedOps = 16
	outerOps  = externalOps - 2*nestedOps
	// embeddedConditions bounds the conditions of a transaction of the embedded etcd.
	embeddedConditions = 1024
	// minSpans keeps a long list of writes from watching the whole store.
	minSpans = 16
)

// fit returns the conditions and the operations of a plan's transaction.
func (s *Store) fit(p *plan) (cmps []clientv3.Cmp, ops []clientv3.Op) {
	for _, c := range p.conditions {
		cmps = append(cmps, c.cmp)
	}
	if s.isSandbox() { // it has no other writer
		return cmps, p.ops
	}
	ops, room := p.ops, embeddedConditions
	if len(s.c.Endpoints) > 0 {
		ops, room = nested(ops), outerOps
	}
	for _, w := range p.joinedSpans(max(room-len(cmps), minSpans)) {
		unwritten := clientv3.Compare(clientv3.ModRevision(w.from), "<", p.db.Revision()+1)
		if w.to != w.from+"\x00" {
			unwritten = unwritten.WithRange(w.to)
		}
		cmps = append(cmps, unwritten)
	}
	return cmps, ops
}

// nested packs too many operations into transactions without conditions.
func nested(ops []clientv3.Op) []clientv3.Op {
	for limit := externalOps; len(ops) > limit; limit = outerOps {
		var packed []clientv3.Op
		for chunk := range slices.Chunk(ops, nestedOps) {
			packed = append(packed, clientv3.OpTxn(nil, chunk, nil))
		}
		ops = packed
	}
	return ops
}

// joinedSpans returns at most limit spans that cover the watched ones. A write into a gap that was closed only costs a retry.
func (p *plan) joinedSpans(limit int) []span {
	slices.SortFunc(p.watched, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	spans := join(p.watched, func(int) bool { return false })
	if len(spans) <= limit {
		return spans
	}
	gaps, traffic := make([]int, len(spans)-1), make([]int, len(spans)-1)
	for i := range gaps {
		gaps[i], traffic[i] = i, p.trafficBetween(spans[i], spans[i+1])
	}
	slices.SortStableFunc(gaps, func(a, b int) int { return traffic[a] - traffic[b] })
	closed := make([]bool, len(gaps))
	for _, gap := range gaps[:len(spans)-limit] {
		closed[gap] = true
	}
	return join(spans, func(gap int) bool { return closed[gap] })
}

// join merges sorted spans that overlap, or whose gap is closed. A gap has the index of the span before it.
func join(spans []span, closed func(gap int) bool) (out []span) {
	for i, s := range spans {
		if last := len(out) - 1; i > 0 && (s.from <= out[last].to || closed(i-1)) {
			out[last].to = max(out[last].to, s.to)
		} else {
			out = append(out, s)
		}
	}
	return out
}

// trafficBetween ranks a gap by how often unrelated objects are written into it.
func (p *plan) trafficBetween(a, b span) int {
	within := func(prefix string) bool {
		return strings.HasPrefix(a.from, prefix) && strings.HasPrefix(b.from, prefix)
	}
	const addresses = refPrefix + "address/"
	switch {
	case within(addresses):
		segment, _, _ := strings.Cut(a.from[len(addresses):], "/")
		id, _ := unescape(segment) // escape has written it
		if !within(networkRefs(id)) {
			return 3
		}
		if n := p.db.Network(id); n != nil && n.Type.IsTunnel() {
			return 0
		}
		return 2 // tenants may share the network
	case within(kindPrefix(model.KindNetwork)), within(refPrefix + "mac/"), within(refPrefix + "vlan/"):
		return 1
	}
	return 4
}
