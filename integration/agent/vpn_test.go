package agent

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
)

// vpnConnection is a TCP connection inside a WireGuard tunnel from a guest to the internet. With WireGuard's
// usual MTU, its full-size packets fit the external network, but not the guest's.
type vpnConnection struct {
	s             *outageSite
	name          string
	guest, remote net.Conn
}

func (s *outageSite) connectVPN(g *leasedGuest) *vpnConnection {
	s.T.Helper()
	number := int(g.ip.As4()[3])
	port := 51800 + number
	addEnd := func(ns *netns.NS, host int) (publicKey string) {
		return s.runIn(ns, fmt.Sprintf(`ip link add wg%[1]d mtu 1420 type wireguard
			umask 077; wg genkey >'%[4]s'
			wg set wg%[1]d listen-port %[3]d private-key '%[4]s'
			ip address add 10.200.%[1]d.%[2]d/24 dev wg%[1]d
			ip link set wg%[1]d up
			wg show wg%[1]d public-key`, number, host, port, g.path("key")))
	}
	remoteKey := addEnd(s.upstream, 1)
	guestKey := addEnd(g.NS, 2)
	s.runIn(s.upstream, fmt.Sprintf("wg set wg%d peer %s allowed-ips 0.0.0.0/0", number, guestKey))
	s.runIn(g.NS, fmt.Sprintf("wg set wg%d peer %s allowed-ips 0.0.0.0/0 endpoint %s:%d persistent-keepalive 25", number, remoteKey, internet, port))

	var listener net.Listener
	s.NoError(s.upstream.Do(func() (err error) {
		listener, err = net.Listen("tcp4", fmt.Sprintf("10.200.%d.1:0", number))
		return err
	}))
	defer listener.Close()
	guest, err := g.Dial(s.Within(timeout), "tcp4", listener.Addr().String())
	s.NoError(err)
	remote, err := listener.Accept()
	s.NoError(err)
	for _, c := range []net.Conn{guest, remote} {
		s.T.Cleanup(func() { _ = c.Close() })
		s.NoError(c.(*net.TCPConn).SetKeepAlive(false)) // so that it is idle between transfers
	}
	return &vpnConnection{s, g.Name, guest, remote}
}

// vpnRate is the rate in Mbit/s at which a transfer sends.
const vpnRate = 40

// pacedTransfer sends at vpnRate for some time. It returns the rate at which the data has arrived, and an error if some is missing at the limit.
func pacedTransfer(from, to net.Conn, duration, limit time.Duration) (mbps float64, err error) {
	const interval = 5 * time.Millisecond
	chunk := make([]byte, vpnRate*interval.Microseconds()/8)
	start := time.Now()
	if err := errors.Join(from.SetDeadline(start.Add(limit)), to.SetDeadline(start.Add(limit))); err != nil {
		return 0, err
	}
	var sending sync.WaitGroup
	defer sending.Wait()
	sending.Go(func() {
		for at := interval; at <= duration; at += interval {
			time.Sleep(time.Until(start.Add(at)))
			if _, err := from.Write(chunk); err != nil {
				return // the receiver reports it
			}
		}
	})
	received, err := io.CopyN(io.Discard, to, int64(duration/interval)*int64(len(chunk)))
	return float64(8*received) / float64(time.Since(start).Microseconds()), err
}

// expectTransfers has the remote end send first, and then the guest.
func (c *vpnConnection) expectTransfers() {
	c.s.T.Helper()
	const duration = 50 * time.Millisecond
	if _, err := pacedTransfer(c.remote, c.guest, duration, 5*time.Second); err != nil {
		c.s.T.Errorf("a download through the VPN of %s: %v", c.name, err)
	}
	if _, err := pacedTransfer(c.guest, c.remote, duration, 5*time.Second); err != nil {
		c.s.T.Errorf("an upload through the VPN of %s: %v", c.name, err)
	}
}

const vpnDownload = 3 * time.Second

// On the virtual clock this shows what the meters and queues allow, and not what a processor can do.
func BenchmarkRateThroughAGuestsVPN(b *testing.B) {
	for _, leader := range []bool{true, false} {
		b.Run(fmt.Sprint("leader=", leader), func(b *testing.B) { measureDownloads(b, leader) })
	}
}

func measureDownloads(t testing.TB, leader bool) {
	const goal = 0.98 * vpnRate
	s := newOutageSite(t, lab.BareConfig{Gateways: 1, Workers: 2}, harness.Options{Members: 1})
	guests := s.addVPNGuests()
	if !leader {
		s.killServers()
	}
	for _, g := range guests {
		c := s.connectVPN(g)
		time.Sleep(2 * time.Second) // the router's meter refills
		mbps, err := pacedTransfer(c.remote, c.guest, vpnDownload, vpnDownload)
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			s.NoError(err)
		}
		s.NoError(c.guest.Close())
		t.Logf("%s: %.1f of %d Mbit/s", g.Name, mbps, vpnRate)
		if mbps < goal {
			t.Errorf("%s misses the goal of %.1f Mbit/s", g.Name, goal)
		}
	}
}
