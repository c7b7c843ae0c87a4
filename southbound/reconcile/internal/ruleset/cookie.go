package ruleset

import (
	"crypto/sha256"
	"encoding/binary"
	"hash/maphash"
	"sync/atomic"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
)

// CookieOf is the cookie of a rule: kvnet's mark in the top 8 bits and 56 bits of
// a hash over table, priority and the match and instruction bytes as sent to this
// switch. So equal cookies mean equal rules, and a rule of the same match with
// other actions has another cookie.
func CookieOf(e openflow.EncodedRule) uint64 {
	var room [256]byte // enough for nearly all rules, and on the stack
	b := append(room[:0], e.Table)
	b = binary.BigEndian.AppendUint16(b, e.Priority)
	b = binary.BigEndian.AppendUint64(b, uint64(len(e.Match)))
	b = append(append(b, e.Match...), e.Instructions...)
	sum := sha256.Sum256(b)
	return flow.CookieMark | binary.BigEndian.Uint64(sum[:8])>>8
}

// OwnCookie reports whether a cookie has kvnet's mark.
func OwnCookie(cookie uint64) bool { return cookie&flow.CookieMask == flow.CookieMark }

// bytesPerCookie is less than nearly every record, so that each has its own cookieCache.
const bytesPerCookie = 64

// cookieCache remembers the last cookie of a shared rule. Most switches have the same port numbers, and SHA-256
// would be most of the cost of reading them.
type cookieCache struct {
	cookie atomic.Uint64
	check  atomic.Uint64 // the cookie plus a hash of the rule, so that the halves of two writes do not match
}

func (r Rule) cookie(slot Slot, e openflow.EncodedRule) uint64 {
	if r.block.cookies == nil {
		return CookieOf(e)
	}
	cache := &r.block.cookies[r.offset/bytesPerCookie]
	hash := uint64(slot) + maphash.Bytes(seed, e.Instructions)
	cookie := cache.cookie.Load()
	if cache.check.Load() != cookie+hash {
		cookie = CookieOf(e)
		cache.cookie.Store(cookie)
		cache.check.Store(cookie + hash)
	}
	return cookie
}
