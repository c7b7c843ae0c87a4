package store

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/tidwall/btree/v2"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

// memoryKV is the part of etcd's key-value service that writes of objects use: reads of the latest
// revision, and transactions with conditions on revisions and values. It reads each range of keys from
// its base when that is first needed, and keeps all writes to itself. It is for one goroutine.
type memoryKV struct {
	pb.KVClient // nil: the store makes no other call

	base     rangeReader
	loaded   map[[2]string]bool // ranges, by key and end
	keys     *btree.Table[*mvccpb.KeyValue]
	revision int64
	// committed takes the place of a watch.
	committed func(revision int64, events []*clientv3.Event) error
}

// rangeReader returns one key, or with an end those before it, always at the same revision.
type rangeReader func(ctx context.Context, key, end []byte) ([]*mvccpb.KeyValue, error)

func newMemoryKV(revision int64, base rangeReader, committed func(int64, []*clientv3.Event) error) *memoryKV {
	keys := btree.NewTableOptions(btree.TableOptions[*mvccpb.KeyValue]{
		Compare: func(a, b *mvccpb.KeyValue) int { return bytes.Compare(a.Key, b.Key) },
	})
	return &memoryKV{base: base, loaded: map[[2]string]bool{}, keys: keys, revision: revision, committed: committed}
}

// load reads a range from the base. A key that was loaded before may have been written or deleted since, and stays as it is.
func (m *memoryKV) load(ctx context.Context, key, end []byte) error {
	if m.loaded[[2]string{string(key), string(end)}] {
		return nil
	}
	kvs, err := m.base(ctx, key, end)
	if err != nil {
		return err
	}
	for _, kv := range kvs {
		if single := [2]string{string(kv.Key)}; !m.loaded[single] {
			m.loaded[single] = true
			m.keys.Set(kv)
		}
	}
	m.loaded[[2]string{string(key), string(end)}] = true
	return nil
}

// loadOps loads the keys that operations read or write.
func (m *memoryKV) loadOps(ctx context.Context, ops []*pb.RequestOp) error {
	for _, op := range ops {
		get, put, del := op.GetRequestRange(), op.GetRequestPut(), op.GetRequestDeleteRange() // two are nil
		key, end := slices.Concat(get.GetKey(), put.GetKey(), del.GetKey()), slices.Concat(get.GetRangeEnd(), del.GetRangeEnd())
		if err := m.load(ctx, key, end); err != nil {
			return err
		}
	}
	return nil
}

// each iterates over one key, or with an end over those before it.
func (m *memoryKV) each(key, end []byte) iter.Seq[*mvccpb.KeyValue] {
	if len(end) == 0 {
		end = append(bytes.Clone(key), 0)
	}
	return func(yield func(*mvccpb.KeyValue) bool) {
		for kv := range m.keys.Ascend(&mvccpb.KeyValue{Key: key}) {
			if bytes.Compare(kv.Key, end) >= 0 || !yield(kv) {
				return
			}
		}
	}
}

func (m *memoryKV) get(r *pb.RangeRequest) *pb.RangeResponse {
	within := func(revision, low, high int64) bool { return low <= revision && (high == 0 || revision <= high) }
	out := &pb.RangeResponse{Header: &pb.ResponseHeader{Revision: m.revision}}
	for kv := range m.each(r.Key, r.RangeEnd) {
		if within(kv.ModRevision, r.MinModRevision, r.MaxModRevision) &&
			within(kv.CreateRevision, r.MinCreateRevision, r.MaxCreateRevision) {
			if out.Kvs = append(out.Kvs, kv); int64(len(out.Kvs)) == r.Limit {
				break
			}
		}
	}
	return out
}

// Range implements pb.KVClient.
func (m *memoryKV) Range(ctx context.Context, r *pb.RangeRequest, _ ...grpc.CallOption) (*pb.RangeResponse, error) {
	if err := m.load(ctx, r.Key, r.RangeEnd); err != nil {
		return nil, err
	}
	return m.get(r), nil
}

// holds evaluates a condition as etcd does: for every key of its range, and for an absent key with revisions of 0
// and no value.
func (m *memoryKV) holds(c *pb.Compare) (bool, error) {
	var compare func(*mvccpb.KeyValue) int
	switch c.Target {
	case pb.Compare_CREATE:
		compare = func(kv *mvccpb.KeyValue) int { return cmp.Compare(kv.CreateRevision, c.GetCreateRevision()) }
	case pb.Compare_MOD:
		compare = func(kv *mvccpb.KeyValue) int { return cmp.Compare(kv.ModRevision, c.GetModRevision()) }
	case pb.Compare_VALUE:
		compare = func(kv *mvccpb.KeyValue) int { return bytes.Compare(kv.Value, c.GetValue()) }
	default:
		return false, fmt.Errorf("a sandbox cannot evaluate the condition %v", c)
	}
	holds := func(kv *mvccpb.KeyValue) bool {
		switch order := compare(kv); c.Result {
		case pb.Compare_LESS:
			return order < 0
		case pb.Compare_GREATER:
			return order > 0
		case pb.Compare_NOT_EQUAL:
			return order != 0
		default:
			return order == 0
		}
	}
	found := false
	for kv := range m.each(c.Key, c.RangeEnd) {
		if found = true; !holds(kv) {
			return false, nil
		}
	}
	return found || c.Target != pb.Compare_VALUE && holds(&mvccpb.KeyValue{}), nil
}

// Txn implements pb.KVClient.
func (m *memoryKV) Txn(ctx context.Context, r *pb.TxnRequest, _ ...grpc.CallOption) (*pb.TxnResponse, error) {
	out, ops := &pb.TxnResponse{Succeeded: true}, r.Success
	for _, c := range r.Compare {
		if err := m.load(ctx, c.Key, c.RangeEnd); err != nil {
			return nil, err
		}
		if ok, err := m.holds(c); err != nil {
			return nil, err
		} else if !ok {
			out.Succeeded, ops = false, r.Failure
		}
	}
	if err := m.loadOps(ctx, ops); err != nil { // before any write, so that a failure changes nothing
		return nil, err
	}
	var events []*clientv3.Event
	for _, op := range ops {
		response := &pb.ResponseOp{}
		switch op := op.Request.(type) {
		case *pb.RequestOp_RequestRange:
			response.Response = &pb.ResponseOp_ResponseRange{ResponseRange: m.get(op.RequestRange)}
		case *pb.RequestOp_RequestPut:
			put, next := op.RequestPut, m.revision+1
			kv := &mvccpb.KeyValue{Key: put.Key, Value: put.Value, CreateRevision: next, ModRevision: next}
			if old, ok := m.keys.Set(kv); ok {
				kv.CreateRevision = old.CreateRevision
			}
			events = append(events, &clientv3.Event{Type: mvccpb.PUT, Kv: kv})
		case *pb.RequestOp_RequestDeleteRange:
			for _, kv := range slices.Collect(m.each(op.RequestDeleteRange.Key, op.RequestDeleteRange.RangeEnd)) {
				m.keys.Delete(kv)
				events = append(events, &clientv3.Event{Type: mvccpb.DELETE, Kv: kv})
			}
		default:
			return nil, fmt.Errorf("a sandbox cannot run the operation %T", op)
		}
		out.Responses = append(out.Responses, response)
	}
	if len(events) > 0 {
		m.revision++
		if err := m.committed(m.revision, events); err != nil {
			return nil, err
		}
	}
	out.Header = &pb.ResponseHeader{Revision: m.revision}
	return out, nil
}
