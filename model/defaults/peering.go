package defaults

import (
	"crypto/sha256"
	"encoding/hex"
)

// EndedPeeringKey is the key of a stored peering to which a router's Kubernetes object no longer consents. The entry stays,
// so that its cidrs are dropped and do not follow the default route. Each router has its own key, so two such entries do
// not peer, and no key that a team writes is stored as this one. The result is stored, so it must not change.
func EndedPeeringKey(router string) string {
	sum := sha256.Sum256([]byte(ProviderScope + "/ended-peering/" + router))
	return hex.EncodeToString(sum[:])
}
