package sim

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"math/bits"

	"kvnet/southbound/openflow/wire"
)

var (
	be   = binary.BigEndian
	seed = maphash.MakeSeed()
)

// rule is a record of a flowTable. Its table, priority and match are adjacent, and form its key.
type rule []byte

// The offsets in a rule, after its length. The instructions follow the match.
const (
	atDeleted  = 2
	atFlags    = 3
	atCookie   = 4
	atAdded    = 12 // Unix time
	atTable    = 16
	atPriority = 17
	atMatch    = 19
)

// appendRule appends the rule of a FLOW_MOD.
func appendRule(b, mod []byte, now uint32) []byte {
	b = be.AppendUint16(b, uint16(atMatch+len(mod[48:])))
	b = append(b, 0, mod[45])
	b = append(b, mod[8:16]...)
	b = be.AppendUint32(b, now)
	b = append(b, mod[24], mod[30], mod[31])
	return append(b, mod[48:]...)
}

func (r rule) cookie() uint64 { return be.Uint64(r[atCookie:]) }
func (r rule) match() []byte  { return r[atMatch:][:(be.Uint16(r[atMatch+2:])+7)&^7] }
func (r rule) key() []byte    { return r[atTable : atMatch+len(r.match())] }

// appendStats appends the rule as an entry of a FLOW reply.
func (r rule) appendStats(b []byte, now uint32) []byte {
	var head [48]byte
	be.PutUint16(head[:], uint16(len(head)+len(r)-atMatch))
	head[2], head[12], head[13], head[19] = r[atTable], r[atPriority], r[atPriority+1], r[atFlags]
	be.PutUint32(head[4:], now-be.Uint32(r[atAdded:]))
	be.PutUint64(head[24:], r.cookie())
	return append(append(b, head[:]...), r[atMatch:]...)
}

// filter selects rules by table and cookie.
type filter struct {
	table        uint8
	cookie, mask uint64
}

func (f filter) selects(r rule) bool {
	return (f.table == wire.AllTables || f.table == r[atTable]) && (r.cookie()^f.cookie)&f.mask == 0
}

// flowTable holds all rules of a switch without a pointer for the garbage collector to follow.
type flowTable struct {
	records       []byte
	index         []uint32 // a hash table of offsets plus one, by key, with linear probing
	live, deleted int
}

func (t *flowTable) at(offset int) rule {
	return t.records[offset:][:be.Uint16(t.records[offset:])]
}

// all yields the rules with their offsets.
func (t *flowTable) all(yield func(int, rule) bool) {
	for offset := 0; offset < len(t.records); {
		r := t.at(offset)
		next := offset + len(r)
		if r[atDeleted] == 0 && !yield(offset, r) {
			return
		}
		offset = next
	}
}

// find returns the slot for a key, and the rule that has the key, if any.
func (t *flowTable) find(key []byte) (*uint32, rule) {
	if 2*(t.live+t.deleted) >= len(t.index) {
		t.reindex()
	}
	for i := maphash.Bytes(seed, key); ; i++ {
		slot := &t.index[i&uint64(len(t.index)-1)]
		if *slot == 0 {
			return slot, nil
		}
		if r := t.at(int(*slot - 1)); r[atDeleted] == 0 && bytes.Equal(r.key(), key) {
			return slot, r
		}
	}
}

func (t *flowTable) reindex() {
	t.index = make([]uint32, 2<<bits.Len(uint(t.live+t.deleted)))
	for offset, r := range t.all {
		slot, _ := t.find(r.key())
		*slot = uint32(offset + 1)
	}
}

// add copies a rule into the table, in place of one with the same key.
func (t *flowTable) add(r rule) {
	slot, old := t.find(r.key())
	if old != nil {
		t.remove(old)
	}
	*slot = uint32(len(t.records) + 1)
	t.records = append(t.records, r...)
	t.live++
}

func (t *flowTable) remove(r rule) {
	r[atDeleted] = 1
	t.live--
	t.deleted++
}

// compact reuses the space of deleted rules if there are many. It changes the offsets.
func (t *flowTable) compact() {
	if t.deleted <= t.live/8 {
		return
	}
	kept := t.records[:0]
	for _, r := range t.all {
		kept = append(kept, r...)
	}
	t.records, t.deleted = kept, 0
	t.reindex()
}
