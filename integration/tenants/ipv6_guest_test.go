package tenants

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/internal/qemu"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/model"
)

// TestIPv6GuestKeepsConnections migrates a QEMU guest, and then kills the gateway of its router.
func TestIPv6GuestKeepsConnections(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	for _, l := range []layoutPair{{vxlan, geneveBrInt}, {vlan, vlan}} {
		t.Run(l.String(), func(t *testing.T) {
			s := newSiteOf(t, lab.BareConfig{Gateways: 2, Workers: 2}).overIPv6()
			red := s.addClientTenant(l, model.ModeDHCPv6)
			peers := hosts{s.Upstream, s.AddVM("peer", red.First, w1, 12), s.AddVM("peer", red.First, w2, 13), s.AddVM("routed", red.Second, w1, 22)}
			guest := s.addGuest6(red)
			held := s.connectGuest6(red, guest, peers)
			s.migrateGuest(guest.Process, guest.stop, red.First, guest.MAC, held)

			dead, gw2 := s.Node(s.gatewayOf(red.Router)), lab.GatewayName(2)
			// The kernel datapath forwards without its daemons, so the cables go too.
			s.NoError(errors.Join(dead.KillSwitch(), dead.KillDatabase(), dead.Unplug(s.Ctx)))
			s.expectEchoes("after the gateway's death", held)
			s.expectGateway(red.Router, map[string]string{gw1: gw2, gw2: gw1}[dead.Name])
		})
	}
}

// guest6 is a QEMU guest with an IPv6 address.
type guest6 struct {
	*qemu.Process
	endpoint
	stop func()
}

const guestHost = 11 // the end of its IPv4 address

// addGuest6 boots a guest on w1, and waits until dhcpcd has configured it.
func (s *site) addGuest6(t clientTenant) guest6 {
	s.T.Helper()
	mac, ip4 := s.NewMAC(), t.First.Address4(guestHost)
	s.Add("port", mac.String(), testsite.PortBody("guest", t.First, mac, ip4))
	s.Settle()
	g := guest6{MAC: mac, IP: t.addressOf(mac, ip4)}
	g.Process, g.stop = s.bootGuest(w1, t.First, mac)
	_, err := g.Exec("dhcpcd " + strings.Join(dhcpcdArgs(t.mode, "/lease6"), " ") + " >/dev/console 2>&1 &")
	s.NoError(err)
	const servers = firstDNS6 + " " + secondDNS6
	harness.Eventually(s.T, guestTimeout, "the guest's IPv6 configuration", func() error {
		got, err := g.Exec("ip -6 addr | grep -v tentative; ip -6 route; cat /run/advertisement /run/lease6")
		return errors.Join(err, testsite.Contains(got, "inet6 "+g.IP.String()+"/", "default via fe80::", fmt.Sprint("nd1_mtu=", clientMTU),
			"nd1_rdnss1_servers="+servers, "new_dhcp6_name_servers="+servers))
	})
	return g
}

// connectGuest6 opens connections from and to each peer, and through load balancers with the guest as client and as member.
func (s *site) connectGuest6(t clientTenant, g guest6, peers hosts) map[string]net.Conn {
	s.T.Helper()
	guestVIP, memberVIP := s.balanceEcho(t.First, guestHost), s.balanceEcho(t.Second, memberHost)
	s.Settle()
	held := map[string]net.Conn{
		"to a VIP":                s.acceptFromGuest(g.Process, g.IP, t.member, memberVIP),
		"from outside to its VIP": s.dialGuest(s.Upstream, guestVIP),
	}
	for _, peer := range peers {
		held["from "+peer.Name] = s.dialGuest(peer, netip.AddrPortFrom(g.IP, echoPort))
		held["to "+peer.Name] = s.acceptFromGuest(g.Process, g.IP, peer, netip.AddrPortFrom(peer.Addr, echoPort))
	}
	return held
}
