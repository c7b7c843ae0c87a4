package encryption

import (
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

// sessionLifetime is how long WireGuard uses the keys of one handshake.
const sessionLifetime = 3 * time.Minute

type handshake struct {
	date      time.Time // by the wall clock
	firstSeen time.Time // by the monotonic clock
}

// handshakes has the last one of each peer.
type handshakes map[wgtypes.Key]handshake

func (h handshakes) updated(peers []wgtypes.Peer) handshakes {
	next := make(handshakes, len(peers))
	for _, p := range peers {
		last := h[p.PublicKey]
		if !last.date.Equal(p.LastHandshakeTime) {
			last = handshake{date: p.LastHandshakeTime, firstSeen: time.Now()}
		}
		next[p.PublicKey] = last
	}
	return next
}

// expiredAfterClockStep reports whether the peer must be removed and added again. WireGuard refuses a handshake that
// is dated before the peer's last one, so two nodes whose clocks have stepped back refuse each other.
// It waits for the end of the session, because the peer renews that if its own clock has not stepped.
func (h handshake) expiredAfterClockStep() bool {
	return h.date.After(time.Now()) && time.Since(h.firstSeen) >= sessionLifetime
}
