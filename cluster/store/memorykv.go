package store

import (
	"bytes"
	"context"
	"fmt"

	"github.com/google/btree"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

// memoryKV is the part of etcd's key-value service that writes of objects use: reads of the latest
// revision, and transactions whose conditions test equality. It is for one goroutine.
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

// find returns one key, or with an end those before it. A limit of 0 means all.
func (m *memoryKV) find(key, end []byte, limit int64) (out []*mvccpb.KeyValue) {
	if len(end) == 0 {
		end = append(bytes.Clone(key), 0)
	}
	m.keys.AscendRange(&mvccpb.KeyValue{Key: key}, &mvccpb.KeyValue{Key: end}, func(kv *mvccpb.KeyValue) bool {
		out = append(out, kv)
		return int64(len(out)) != limit
	})
	return out
}

func (m *memoryKV) get(r *pb.RangeRequest) *pb.RangeResponse {
	return &pb.RangeResponse{Header: &pb.ResponseHeader{Revision: m.revision}, Kvs: m.find(r.Key, r.RangeEnd, r.Limit)}
}

// Range implements pb.KVClient.
func (m *memoryKV) Range(_ context.Context, r *pb.RangeRequest, _ ...grpc.CallOption) (*pb.RangeResponse, error) {
	return m.get(r), nil
}

// holds evaluates a condition as etcd does: for every key of its range, and for an absent key with revisions of 0.
func (m *memoryKV) holds(c *pb.Compare) (bool, error) {
	var equal func(*mvccpb.KeyValue) bool
	switch c.Target {
	case pb.Compare_CREATE:
		equal = func(kv *mvccpb.KeyValue) bool { return kv.CreateRevision == c.GetCreateRevision() }
	case pb.Compare_MOD:
		equal = func(kv *mvccpb.KeyValue) bool { return kv.ModRevision == c.GetModRevision() }
	case pb.Compare_VALUE:
		equal = func(kv *mvccpb.KeyValue) bool { return kv.Key != nil && bytes.Equal(kv.Value, c.GetValue()) }
	}
	if equal == nil || c.Result != pb.Compare_EQUAL {
		return false, fmt.Errorf("a sandbox cannot evaluate the condition %v", c)
	}
	found := m.find(c.Key, c.RangeEnd, 0)
	for _, kv := range found {
		if !equal(kv) {
			return false, nil
		}
	}
	return len(found) > 0 || equal(&mvccpb.KeyValue{}), nil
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
			kv := &mvccpb.KeyValue{Key: op.RequestPut.Key, Value: op.RequestPut.Value, CreateRevision: m.revision + 1, ModRevision: m.revision + 1}
			if old, ok := m.keys.ReplaceOrInsert(kv); ok {
				kv.CreateRevision = old.CreateRevision
			}
			events = append(events, &clientv3.Event{Type: mvccpb.PUT, Kv: kv})
		case *pb.RequestOp_RequestDeleteRange:
			for _, kv := range m.find(op.RequestDeleteRange.Key, op.RequestDeleteRange.RangeEnd, 0) {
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
