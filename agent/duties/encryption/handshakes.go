package encryption

import (
	"bytes"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

const (
	// sessionLifetime is how long WireGuard uses the keys of one handshake.
	sessionLifetime = 3 * time.Minute
	// handshakeTime is enough for a handshake, and longer than the 20 ms in which WireGuard ignores a second initiation.
	handshakeTime = 200 * time.Millisecond
	// watchTime is how long a new peer's first handshake is awaited. It includes a repeated search for the neighbour.
	watchTime = 2 * time.Second
)

type handshake struct {
	date      time.Time // by the wall clock; zero: there has been none
	firstSeen time.Time // by the monotonic clock; without a date, when the peer was added
	// crossed says that both ends have started the first one at once, and that this end must start it again.
	crossed bool
}

// handshakes has the last one of each peer.
type handshakes map[wgtypes.Key]handshake

// updated follows the peers of the device with the public key own.
//
// If two initiations cross, each end responds, and discards the other's response. WireGuard then waits for 5 s. That is likely,
// because all agents learn of new peers at the same moment. Only the end with the lower key tries again, or they would cross again.
func (h handshakes) updated(own wgtypes.Key, peers []wgtypes.Peer) handshakes {
	next := make(handshakes, len(peers))
	for _, p := range peers {
		last := h[p.PublicKey]
		if !last.date.Equal(p.LastHandshakeTime) {
			last = handshake{date: p.LastHandshakeTime, firstSeen: time.Now()}
		}
		unfinished := last.date.IsZero() && p.ReceiveBytes > 0 && time.Since(last.firstSeen) >= handshakeTime
		last.crossed = unfinished && bytes.Compare(own[:], p.PublicKey[:]) < 0
		next[p.PublicKey] = last
	}
	return next
}

// noteAdded records the peers that some changes add.
func (h handshakes) noteAdded(changes []wgtypes.PeerConfig) {
	for _, c := range changes {
		if c.ReplaceAllowedIPs {
			h[c.PublicKey] = handshake{firstSeen: time.Now()}
		}
	}
}

// awaited reports whether a new peer has yet to have its first handshake.
func (h handshakes) awaited() bool {
	for _, last := range h {
		if last.date.IsZero() && time.Since(last.firstSeen) < watchTime {
			return true
		}
	}
	return false
}

// expiredAfterClockStep reports whether the peer must be removed and added again. WireGuard refuses a handshake that
// is dated before the peer's last one, so two nodes whose clocks have stepped back refuse each other.
// It waits for the end of the session, because the peer renews that if its own clock has not stepped.
func (h handshake) expiredAfterClockStep() bool {
	return h.date.After(time.Now()) && time.Since(h.firstSeen) >= sessionLifetime
}
