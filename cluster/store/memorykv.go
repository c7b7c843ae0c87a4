package store

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/google/btree"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

// memoryKV is the part of etcd's key-value service that writes of objects use: reads of the latest
// revision, and transactions with conditions on revisions and values. It is for one goroutine.
type memoryKV struct {
	pb.KVClient // nil: the store makes no other call

	keys     *btree.BTreeG[*mvccpb.KeyValue]
	revision int64
	// committed takes the place of a watch.
	committed func(revision int64, events []*clientv3.Event) error
}

func newMemoryKV(revision int64, committed func(int64, []*clientv3.Event) error) *memoryKV {
	byKey := func(a, b *mvccpb.KeyValue) bool { return bytes.Compare(a.Key, b.Key) < 0 }
	return &memoryKV{keys: btree.NewG(32, byKey), revision: revision, committed: committed}
}

func (m *memoryKV) add(kv *mvccpb.KeyValue) { m.keys.ReplaceOrInsert(kv) }

// each iterates over one key, or with an end over those before it.
func (m *memoryKV) each(key, end []byte) iter.Seq[*mvccpb.KeyValue] {
	if len(end) == 0 {
		end = append(bytes.Clone(key), 0)
	}
	return func(yield func(*mvccpb.KeyValue) bool) {
		m.keys.AscendRange(&mvccpb.KeyValue{Key: key}, &mvccpb.KeyValue{Key: end}, yield)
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
func (m *memoryKV) Range(_ context.Context, r *pb.RangeRequest, _ ...grpc.CallOption) (*pb.RangeResponse, error) {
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
func (m *memoryKV) Txn(_ context.Context, r *pb.TxnRequest, _ ...grpc.CallOption) (*pb.TxnResponse, error) {
	out, ops := &pb.TxnResponse{Succeeded: true}, r.Success
	for _, c := range r.Compare {
		if ok, err := m.holds(c); err != nil {
			return nil, err
		} else if !ok {
			out.Succeeded, ops = false, r.Failure
		}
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
			if old, ok := m.keys.ReplaceOrInsert(kv); ok {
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
