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

	"kvnet/agentapi"
)

const (
	// keepalive also makes a new link start its handshakes at once. Its peers would use their former sessions for 15 s.
	keepalive = 25 * time.Second
	// drainTime is longer than a packet takes between two nodes.
	drainTime = 250 * time.Millisecond
)

// configureDevice sends only what differs, so the sessions with other peers continue.
func (d *Duty) configureDevice(key wgtypes.Key, dataIP netip.Addr, e agentapi.Encryption) error {
	client, err := wgctrl.New()
	if err != nil {
		return err
	}
	defer client.Close()
	device, err := client.Device(linkName)
	if err != nil {
		return err
	}
	want := endpoints(dataIP, e)
	installed, err := removeMovedPeers(client, device.Peers, want)
	if err != nil {
		return err
	}
	d.handshakes = d.handshakes.updated(key.PublicKey(), installed)
	change := wgtypes.Config{Peers: peerChanges(installed, want, d.handshakes)}
	d.handshakes.noteAdded(change.Peers)
	if d.handshakes.awaited() {
		d.recheck.Reset(handshakeTime)
	}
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

// removeMovedPeers ends the sessions with the peers whose dataIp has changed, and waits until their last packets have arrived.
// A new endpoint would not move a busy tunnel, because each packet that is still in flight sets the former one again.
func removeMovedPeers(client *wgctrl.Client, installed []wgtypes.Peer, want map[wgtypes.Key]netip.AddrPort) (remaining []wgtypes.Peer, err error) {
	var removals []wgtypes.PeerConfig
	for _, p := range installed {
		if endpoint, wanted := want[p.PublicKey]; wanted && !allowsOnly(p, endpoint.Addr()) {
			removals = append(removals, wgtypes.PeerConfig{PublicKey: p.PublicKey, Remove: true})
		} else {
			remaining = append(remaining, p)
		}
	}
	if len(removals) == 0 {
		return remaining, nil
	}
	if err := client.ConfigureDevice(linkName, wgtypes.Config{Peers: removals}); err != nil {
		return nil, err
	}
	time.Sleep(drainTime)
	return remaining, nil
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

func peerChanges(installed []wgtypes.Peer, want map[wgtypes.Key]netip.AddrPort, last handshakes) (changes []wgtypes.PeerConfig) {
	missing := maps.Clone(want)
	for _, p := range installed {
		endpoint, wanted := want[p.PublicKey]
		if h := last[p.PublicKey]; !wanted || h.crossed || h.expiredAfterClockStep() {
			changes = append(changes, wgtypes.PeerConfig{PublicKey: p.PublicKey, Remove: true})
			continue
		}
		if !allowsOnly(p, endpoint.Addr()) || p.PersistentKeepaliveInterval != keepalive {
			continue
		}
		delete(missing, p.PublicKey)
		// WireGuard follows the source of a peer's last packet, even back to a former address.
		// Only the endpoint is sent, because packets are dropped while the allowed IPs are replaced.
		if !hasEndpoint(p, endpoint) {
			changes = append(changes, wgtypes.PeerConfig{PublicKey: p.PublicKey, Endpoint: net.UDPAddrFromAddrPort(endpoint)})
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

func allowsOnly(p wgtypes.Peer, dataIP netip.Addr) bool {
	if len(p.AllowedIPs) != 1 {
		return false
	}
	allowed, _ := netipx.FromStdIPNet(&p.AllowedIPs[0])
	return allowed.IsSingleIP() && allowed.Addr() == dataIP
}

func hasEndpoint(p wgtypes.Peer, endpoint netip.AddrPort) bool {
	return p.Endpoint != nil && p.Endpoint.IP.Equal(endpoint.Addr().AsSlice()) && p.Endpoint.Port == int(endpoint.Port())
}
