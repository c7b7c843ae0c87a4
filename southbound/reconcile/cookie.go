package reconcile

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
)

// cookieOf is the cookie of a rule: kvnet's mark in the top 8 bits and 56 bits of
// a hash over table, priority and the match and instruction bytes as sent to this
// switch. So equal cookies mean equal rules, and a rule of the same match with
// other actions has another cookie.
func cookieOf(e openflow.EncodedRule) uint64 {
	var room [256]byte // enough for nearly all rules, and on the stack
	b := append(room[:0], e.Table)
	b = binary.BigEndian.AppendUint16(b, e.Priority)
	b = binary.BigEndian.AppendUint64(b, uint64(len(e.Match)))
	b = append(append(b, e.Match...), e.Instructions...)
	sum := sha256.Sum256(b)
	return flow.CookieMark | binary.BigEndian.Uint64(sum[:8])>>8
}

// cookie is the cookie of the rule of s, which is encoded as e. The announcement of an IPv6 rule says more than the rule
// does, so its frame counts too: a new frame replaces the rule and is sent with it, also by a leader that takes over.
func (s *ruleSpec) cookie(e openflow.EncodedRule) uint64 {
	if s.announce != nil && s.key.match().EthType == flow.EthTypeIPv6 {
		e.Instructions = slices.Concat(e.Instructions, []byte(s.announce.Frame))
	}
	return cookieOf(e)
}

// own reports whether a cookie has kvnet's mark.
func own(cookie uint64) bool { return cookie&flow.CookieMask == flow.CookieMark }

// ownGroup reports whether a group id is one of kvnet's.
func ownGroup(id uint32) bool { return id >= flow.GroupIDMin && id <= flow.GroupIDMax }

// fromOriginal reports whether a cookie looks like one of ONOS: the application id
// (0x0001 to 0x0fff) in the upper 16 bits and a 32-bit hash below.
func fromOriginal(cookie uint64) bool {
	app := cookie >> 48
	return app >= 0x0001 && app <= 0x0fff && cookie>>32&0xffff == 0 && cookie&0xffffffff != 0
}
