package bgp

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/osrg/gobgp/v4/api"
	"github.com/osrg/gobgp/v4/pkg/apiutil"
	"github.com/osrg/gobgp/v4/pkg/packet/bgp"
	gobgp "github.com/osrg/gobgp/v4/pkg/server"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/vishvananda/netlink"
	"go.uber.org/goleak"

	"kvnet/internal/test/testenv"
	"kvnet/internal/test/testns"
	"kvnet/model"
)

func TestMain(m *testing.M) {
	testns.Enter()
	goleak.VerifyTestMain(m)
}

const ownASN, peerASN = 64512, 64500

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// testPeer is a GoBGP on port 179 of a loopback address. integration/bgp has FRR and BIRD.
type testPeer struct {
	*gobgp.BgpServer
	t *testing.T
}

// neighbour is kvnet as a peer with graceful restart knows it.
func neighbour(address string, families ...model.Family) *api.Peer {
	p := &api.Peer{
		Conf: &api.PeerConf{NeighborAddress: address, PeerAsn: ownASN}, Transport: &api.Transport{PassiveMode: true},
		GracefulRestart: &api.GracefulRestart{Enabled: true},
	}
	for _, f := range families {
		p.AfiSafis = append(p.AfiSafis, &api.AfiSafi{
			Config:            &api.AfiSafiConfig{Family: apiutil.ToApiFamily(wireFamilies[f].Afi(), wireFamilies[f].Safi()), Enabled: true},
			MpGracefulRestart: &api.MpGracefulRestart{Config: &api.MpGracefulRestartConfig{Enabled: true}},
		})
	}
	return p
}

func startPeer(t *testing.T, address string, asn uint32, neighbours ...*api.Peer) testPeer {
	p := testPeer{gobgp.NewBgpServer(), t}
	go p.Serve()
	t.Cleanup(p.Stop)
	must(t, p.StartBgp(t.Context(), &api.StartBgpRequest{Global: &api.Global{Asn: asn, RouterId: "192.0.2.1", ListenPort: 179, ListenAddresses: []string{address}}}))
	for _, n := range neighbours {
		must(t, p.AddPeer(t.Context(), &api.AddPeerRequest{Peer: n}))
	}
	return p
}

// announce has the peer send routes that BGP prefers to kvnet's.
func (p testPeer) announce(prefixes ...netip.Prefix) {
	var paths []*apiutil.Path
	for _, destination := range prefixes {
		path, err := announcement(model.Route{Destination: destination, Nexthop: addr("192.0.2.99")}, 1)
		must(p.t, err)
		path.Attrs = append(path.Attrs, bgp.NewPathAttributeLocalPref(1000))
		paths = append(paths, path)
	}
	_, err := p.AddPath(apiutil.AddPathRequest{Paths: paths})
	must(p.t, err)
}

func (p testPeer) expectRoutes(want routes) {
	p.t.Helper()
	testenv.Eventually(p.t, "the peer's routes", func() error {
		got := routes{}
		for _, family := range wireFamilies {
			must(p.t, p.ListPath(apiutil.ListPathRequest{TableType: api.TableType_TABLE_TYPE_GLOBAL, Family: family}, func(nlri bgp.NLRI, paths []*apiutil.Path) {
				for _, path := range paths {
					if path.PeerASN == ownASN && path.PeerAddress.IsValid() {
						got[prefix(nlri.String())] = nexthopOf(path)
					}
				}
			}))
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("they are %v, want %v", got, want)
		}
		return nil
	})
}

func nexthopOf(path *apiutil.Path) netip.Addr {
	for _, a := range path.Attrs {
		switch a := a.(type) {
		case *bgp.PathAttributeNextHop:
			return a.Value
		case *bgp.PathAttributeMpReachNLRI:
			return a.Nexthop
		}
	}
	return netip.Addr{}
}

// testService runs for a state with one tenant on the network outside.
type testService struct {
	*Service
	*testState
	t           *testing.T
	unconfirmed atomic.Bool
}

func startService(t *testing.T, peers ...PeerSettings) *testService {
	s := &testService{t: t, testState: newTestState(t, append(newTenant(1, "outside").objects(), externalNetwork("outside"))...)}
	c, err := Settings{ASN: ownASN, Peers: peers}.Config()
	must(t, err)
	s.Service, err = New(c, Host{Name: "s1", DB: s.DB, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)), Confirm: func(context.Context) error {
		if s.unconfirmed.Load() {
			return errors.New("there is no quorum")
		}
		return nil
	}})
	must(t, err)
	s.tolerance = 0
	var running sync.WaitGroup
	running.Go(func() { s.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return s
}

func (s *testService) routes(networks ...string) routes {
	return allRoutes(s.Snapshot().View, networks...)
}

// expectFindings waits until check reports exactly one finding for each text.
func (s *testService) expectFindings(texts ...string) {
	s.t.Helper()
	testenv.Eventually(s.t, "the findings", func() error {
		found := s.Findings("server s1")
		for _, text := range texts {
			if !strings.Contains(fmt.Sprint(found), text) {
				return fmt.Errorf("%v lacks %q", found, text)
			}
		}
		if len(found) != len(texts) {
			return fmt.Errorf("they are %v", found)
		}
		return nil
	})
}

func listeningSockets(t *testing.T) (count int) {
	for file, listening := range map[string]string{"tcp": " 0A ", "tcp6": " 0A ", "udp": " 07 ", "udp6": " 07 "} {
		text, err := os.ReadFile("/proc/net/" + file)
		must(t, err)
		count += strings.Count(string(text), listening)
	}
	return count
}

// The peers also stand for another speaker on the host, which has port 179.
func TestEachPeerGetsTheRoutesOfItsNetworksAndKvnetOpensNoPort(t *testing.T) {
	internal := startPeer(t, "::1", ownASN, neighbour("::1", model.IPv4, model.IPv6))
	external := startPeer(t, "127.0.0.2", peerASN, neighbour("127.0.0.1", model.IPv4, model.IPv6))
	listening := listeningSockets(t)
	s := startService(t,
		PeerSettings{Address: "::1", ASN: ownASN, Network: "outside"},
		PeerSettings{Address: "::1", ASN: ownASN, Network: "second"},
		PeerSettings{Address: "127.0.0.2", ASN: peerASN, Network: "second"})
	s.expectFindings("::1 gets no routes of network second, which does not exist", "127.0.0.2 gets no routes")
	s.put(append(newTenant(2, "second").objects(), externalNetwork("second"))...)
	internal.expectRoutes(s.routes("outside", "second"))
	external.expectRoutes(s.routes("second"))
	s.expectFindings()
	if now := listeningSockets(t); now != listening || now == 0 {
		t.Errorf("%d sockets listen, and %d did without kvnet", now, listening)
	}
	must(t, testutil.CollectAndCompare(s.Service, strings.NewReader(`
		# HELP kvnet_bgp_routes Routes that this server announces to the BGP peer.
		# TYPE kvnet_bgp_routes gauge
		kvnet_bgp_routes{family="IPv4",peer="127.0.0.2"} 2
		kvnet_bgp_routes{family="IPv6",peer="127.0.0.2"} 1
		kvnet_bgp_routes{family="IPv4",peer="::1"} 4
		kvnet_bgp_routes{family="IPv6",peer="::1"} 2
	`), "kvnet_bgp_routes"))
}

func TestAReceivedRouteReplacesNoneOfKvnet(t *testing.T) {
	peer := startPeer(t, "127.0.0.2", ownASN, neighbour("127.0.0.1", model.IPv4, model.IPv6))
	later := newTenant(2, "outside")
	peer.announce(later.network.Prefix())
	s := startService(t, PeerSettings{Address: "127.0.0.2", ASN: ownASN, Network: "outside"})
	peer.expectRoutes(s.routes("outside")) // kvnet sends them after the peer's End-of-RIB
	s.put(later.objects()...)
	peer.expectRoutes(s.routes("outside"))
}

func TestAPeerThatSendsTooManyRoutesIsDisconnected(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-long runs it")
	}
	peer := startPeer(t, "127.0.0.2", peerASN, neighbour("127.0.0.1", model.IPv4, model.IPv6))
	var prefixes []netip.Prefix
	for ip := addr("100.64.0.0"); len(prefixes) <= maxReceivedRoutes; ip = ip.Next() {
		prefixes = append(prefixes, netip.PrefixFrom(ip, 32))
	}
	peer.announce(prefixes...)
	s := startService(t, PeerSettings{Address: "127.0.0.2", ASN: peerASN, Network: "outside"})
	s.expectFindings("the peer sends too many routes")
	must(t, peer.DeletePath(apiutil.DeletePathRequest{DeleteAll: true}))
	s.expectFindings()
	peer.expectRoutes(s.routes("outside"))
}

// preservedFamilies counts the families for which kvnet's OPEN has the Forwarding State bit.
func (p testPeer) preservedFamilies() (count int) {
	const forwardingState = 0x80
	for _, family := range p.restartCapability().GetTuples() {
		if family.GetFlags()&forwardingState != 0 {
			count++
		}
	}
	return count
}

// restartCapability returns that of kvnet's OPEN, or nil.
func (p testPeer) restartCapability() (found *api.GracefulRestartCapability) {
	must(p.t, p.ListPeer(p.t.Context(), &api.ListPeerRequest{}, func(kvnet *api.Peer) {
		for _, c := range kvnet.GetState().GetRemoteCap() {
			if c.GetGracefulRestart() != nil {
				found = c.GetGracefulRestart()
			}
		}
	}))
	return found
}

func TestASessionThatReturnsSaysThatForwardingHasContinued(t *testing.T) {
	outages := []time.Duration{0}
	if !testing.Short() {
		outages = append(outages, (deferralSeconds+3)*time.Second)
	}
	kvnet := neighbour("127.0.0.1", model.IPv4, model.IPv6)
	peer := startPeer(t, "127.0.0.2", peerASN, kvnet)
	s := startService(t, PeerSettings{Address: "127.0.0.2", ASN: peerASN, Network: "outside"})
	peer.expectRoutes(s.routes("outside"))
	for i, outage := range outages {
		must(t, peer.DisablePeer(t.Context(), &api.DisablePeerRequest{Address: "127.0.0.1"})) // DeletePeer may send no notification
		peer.expectRoutes(nil)
		must(t, peer.DeletePeer(t.Context(), &api.DeletePeerRequest{Address: "127.0.0.1"}))
		s.put(newTenant(byte(2+i), "outside").objects()...)
		time.Sleep(outage)
		must(t, peer.AddPeer(t.Context(), &api.AddPeerRequest{Peer: kvnet}))
		peer.expectRoutes(s.routes("outside"))
		if n := peer.preservedFamilies(); n != 2 {
			t.Errorf("after an outage of %s, %d families have the Forwarding State bit, want 2", outage, n)
		}
	}
}

func TestAPeerThatRestartsIsNotToldThatKvnetHasRestarted(t *testing.T) {
	const restartState = 0x8
	kvnet := neighbour("127.0.0.1", model.IPv4, model.IPv6)
	peer := startPeer(t, "127.0.0.2", peerASN, kvnet)
	s := startService(t, PeerSettings{Address: "127.0.0.2", ASN: peerASN, Network: "outside"})
	peer.expectRoutes(s.routes("outside"))
	must(t, peer.StopBgp(t.Context(), &api.StopBgpRequest{AllowGracefulRestart: true}))

	peer = startPeer(t, "127.0.0.2", peerASN, kvnet)
	peer.expectRoutes(s.routes("outside"))
	if c := peer.restartCapability(); c == nil || c.GetFlags()&restartState != 0 {
		t.Errorf("kvnet's capability is %v, so the peer would not wait for its routes", c)
	}
}

func TestAnUnconfirmedStateIsNotAnnounced(t *testing.T) {
	peer := startPeer(t, "127.0.0.2", peerASN, neighbour("127.0.0.1", model.IPv4, model.IPv6))
	s := startService(t, PeerSettings{Address: "127.0.0.2", ASN: peerASN, Network: "outside"})
	confirmed := s.routes("outside")
	peer.expectRoutes(confirmed)
	s.unconfirmed.Store(true)
	s.expectFindings("it announces no routes: there is no quorum")
	s.remove(model.KindFloatingIP, "t1")
	if got := s.Peerings()[0].State(); got != "down: there is no quorum" {
		t.Errorf("the peering is %s", got)
	}
	peer.expectRoutes(confirmed)
	s.unconfirmed.Store(false)
	peer.expectRoutes(s.routes("outside"))
}

func TestCheckNamesTheCauseOfEachFault(t *testing.T) {
	both := model.Families[:]
	withoutRestart := neighbour("127.0.0.1", both...)
	withoutRestart.GracefulRestart = nil
	startPeer(t, "127.0.0.3", peerASN)
	startPeer(t, "127.0.0.4", peerASN+1, neighbour("127.0.0.1", both...))
	startPeer(t, "127.0.0.5", peerASN, neighbour("127.0.0.1", model.IPv4))
	startPeer(t, "127.0.0.6", peerASN, withoutRestart)
	startPeer(t, "127.0.0.7", peerASN, neighbour("127.0.0.1", both...))
	peers := []PeerSettings{{Address: "127.0.0.7", ASN: peerASN, Network: "egress"}, {Address: "127.0.0.8", ASN: peerASN, Network: "outside", Source: "192.0.2.0/24"}}
	for host := 2; host <= 6; host++ {
		peers = append(peers, PeerSettings{Address: fmt.Sprint("127.0.0.", host), ASN: peerASN, Network: "outside"})
	}
	s := startService(t, peers...)
	s.put(&model.Network{ID: "egress", Type: model.NetworkFLAT, PhysicalNetwork: model.NodeEgress})
	s.expectFindings(
		"127.0.0.2 is down: cannot connect: connection refused",
		"127.0.0.3 is down: the peer closes the connection",
		"127.0.0.4 is down: kvnet expects another AS number",
		"127.0.0.5 does not accept the IPv6 routes",
		"127.0.0.6 has no graceful restart",
		"127.0.0.7 gets no routes of network egress, which is the node egress",
		"127.0.0.8 is down: the host has no address in the source 192.0.2.0/24")
}

func TestASessionComesFromTheSourceAddress(t *testing.T) {
	lo, err := netlink.LinkByName("lo")
	must(t, err)
	second, err := netlink.ParseAddr("198.51.100.7/32")
	must(t, err)
	must(t, netlink.AddrReplace(lo, second))
	peer := startPeer(t, "127.0.0.2", peerASN, neighbour("198.51.100.7", model.IPv4, model.IPv6))
	s := startService(t, PeerSettings{Address: "127.0.0.2", ASN: peerASN, Network: "outside", Source: "198.51.100.0/24"})
	peer.expectRoutes(s.routes("outside"))
}

func TestAnUnusablePasswordIsRefusedWithoutBeingShown(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	c, err := Settings{ASN: ownASN, Peers: []PeerSettings{{Address: "127.0.0.2", ASN: peerASN, Network: "outside", PasswordFile: file}}}.Config()
	must(t, err)
	for _, text := range []string{"\n", "hidden\nhidden\n", strings.Repeat("hidden", 14)} {
		must(t, os.WriteFile(file, []byte(text), 0o600))
		_, err := New(c, Host{Logger: slog.Default()})
		if err == nil || !strings.Contains(err.Error(), file) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%q: %v", text, err)
		}
	}
}
