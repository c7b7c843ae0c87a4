package encryption

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"go4.org/netipx"
	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"kvnet/cmd/internal/agentapi"
)

const (
	// keepalive also makes a new link start its handshakes at once. Its peers would use their former sessions for 15 s.
	keepalive = 25 * time.Second
	// sessionLifetime is how long WireGuard uses the keys of one handshake.
	sessionLifetime = 3 * time.Minute
)

// configureDevice sends only what differs, so the sessions with other peers continue.
func configureDevice(key wgtypes.Key, dataIP netip.Addr, e agentapi.Encryption) error {
	client, err := wgctrl.New()
	if err != nil {
		return err
	}
	defer client.Close()
	device, err := client.Device(linkName)
	if err != nil {
		return err
	}
	change := wgtypes.Config{Peers: peerChanges(device.Peers, endpoints(dataIP, e))}
	if device.PublicKey != key.PublicKey() {
		change.PrivateKey = &key
	}
	if device.ListenPort != int(e.Port) {
		change.ListenPort = new(int(e.Port))
	}
	if change.PrivateKey == nil && change.ListenPort == nil && len(change.Peers) == 0 {
		return nil
	}
	return client.ConfigureDevice(linkName, change)
}

// otherPeers returns the addresses of the other nodes, ascending.
func otherPeers(dataIP netip.Addr, e agentapi.Encryption) []netip.Addr {
	return slices.DeleteFunc(slices.SortedFunc(maps.Keys(e.Peers), netip.Addr.Compare), func(peer netip.Addr) bool { return peer == dataIP })
}

// endpoints returns those of the other nodes whose key is known.
func endpoints(dataIP netip.Addr, e agentapi.Encryption) map[wgtypes.Key]netip.AddrPort {
	byKey := map[wgtypes.Key]netip.AddrPort{}
	for _, peer := range otherPeers(dataIP, e) {
		if key, err := wgtypes.ParseKey(e.Peers[peer]); err == nil {
			byKey[key] = netip.AddrPortFrom(peer, e.Port)
		}
	}
	return byKey
}

func peerChanges(installed []wgtypes.Peer, want map[wgtypes.Key]netip.AddrPort) (changes []wgtypes.PeerConfig) {
	missing := maps.Clone(want)
	for _, p := range installed {
		if endpoint, ok := want[p.PublicKey]; !ok {
			changes = append(changes, wgtypes.PeerConfig{PublicKey: p.PublicKey, Remove: true})
		} else if isCurrent(p, endpoint) {
			delete(missing, p.PublicKey)
		}
	}
	for key, endpoint := range missing {
		changes = append(changes, wgtypes.PeerConfig{
			PublicKey:                   key,
			Endpoint:                    net.UDPAddrFromAddrPort(endpoint),
			PersistentKeepaliveInterval: new(keepalive),
			ReplaceAllowedIPs:           true,
			AllowedIPs:                  []net.IPNet{*netipx.AddrIPNet(endpoint.Addr())},
		})
	}
	return changes
}

func isCurrent(p wgtypes.Peer, endpoint netip.AddrPort) bool {
	if len(p.AllowedIPs) != 1 || p.Endpoint == nil || p.Endpoint.Port != int(endpoint.Port()) || p.PersistentKeepaliveInterval != keepalive {
		return false
	}
	if allowed, _ := netipx.FromStdIPNet(&p.AllowedIPs[0]); !allowed.IsSingleIP() || allowed.Addr() != endpoint.Addr() {
		return false
	}
	// WireGuard follows a peer that sends from another of its addresses. That endpoint stays for as long as it works.
	return p.Endpoint.IP.Equal(endpoint.Addr().AsSlice()) || time.Since(p.LastHandshakeTime) < sessionLifetime
}
