package defaults

import "kvnet/model"

// WireGuard pads a packet to whole blocks, and adds its own headers and those of UDP and IP.
const (
	wireGuardBlock  = 16
	wireGuardAndUDP = 32 + 8
)

// EncryptedLength returns the length of a tunnel packet after encryption.
func EncryptedLength(length int, outer model.Family) int {
	return (length+wireGuardBlock-1)/wireGuardBlock*wireGuardBlock + wireGuardAndUDP + int(outer.IPHeaderLength())
}

// UnfragmentedMTU lowers the largest MTU that fits in plaintext so that encrypted packets are not fragmented.
func UnfragmentedMTU(plaintext int32, outer model.Family) int32 {
	overhead := model.NetworkVXLAN.TunnelOverhead(outer)
	payload := plaintext + overhead - wireGuardAndUDP - outer.IPHeaderLength()
	return payload/wireGuardBlock*wireGuardBlock - overhead
}

// MinIPv6MTU is the smallest MTU of a link with IPv6.
const MinIPv6MTU = 1280

// encryptedMTU is UnfragmentedMTU, unless that would rule out IPv6.
func encryptedMTU(plaintext int32, outer model.Family) int32 {
	return max(UnfragmentedMTU(plaintext, outer), min(plaintext, MinIPv6MTU))
}
