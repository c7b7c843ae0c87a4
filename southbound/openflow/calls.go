package openflow

import (
	"context"
	"fmt"
	"iter"
	"sync"

	"kvnet/internal/pause"
	"kvnet/southbound/openflow/wire"
)

// maxMultipart bounds what is kept of one multipart reply.
const maxMultipart = 512 << 20

// calls are the requests that wait for an answer, by their transaction ids.
type calls struct {
	mu      sync.Mutex
	xid     uint32
	waiting map[uint32]*call
	bundles []*bundle
	bundle  uint32 // the last bundle id
}

// call is a request that waits for an answer.
type call struct {
	typ       uint8  // of the answer
	multipart uint16 // its type, if it is one
	size      int    // of all parts; only for the reader
	err       error
	done      chan struct{} // closed when all parts are in and err is final
	arrived   chan struct{} // with room for one: parts are to be taken

	mu    sync.Mutex
	parts [][]byte // not yet taken
}

// longParts are shared by all sessions, because every audit reads all rules of its switch.
var longParts = sync.Pool{New: func() any { return new([wire.MaxLen]byte) }}

// add takes in a copy of a part.
func (k *call) add(body []byte) {
	k.mu.Lock()
	defer k.mu.Unlock()
	var room []byte
	if len(body) > wire.MaxLen/2 {
		room = longParts.Get().(*[wire.MaxLen]byte)[:0]
	}
	k.parts = append(k.parts, append(room, body...))
	pause.Wake(k.arrived)
}

// take returns the next part; ok is false if there is none yet. last is the one before,
// whose room is used again.
func (k *call) take(last []byte) (part []byte, ok bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if cap(last) == wire.MaxLen {
		longParts.Put((*[wire.MaxLen]byte)(last[:wire.MaxLen]))
	}
	if len(k.parts) == 0 {
		return nil, false
	}
	part, k.parts[0] = k.parts[0], nil
	k.parts = k.parts[1:]
	return part, true
}

func (c *calls) newXID() uint32 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.newXIDs(1)
}

// newXIDs takes n successive transaction ids and returns the first. 0 is never
// among them.
func (c *calls) newXIDs(n uint32) uint32 {
	if c.xid > ^uint32(0)-n {
		c.xid = 0
	}
	first := c.xid + 1
	c.xid += n
	return first
}

// start makes k wait for an answer.
func (c *calls) start(k *call) uint32 {
	c.mu.Lock()
	defer c.mu.Unlock()
	xid := c.newXIDs(1)
	c.waiting[xid] = k
	return xid
}

// forget ends the wait for an answer.
func (c *calls) forget(xid uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.waiting, xid)
}

// finish ends a call with err. It is false if nobody waits for xid.
func (c *calls) finish(xid uint32, err error) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.waiting[xid]
	if k == nil {
		return false
	}
	delete(c.waiting, xid)
	k.err = err
	close(k.done)
	return true
}

// answer takes in an answer without content.
func (c *calls) answer(h wire.Header) bool {
	c.mu.Lock()
	k := c.waiting[h.XID]
	c.mu.Unlock()
	return k != nil && k.typ == h.Type && c.finish(h.XID, nil)
}

// part takes in a part of a multipart reply, which it copies.
func (c *calls) part(h wire.Header, typ uint16, more bool, body []byte) bool {
	c.mu.Lock()
	k := c.waiting[h.XID]
	c.mu.Unlock()
	switch {
	case k == nil || k.typ != h.Type:
		return false
	case k.multipart != typ:
		return c.finish(h.XID, fmt.Errorf("multipart reply of type %d to a request of type %d", typ, k.multipart))
	}
	if k.size += len(body); k.size > maxMultipart {
		return c.finish(h.XID, fmt.Errorf("multipart reply of more than %d bytes", maxMultipart))
	}
	k.add(body)
	return more || c.finish(h.XID, nil)
}

// RefusedError says that the switch answered a request with an error.
type RefusedError struct {
	Type, Code uint16
	// Text names type and code.
	Text string
}

// Error implements error.
func (e *RefusedError) Error() string { return "the switch refused the request: " + e.Text }

// request sends what frame makes of a transaction id and waits for the answer. It hands
// the parts of a multipart reply to each as they come, so that they need not all be
// kept; their bytes are valid until each returns. An error of each ends the session,
// because a switch that sends garbage can't be relied on.
func (s *Session) request(ctx context.Context, k *call, frame func(xid uint32) []byte, each func(part []byte) error) error {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	k.done, k.arrived = make(chan struct{}), make(chan struct{}, 1)
	xid := s.calls.start(k)
	defer s.calls.forget(xid)
	if err := s.enqueue(ctx, frame(xid)); err != nil {
		return err
	}
	for done := false; !done; {
		select {
		case <-k.arrived:
		case <-k.done:
			if k.err != nil {
				return k.err
			}
			done = true
		case <-ctx.Done():
			return fmt.Errorf("wait for a reply from switch %s: %w", s.dpid, ctx.Err())
		case <-s.done:
			return s.closedErr()
		}
		for p, ok := k.take(nil); ok; p, ok = k.take(p) {
			if err := each(p); err != nil {
				s.close(err)
				return err
			}
		}
	}
	return nil
}

// Barrier waits until the switch has done all that was sent before.
func (s *Session) Barrier(ctx context.Context) error {
	err := s.request(ctx, &call{typ: wire.TypeBarrierReply}, func(xid uint32) []byte {
		return newMessage(wire.TypeBarrierRequest, xid, nil)
	}, nil)
	if err != nil {
		return fmt.Errorf("barrier: %w", err)
	}
	return nil
}

// query sends a multipart request and decodes all parts of the answer. decode must not
// keep the bytes.
func query[T any](ctx context.Context, s *Session, what string, typ uint16, body []byte, decode func([]byte) ([]T, error)) ([]T, error) {
	var out []T
	err := s.stream(ctx, what, typ, body, func(part []byte) error {
		v, err := decode(part)
		out = append(out, v...)
		return err
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

// stream sends a multipart request and hands the parts of the answer to each.
func (s *Session) stream(ctx context.Context, what string, typ uint16, body []byte, each func(part []byte) error) error {
	k := &call{typ: wire.TypeMultipartReply, multipart: typ}
	err := s.request(ctx, k, func(xid uint32) []byte { return multipartRequest(xid, typ, body) }, each)
	if err != nil {
		return fmt.Errorf("read %s of switch %s: %w", what, s.dpid, err)
	}
	return nil
}

// EachFlow reads rules and calls f for each part of the switch's answer as it comes,
// with the rules in it. They are valid until f returns.
func (s *Session) EachFlow(ctx context.Context, q FlowQuery, f func(rules iter.Seq[*FlowStats])) error {
	return s.stream(ctx, "the rules", wire.MultipartFlow, flowStatsBody(q), func(part []byte) (err error) {
		f(func(yield func(*FlowStats) bool) {
			more := true
			err = wire.EachFlow(part, func(r *FlowStats) { more = more && yield(r) })
		})
		return err
	})
}

// Flows reads rules.
func (s *Session) Flows(ctx context.Context, q FlowQuery) ([]FlowEntry, error) {
	out, err := query(ctx, s, "the rules", wire.MultipartFlow, flowStatsBody(q), wire.DecodeFlows)
	for i := range out {
		out[i].Rule.Switch = s.dpid
	}
	return out, err
}

// Groups reads all groups.
func (s *Session) Groups(ctx context.Context) ([]GroupEntry, error) {
	out, err := query(ctx, s, "the groups", wire.MultipartGroupDesc, nil, wire.DecodeGroups)
	for i := range out {
		out[i].Group.Switch = s.dpid
	}
	return out, err
}
