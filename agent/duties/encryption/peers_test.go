package encryption

import (
	"net"
	"net/netip"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"go4.org/netipx"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

// onePeer returns a peer that has just had a handshake, and the endpoints that agree with it.
func onePeer() ([]wgtypes.Peer, map[wgtypes.Key]netip.AddrPort) {
	endpoint := netip.MustParseAddrPort("192.0.2.1:8186")
	p := wgtypes.Peer{
		Endpoint:                    net.UDPAddrFromAddrPort(endpoint),
		AllowedIPs:                  []net.IPNet{*netipx.AddrIPNet(endpoint.Addr())},
		PersistentKeepaliveInterval: keepalive,
		LastHandshakeTime:           time.Now(),
	}
	return []wgtypes.Peer{p}, map[wgtypes.Key]netip.AddrPort{p.PublicKey: endpoint}
}

func TestAPeerThatHasRoamedGetsOnlyItsEndpoint(t *testing.T) {
	peers, endpoints := onePeer()
	want := []wgtypes.PeerConfig{{Endpoint: peers[0].Endpoint}}
	for _, other := range []string{"192.0.2.2:8186", "192.0.2.1:8187"} {
		peers[0].Endpoint = net.UDPAddrFromAddrPort(netip.MustParseAddrPort(other))
		if got := peerChanges(peers, endpoints, nil); !reflect.DeepEqual(got, want) {
			t.Errorf("a peer at %s gets %+v", other, got)
		}
	}
}

func TestAPeerIsReplacedOnlyWhenASessionFromTheFutureHasExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		peers, endpoints := onePeer()
		var last handshakes
		changesAfter := func(d time.Duration) []wgtypes.PeerConfig {
			last = last.updated(wgtypes.Key{}, peers)
			time.Sleep(d)
			return peerChanges(peers, endpoints, last)
		}
		if got := changesAfter(time.Hour); len(got) > 0 {
			t.Errorf("a dead peer gets %+v", got)
		}
		peers[0].LastHandshakeTime = time.Now().Add(time.Hour)
		if got := changesAfter(sessionLifetime - time.Second); len(got) > 0 {
			t.Errorf("a peer with a session gets %+v", got)
		}
		if got := changesAfter(time.Second); len(got) != 2 || !got[0].Remove || !got[1].ReplaceAllowedIPs {
			t.Errorf("a peer whose session has expired gets %+v", got)
		}
	})
}

func TestOnlyTheLowerKeyRepeatsAHandshakeThatHasCrossed(t *testing.T) {
	for name, c := range map[string]struct {
		own      byte
		received int64
		after    time.Duration
		finished bool
		repeats  bool
	}{
		"the lower key":      {own: 1, received: 148, after: handshakeTime, repeats: true},
		"the higher key":     {own: 3, received: 148, after: handshakeTime},
		"a running one":      {own: 1, received: 148, after: handshakeTime / 2},
		"a finished one":     {own: 1, received: 148, after: handshakeTime, finished: true},
		"a peer that's dead": {own: 1, after: time.Hour},
	} {
		synctest.Test(t, func(t *testing.T) {
			peers, _ := onePeer()
			peers[0].PublicKey, peers[0].ReceiveBytes = wgtypes.Key{2}, c.received
			if !c.finished {
				peers[0].LastHandshakeTime = time.Time{}
			}
			endpoints := map[wgtypes.Key]netip.AddrPort{peers[0].PublicKey: netip.MustParseAddrPort("192.0.2.1:8186")}
			last := handshakes{}
			last.noteAdded(peerChanges(nil, endpoints, last))
			time.Sleep(c.after)
			last = last.updated(wgtypes.Key{c.own}, peers)
			if got := peerChanges(peers, endpoints, last); (len(got) > 0) != c.repeats {
				t.Errorf("%s gets %+v", name, got)
			}
			if want := !c.finished && c.after < watchTime; last.awaited() != want {
				t.Errorf("%s is awaited: %t", name, !want)
			}
		})
	}
}
