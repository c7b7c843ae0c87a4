package agent

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

// in returns the site for a subtest.
func (s *egressSite) in(t *testing.T) *egressSite {
	inner := *s.site
	inner.Site = s.In(t)
	return &egressSite{site: &inner, tenants: s.tenants, listeners: s.listeners}
}

func (s *egressSite) outside() *netns.NS { return s.listeners[lab.External] }

// gatherRouters moves all routers to w1, and keeps them there while it has a way out.
func (s *egressSite) gatherRouters() {
	s.T.Helper()
	for _, tenant := range s.tenants {
		s.requireSource(tenant, tenant.vm1)
	}
	s.drain(w2)
	for _, tenant := range s.tenants {
		s.requireSource(tenant, tenant.vm1, w2)
	}
}

// withoutAgent runs a function while the agent of w1 is paused.
func (s *egressSite) withoutAgent(f func()) {
	s.T.Helper()
	agent := s.Agents[w1].Cmd.Process
	s.NoError(agent.Signal(syscall.SIGSTOP))
	defer func() { s.NoError(agent.Signal(syscall.SIGCONT)) }()
	f()
}

func TestNodeEgressTranslates(t *testing.T) {
	t.Parallel()
	s, _ := newEgressSite(t)
	s.Must(s.Ctx, http.MethodPut, server.ObjectPath("network", egressNetwork.ID),
		egressBody(testbed.Object{"dnses": []string{"10.53.0.53"}, "allowedPrefixes": []string{"10.96.0.80/32"}}))
	s.WaitOutput(w1, "nft list ruleset", "10.96.0.80")
	s.gatherRouters()
	t.Run("source ports", func(t *testing.T) { s.in(t).requireSourcePorts(700, 4789, 30080, 65000) })
	t.Run("FTP", func(t *testing.T) { s.in(t).requireActiveFTP() })
	t.Run("TFTP", func(t *testing.T) { s.in(t).requireTFTP() })
	t.Run("MSS", func(t *testing.T) { s.in(t).requireMSSClamp() })
	t.Run("save and load", func(t *testing.T) {
		s := s.in(t)
		s.withoutAgent(func() {
			s.Shell(w1, `file=$OVS_RUNDIR/saved.nft; { echo flush ruleset; nft list ruleset; } >$file; nft -f $file`)
			s.requireSourcePorts(701)
		})
	})
	t.Run("flow from the gap", func(t *testing.T) { s.in(t).requireFlowRecovers() })
	t.Run("repair", func(t *testing.T) { s.in(t).requireRepairs() })
}

func (s *egressSite) requireSourcePorts(ports ...uint16) {
	s.T.Helper()
	vm := s.tenants[0].vm1.NS
	udp := harness.ServeUDP(s.T, s.outside(), netip.AddrPortFrom(internet, 2049))
	var seen []netip.AddrPort
	for _, port := range ports {
		source, err := probe.AskTCP(s.Within(timeout), vm, port, outsideWeb)
		s.NoError(errors.Join(err, probe.AskUDP(s.Within(timeout), vm, port, udp.Address)))
		seen = append(seen, source)
	}
	for _, source := range append(seen, udp.Peers()...) {
		if source.Addr().Unmap() != nicAddresses[w1] || source.Port() < 32768 || source.Port() > 60999 {
			s.T.Errorf("the server sees %s", source)
		}
	}
}

// connect returns both ends of a connection from a VM to a port of the external host.
func (s *egressSite) connect(port uint16) (client, accepted net.Conn) {
	s.T.Helper()
	address := netip.AddrPortFrom(internet, port)
	var listener *net.TCPListener
	s.NoError(s.outside().Bind(func() (err error) {
		listener, err = net.ListenTCP("tcp4", net.TCPAddrFromAddrPort(address))
		return err
	}))
	defer listener.Close()
	deadline := time.Now().Add(timeout)
	client, err := s.tenants[0].vm1.NS.Dial(s.Within(timeout), "tcp4", address.String())
	s.NoError(errors.Join(err, listener.SetDeadline(deadline)))
	accepted, err = listener.Accept()
	s.NoError(err)
	for _, end := range []net.Conn{client, accepted} {
		s.T.Cleanup(func() { _ = end.Close() })
		s.NoError(end.SetDeadline(deadline))
	}
	return client, accepted
}

func (s *egressSite) requireActiveFTP() {
	s.NoError(s.outside().IP(s.Ctx, "route", "add", nicAddresses[w1].String(), "dev", "eth0", "src", internet.String()))
	client, ftp := s.connect(21)
	say := func(from, to net.Conn, line string) string {
		_, err := io.WriteString(from, line+"\r\n")
		s.NoError(err)
		read, err := bufio.NewReader(to).ReadString('\n')
		s.NoError(err)
		return strings.TrimSpace(read)
	}
	command := func(ip netip.Addr, port uint16) string {
		return fmt.Sprintf("PORT %s,%d,%d", strings.ReplaceAll(ip.String(), ".", ","), port>>8, port&0xff)
	}
	say(ftp, client, "220 Ready")
	say(client, ftp, "USER anonymous")
	// The host itself listens on port 80, and no VM may take its connections.
	for port, want := range map[uint16]int{40000: 1, 80: 0} {
		say(ftp, client, "200 OK")
		data := harness.ServeTCP(s.T, s.tenants[0].vm1.NS, netip.AddrPortFrom(vm1IP, port))
		if told := say(client, ftp, command(vm1IP, port)); told != command(nicAddresses[w1], port) {
			s.T.Fatalf("the server is told %s", told)
		}
		_, err := probe.AskTCP(s.Within(timeout), s.outside(), 0, netip.AddrPortFrom(nicAddresses[w1], port))
		s.NoError(err)
		if got := len(data.Peers()); got != want {
			s.T.Errorf("the VM has got %d connections on port %d, want %d", got, port, want)
		}
	}
}

func (s *site) listenUDP(ns *netns.NS, address netip.AddrPort) (conn *net.UDPConn) {
	s.T.Helper()
	s.NoError(ns.Bind(func() (err error) {
		conn, err = net.ListenUDP("udp4", net.UDPAddrFromAddrPort(address))
		return err
	}))
	s.T.Cleanup(func() { _ = conn.Close() })
	s.NoError(conn.SetDeadline(time.Now().Add(timeout)))
	return conn
}

func (s *egressSite) requireTFTP() {
	tftp := netip.AddrPortFrom(internet, 69)
	transfer := func(from, to *net.UDPConn, address netip.AddrPort, payload string) netip.AddrPort {
		_, err := from.WriteToUDPAddrPort([]byte(payload), address)
		s.NoError(err)
		_, source, err := to.ReadFromUDPAddrPort(make([]byte, 100))
		s.NoError(err)
		return source
	}
	client := s.listenUDP(s.tenants[0].vm1.NS, netip.AddrPortFrom(vm1IP, 2070))
	source := transfer(client, s.listenUDP(s.outside(), tftp), tftp, "\x00\x01file\x00octet\x00")
	transfer(s.listenUDP(s.outside(), netip.AddrPortFrom(internet, 0)), client, source, "\x00\x03\x00\x01data")
}

// The link drops larger frames without an ICMP error.
func (s *egressSite) requireMSSClamp() {
	s.Shell(w1, "ip link set eth2 mtu 1300")
	defer s.Shell(w1, "ip link set eth2 mtu 1500")
	client, web := s.connect(8080)
	download := make([]byte, 10000)
	_, err := web.Write(download)
	s.NoError(err)
	_, err = io.ReadFull(client, download)
	s.NoError(err)
}

func (s *egressSite) requireFlowRecovers() {
	echo := harness.ServeUDP(s.T, s.outside(), netip.AddrPortFrom(internet, 7))
	var stream *probe.Stream
	s.withoutAgent(func() {
		s.Shell(w1, "nft flush ruleset; "+podNAT)
		var err error
		stream, err = probe.StartUDP(s.tenants[0].vm1.NS, echo.Address, 50*time.Millisecond)
		s.NoError(err)
		s.WaitOutput(w1, "conntrack -L -p udp --dport 7 -s "+egressNetwork.Address(11).String(), "UNREPLIED")
	})
	defer stream.Stop()
	s.Eventually("the flow gets responses", func() error {
		if stream.Answered() == 0 {
			return errors.New("it has none")
		}
		return nil
	})
}

func (s *egressSite) requireRepairs() {
	const tables = "nft -s list table inet kvnet-egress; nft -s list table inet kvnet"
	s.WaitOutput(w1, "nft list ruleset", "nodes4")
	want := s.Shell(w1, tables)
	for _, damage := range []string{
		"flush chain inet kvnet-egress postrouting; flush chain inet kvnet input",
		"flush set inet kvnet-egress blocked; delete element inet kvnet nodes4 { 10.0.0.12 }",
		"insert rule inet kvnet-egress forward accept; add table inet kvnet { flags dormant; }",
		"add chain inet kvnet-egress forward { policy drop; }",
	} {
		s.Shell(w1, "nft '"+damage+"'")
		s.WaitOutput(w1, tables, want)
	}
	s.requireSourcePorts(702)
}
