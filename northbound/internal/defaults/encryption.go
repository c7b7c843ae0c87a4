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

// encryptedMTU lowers an MTU that fits in plaintext so that encrypted packets are not fragmented, unless that would rule out IPv6.
func encryptedMTU(plaintext int32) int32 {
	const minForIPv6 = 1280
	underlay := plaintext + vxlanOverhead
	fitting := (underlay-wireGuardOverhead)/wireGuardBlock*wireGuardBlock - vxlanOverhead
	return max(fitting, min(plaintext, minForIPv6))
}
