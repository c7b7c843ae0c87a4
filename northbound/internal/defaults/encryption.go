package defaults

// WireGuard pads a packet to whole blocks, and adds its own headers and those of UDP and IPv4.
const (
	wireGuardBlock    = 16
	wireGuardOverhead = 60
)

// EncryptedLength returns the length of a tunnel packet after encryption.
func EncryptedLength(length int) int {
	return (length+wireGuardBlock-1)/wireGuardBlock*wireGuardBlock + wireGuardOverhead
}

// UnfragmentedMTU lowers the largest MTU that fits in plaintext so that encrypted packets are not fragmented.
func UnfragmentedMTU(plaintext int32) int32 {
	underlay := plaintext + vxlanOverhead
	return (underlay-wireGuardOverhead)/wireGuardBlock*wireGuardBlock - vxlanOverhead
}

// MinIPv6MTU is the smallest MTU of a link with IPv6.
const MinIPv6MTU = 1280

// encryptedMTU is UnfragmentedMTU, unless that would rule out IPv6.
func encryptedMTU(plaintext int32) int32 {
	return max(UnfragmentedMTU(plaintext), min(plaintext, MinIPv6MTU))
}
