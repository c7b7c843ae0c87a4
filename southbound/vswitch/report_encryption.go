package vswitch

import (
	"net/netip"
	"strconv"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"kvnet/model"
	"kvnet/southbound/externalids"
)

// encryptionReport is zero without a valid public key. value returns a key of the agent's report.
func encryptionReport(value func(key string) string) (r model.EncryptionReport) {
	key, err := wgtypes.ParseKey(clip(value(externalids.AgentWireGuardKey)))
	if err != nil {
		return r
	}
	r.PublicKey = key.String()
	r.Step = model.EncryptionStepNamed(value(externalids.AgentEncryption))
	for _, entry := range entries(value(externalids.AgentEncryptionPorts), ",") {
		if port, err := strconv.ParseUint(entry, 10, 16); err == nil {
			r.TunnelPorts = append(r.TunnelPorts, uint16(port))
		}
	}
	for _, entry := range entries(value(externalids.AgentUnreachablePeers), ",") {
		if peer, err := netip.ParseAddr(entry); err == nil {
			r.Unreachable = append(r.Unreachable, peer)
		}
	}
	return r
}
