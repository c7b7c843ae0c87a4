package tenants

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/qemu"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/internal/test/testenv"
)

const (
	guestImage = "../../bin/guest" // of make guest
	echoPort   = 7
)

// guestTimeout is for a guest that may be emulated inside an emulated machine.
var guestTimeout = ovs.Patience(3 * time.Minute)

// TestBalancedGuestMigrates moves a QEMU guest that is both a member and a client of load balancers. Its peers are in
// its own network and in another one, on the source and on the target.
func TestBalancedGuestMigrates(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := newSite(t)
	red := s.AddTenant("red", vxlanOnBrInt)
	mac, ip, guestVIP := s.NewMAC(), red.First.Address(11), s.balanceEcho(red.First, 11)
	s.Add("port", mac.String(), testsite.PortBody("guest", red.First, mac, ip))
	peers := map[*host]netip.AddrPort{}
	for _, n := range []*testsite.Network{red.First, red.Second} {
		for i, worker := range []string{w1, w2} {
			peers[s.AddVM("peer", n, worker, 21+i)] = s.balanceEcho(n, 21+i)
		}
	}
	source, stop := s.bootGuest(w1, red.First, mac)
	s.Settle()

	held := map[string]net.Conn{}
	for peer, vip := range peers {
		where := fmt.Sprintf("%s on %s", peer.Addr, peer.Worker)
		held["from "+where], held["to "+where] = s.dialGuest(peer, guestVIP), s.acceptFromGuest(source, ip, peer, vip)
	}
	s.migrateGuest(source, stop, red.First, mac, held)
}

// balanceEcho creates a load balancer for the echo port of the address that ends in last.
func (s *site) balanceEcho(n *testsite.Network, last int) netip.AddrPort {
	s.T.Helper()
	name := s.NewName("lb")
	body := object{
		"name": name, "networkId": n.ID, "members": []netip.Addr{n.Address4(last)}, "preserveClientAddress": true,
		"rules": []object{{"protocol": "TCP", "portRangeMin": otherTCPPort, "portRangeMax": otherTCPPort, "targetPort": echoPort}},
	}
	maps.Copy(body, n.VIPFields(200+last))
	s.Add("loadbalancer", name, body)
	return netip.AddrPortFrom(n.Address(200+last), otherTCPPort)
}

// expectEchoes checks that a guest echoes on each of its connections.
func (s *site) expectEchoes(when string, held map[string]net.Conn) {
	s.T.Helper()
	for name, conn := range held {
		_, err := io.WriteString(conn, when)
		got := make([]byte, len(when))
		s.NoError(errors.Join(err, conn.SetReadDeadline(time.Now().Add(guestTimeout))))
		if _, err := io.ReadFull(conn, got); err != nil || string(got) != when {
			s.T.Fatalf("%s, the connection %s echoes %q: %v", when, name, got, err)
		}
	}
}

// migrateGuest moves a guest to w2, and checks its connections after each step.
func (s *site) migrateGuest(source *qemu.Process, stopSource func(), n *testsite.Network, mac net.HardwareAddr, held map[string]net.Conn) {
	s.T.Helper()
	s.expectEchoes("before the migration", held)
	target, _ := s.startGuest(w2, n, qemu.Guest{MAC: mac.String(), Incoming: true})
	s.Settle()
	s.NoError(source.Migrate(target))
	s.expectEchoes("after the migration", held)
	stopSource()
	s.Settle()
	s.expectEchoes("without the source", held)
}

// bootGuest is startGuest, and waits for the guest's IPv4 lease.
func (s *site) bootGuest(worker string, n *testsite.Network, mac net.HardwareAddr) (_ *qemu.Process, stop func()) {
	s.T.Helper()
	guest, stop := s.startGuest(worker, n, qemu.Guest{MAC: mac.String()})
	harness.Eventually(s.T, guestTimeout, "the guest boots", guest.Booted)
	harness.Eventually(s.T, guestTimeout, "the guest has a lease", func() error {
		_, err := guest.Exec("cat /tmp/lease")
		return err
	})
	return guest, stop
}

// startGuest runs QEMU on a worker, with a tap in the bridge of a network. stop ends it, and removes the tap.
func (s *site) startGuest(worker string, n *testsite.Network, g qemu.Guest) (_ *qemu.Process, stop func()) {
	s.T.Helper()
	s.needRealClock()
	node, name := s.Node(worker), s.NewName("qemu")
	q := &qemu.Process{Dir: filepath.Join(s.Lab.Dir, name), Timeout: guestTimeout}
	g.Image, g.Tap = guestImage, name
	s.NoError(os.Mkdir(q.Dir, 0o700))
	s.NoError(node.NS.IP(s.Ctx, "tuntap", "add", g.Tap, "mode", "tap"))
	s.NoError(node.NS.IP(s.Ctx, "link", "set", g.Tap, "up"))
	s.NoError(node.AddPort(s.Ctx, n.Bridge, ovs.Port{Name: g.Tap, Tag: n.Tag, AttachedMAC: g.MAC, InterfaceID: "default/guest/eth0"}))
	kill := s.startDaemon(&host{Host: &lab.Host{NS: node.NS}, Name: name}, qemu.Program, q.Args(g)...)
	harness.Eventually(s.T, guestTimeout, "QEMU listens", func() error {
		socket := "qmp"
		if g.Incoming {
			socket = "incoming"
		}
		_, err := os.Stat(filepath.Join(q.Dir, socket))
		return err
	})
	return q, func() {
		kill()
		s.NoError(node.RemovePort(s.Ctx, g.Tap))
	}
}

// dialGuest opens a connection that lasts until the test ends.
func (s *site) dialGuest(from *host, to netip.AddrPort) net.Conn {
	s.T.Helper()
	conn, err := from.Dial(s.Within(guestTimeout), "tcp", to.String())
	s.NoError(err)
	s.T.Cleanup(func() { _ = conn.Close() })
	return conn
}

// acceptFromGuest has the guest connect to a member or its VIP and echo, and returns the member's end.
func (s *site) acceptFromGuest(guest *qemu.Process, ip netip.Addr, member *host, vip netip.AddrPort) net.Conn {
	s.T.Helper()
	var listener *net.TCPListener
	s.NoError(member.Do(func() (err error) {
		listener, err = net.ListenTCP("tcp", &net.TCPAddr{Port: echoPort})
		return err
	}))
	defer listener.Close()
	_, err := guest.Exec(fmt.Sprintf("nc %s %d -e cat &", vip.Addr(), vip.Port()))
	s.NoError(errors.Join(err, listener.SetDeadline(time.Now().Add(guestTimeout))))
	conn, err := listener.Accept()
	s.NoError(err)
	s.T.Cleanup(func() { _ = conn.Close() })
	if seen := netip.MustParseAddrPort(conn.RemoteAddr().String()).Addr(); seen != ip {
		s.T.Errorf("%s sees the guest as %s, want %s", member.Name, seen, ip)
	}
	return conn
}

// needRealClock skips a test with an emulated guest, which computes without a pause and so would stop a virtual clock.
func (s *site) needRealClock() {
	testenv.Need(s.T, testenv.RealClock)
}
