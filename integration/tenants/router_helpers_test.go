package tenants

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
)

const (
	ftpPort  = 21
	tftpPort = 69
)

// fileTransfer is a client and a server, whose groups allow nothing but FTP's control connection and
// TFTP's request.
type fileTransfer struct {
	*site
	name           string
	client, server *host
	source         netip.Addr // of the client, as the server sees it
	bystander      *host      // it can send to the same addresses as the server
	neighbour      *host      // of the client; it accepts no connections
}

// addFileTransfers returns transfers through SNAT, inside a network, and between two networks.
func (s *site) addFileTransfers(l layoutPair) []fileTransfer {
	s.T.Helper()
	only := func(direction string) testsite.VMOption {
		return testsite.InGroups(s.AddGroup(s.NewName("ftp"),
			object{"direction": direction, "protocol": "TCP", "portRangeMin": ftpPort, "portRangeMax": ftpPort},
			object{"direction": direction, "protocol": "UDP", "portRangeMin": tftpPort, "portRangeMax": tftpPort}))
	}
	red := s.addMixedTenant("red", l)
	client, plain := s.AddVM("client", red.First, w1, 11, only("egress")), s.AddVM("plain", red.First, w2, 12, testsite.InGroups(testsite.EgressOnly))
	near, far := s.AddVM("near", red.First, w1, 13, only("ingress")), s.AddVM("far", red.Second, w2, 21, only("ingress"))
	inside, outside := s.AddVM("other", red.First, w2, 14), s.addExternalMachine()
	virtual := *s.AddVM("virtual", red.First, w2, 15, only("ingress"), testsite.Allowed(red.First.Address(100).String()+"/32"))
	virtual.Addr = red.First.Address(100)
	s.AddAddress(&virtual, virtual.Addr)
	s.NoError(virtual.IP(s.Ctx, "route", "replace", red.First.Prefix(), "dev", "eth0", "src", virtual.Addr.String()))
	s.Settle()
	s.ExpectConnection(inside, outside.Addr, outside, red.SNAT)
	return []fileTransfer{
		{s, "through SNAT with any egress", plain, s.Upstream, red.SNAT, outside, client},
		{s, "through SNAT", client, s.Upstream, red.SNAT, outside, plain},
		{s, "on one worker", client, near, client.Addr, inside, plain},
		{s, "through the router", client, far, client.Addr, inside, plain},
		{s, "at a virtual address", client, &virtual, client.Addr, inside, plain},
	}
}

// ftpEnd is one end of a control connection.
type ftpEnd struct {
	net.Conn
	lines *bufio.Reader
}

// openFTP opens a control connection to an address of the server, and logs in.
func (f fileTransfer) openFTP(at netip.Addr) (client, server ftpEnd) {
	f.T.Helper()
	end := func(conn net.Conn, err error) ftpEnd {
		f.T.Helper()
		if err != nil {
			f.T.Fatalf("FTP %s: %v", f.name, err)
		}
		f.T.Cleanup(func() { _ = conn.Close() })
		return ftpEnd{conn, bufio.NewReader(conn)}
	}
	address := netip.AddrPortFrom(f.server.Addr, ftpPort).String()
	var listener net.Listener
	f.NoError(f.server.Bind(func() (err error) {
		listener, err = net.Listen("tcp4", address)
		return err
	}))
	defer listener.Close()
	conn, err := f.client.Dial(f.Within(timeout), "tcp4", netip.AddrPortFrom(at, ftpPort).String())
	client = end(conn, err)
	f.NoError(listener.(*net.TCPListener).SetDeadline(time.Now().Add(timeout)))
	server = end(listener.Accept())
	f.say(server, client, "220 Ready")
	f.say(client, server, "USER anonymous")
	f.say(server, client, "230 Logged in")
	return client, server
}

// say sends a line, and returns it as the other end reads it.
func (f fileTransfer) say(from, to ftpEnd, line string) string {
	f.T.Helper()
	_, err := io.WriteString(from, line+"\r\n")
	f.NoError(err)
	f.NoError(to.SetReadDeadline(time.Now().Add(timeout)))
	read, err := to.lines.ReadString('\n')
	if err != nil {
		f.T.Fatalf("FTP %s: %q: %v", f.name, line, err)
	}
	return strings.TrimSpace(read)
}

// The lines that announce a data connection (RFC 959).
const (
	ftpActive  = "PORT %d,%d,%d,%d,%d,%d"
	ftpPassive = "227 Entering Passive Mode (%d,%d,%d,%d,%d,%d)"
)

// listen lets a host listen on two new ports, and returns the line that announces the first.
func (f fileTransfer) listen(h *host, format string) (port uint16, line string) {
	f.T.Helper()
	port = uint16(30000 + 2*f.Next())
	for _, p := range []uint16{port, port + 1} {
		harness.ServeTCP(f.T, h.NS, netip.AddrPortFrom(h.Addr, p))
	}
	a := h.Addr.As4()
	return port, fmt.Sprintf(format, a[0], a[1], a[2], a[3], port>>8, port&0xff)
}

// announce announces a new port of a host, and returns what the other end is told.
func (f fileTransfer) announce(h *host, from, to ftpEnd, format string) (told netip.AddrPort) {
	f.T.Helper()
	_, line := f.listen(h, format)
	line = f.say(from, to, line)
	var a [4]byte
	var high, low uint16
	if _, err := fmt.Sscanf(line, format, &a[0], &a[1], &a[2], &a[3], &high, &low); err != nil {
		f.T.Fatalf("FTP %s: %q: %v", f.name, line, err)
	}
	return netip.AddrPortFrom(netip.AddrFrom4(a), high<<8|low)
}

func (f fileTransfer) expectData(mode string, from *host, address netip.AddrPort) {
	f.T.Helper()
	c, err := probe.OpenTCP(f.Within(timeout), from.NS, address)
	if err == nil {
		defer c.Close()
		err = c.Echo(strings.Repeat("data", 2000), timeout)
	}
	if err != nil {
		f.T.Fatalf("%s FTP %s: %v", mode, f.name, err)
	}
}

func (f fileTransfer) expectClosed(from *host, address netip.AddrPort) {
	f.T.Helper()
	connected, err := probe.ConnectsBefore(from.NS, address, func() {
		f.SendMarkers() // for ARP
		f.SendMarkers()
	})
	f.NoError(err)
	if connected {
		f.T.Errorf("FTP %s: %s connects to %s, want no connection", f.name, from.Name, address)
	}
}

func nextPort(a netip.AddrPort) netip.AddrPort { return netip.AddrPortFrom(a.Addr(), a.Port()+1) }

func ftpHelper(s *site, l layoutPair) {
	for _, f := range s.addFileTransfers(l) {
		client, server := f.openFTP(f.server.Addr)
		for i := range 2 { // NAT changes the length of a line, and so the sequence numbers of the next
			told := f.announce(f.client, client, server, ftpActive)
			if told.Addr() != f.source {
				s.T.Fatalf("active FTP %s: the server is told %s, want %s", f.name, told, f.source)
			}
			f.say(server, client, "200 OK")
			if i == 0 {
				f.expectClosed(f.server, nextPort(told))
				f.expectClosed(f.bystander, told)
			}
			f.expectData("active", f.server, told)
		}

		f.say(client, server, "PASV")
		told := f.announce(f.server, server, client, ftpPassive)
		if f.server != s.Upstream {
			f.expectClosed(f.client, nextPort(told))
			f.expectClosed(f.bystander, told)
		}
		f.expectData("passive", f.client, told)

		// Announcing another host opens nothing. This comes last, because a helper may drop the line.
		port, line := f.listen(f.neighbour, ftpActive)
		_, err := io.WriteString(client, line+"\r\n")
		s.NoError(err)
		s.SendMarkers()
		target := f.neighbour.Addr
		if f.server == s.Upstream {
			target = f.source
		}
		f.expectClosed(f.server, netip.AddrPortFrom(target, port))
	}
}

// A floating IP rewrites no FTP. These are the ways around that which the manual names.
func ftpWithFloatingIP(s *site, l layoutPair) {
	const passivePort = 29000
	red := s.addMixedTenant("red", l)
	vm := s.AddVM("vm", red.First, w1, 11, testsite.InGroups(s.AddGroup(s.NewName("ftp"),
		object{"direction": "egress", "protocol": "TCP", "portRangeMin": ftpPort, "portRangeMax": ftpPort},
		object{"direction": "ingress", "protocol": "TCP", "portRangeMin": ftpPort, "portRangeMax": ftpPort},
		object{"direction": "ingress", "protocol": "TCP", "portRangeMin": passivePort, "portRangeMax": passivePort})))
	public := s.floatingIPOf(red, vm)
	s.Settle()

	f := fileTransfer{site: s, name: "from a floating IP", client: vm, server: s.Upstream}
	client, server := f.openFTP(s.Upstream.Addr)
	f.say(client, server, "PASV")
	f.expectData("passive", vm, f.announce(s.Upstream, server, client, ftpPassive))

	f = fileTransfer{site: s, name: "to a floating IP", client: s.Upstream, server: vm}
	client, server = f.openFTP(public)
	harness.ServeTCP(s.T, vm.NS, netip.AddrPortFrom(vm.Addr, passivePort))
	responses := map[string]string{"EPSV": fmt.Sprintf("229 Entering Extended Passive Mode (|||%d|)", passivePort)}
	if ovs.InKernel() { // the userspace helper drops a response with another address than its sender's
		a := public.As4()
		responses["PASV"] = fmt.Sprintf(ftpPassive, a[0], a[1], a[2], a[3], passivePort>>8, passivePort&0xff)
	}
	for command, response := range responses {
		f.say(client, server, command)
		if got := f.say(server, client, response); got != response {
			s.T.Errorf("%s: the client reads %q, want %q", command, got, response)
		}
		f.expectData(command, s.Upstream, netip.AddrPortFrom(public, passivePort))
	}
}

// requestTFTP sends a read request. It returns the client's socket, and its address as the server sees it.
func (f fileTransfer) requestTFTP() (*net.UDPConn, netip.AddrPort) {
	f.T.Helper()
	client, listener := f.openUDP(f.client, 0), f.openUDP(f.server, tftpPort)
	defer listener.Close()
	return client, f.expectDatagram("TFTP request "+f.name, client, netip.AddrPortFrom(f.server.Addr, tftpPort), listener, []byte("\x00\x01file\x00octet\x00"))
}

// fromNewPort returns a sender with a socket of its own.
func (s *site) fromNewPort(h *host, to netip.AddrPort) testsite.Sender {
	conn := s.openUDP(h, 0)
	return func(payload []byte) error {
		_, err := conn.WriteToUDPAddrPort(payload, to)
		return err
	}
}

func tftpHelper(s *site, l layoutPair) {
	for _, f := range s.addFileTransfers(l) {
		f.expectTFTP()
	}
}

// expectTFTP checks that a request opens the transfer, and nothing else.
func (f fileTransfer) expectTFTP() {
	s := f.site
	client, seen := f.requestTFTP()
	s.ExpectDrop("TFTP data to another port "+f.name, s.fromNewPort(f.server, nextPort(seen)), f.client)
	s.ExpectDrop("TFTP data from another host "+f.name, s.fromNewPort(f.bystander, seen), f.client)
	transfer := s.openUDP(f.server, 0) // the server responds from a new port (RFC 1350)
	for block := range byte(2) {
		source := s.expectDatagram("TFTP data "+f.name, transfer, seen, client, append([]byte{0, 3, 0, block + 1}, make([]byte, 512)...))
		if from := s.expectDatagram("TFTP acknowledgement "+f.name, client, source, transfer, []byte{0, 4, 0, block + 1}); from != seen {
			s.T.Errorf("TFTP %s: the request came from %s, the acknowledgement from %s", f.name, seen, from)
		}
	}
}

func helpersOff(s *site) {
	s.NoError(s.Stop())
	s.Args = append(s.Args, "--conntrack-helpers=false")
	s.NoError(s.Start(s.Ctx))
	s.WaitHealthy(s.Ctx)
	for i, f := range s.addFileTransfers(layoutPair{vxlan, vxlanOnBrInt}) {
		client, server := f.openFTP(f.server.Addr)
		told := f.announce(f.client, client, server, ftpActive)
		if told.Addr() != f.client.Addr {
			s.T.Errorf("active FTP %s: the server is told %s, want %s", f.name, told, f.client.Addr)
		}
		f.expectClosed(f.server, netip.AddrPortFrom(f.source, told.Port()))
		if told = f.announce(f.server, server, client, ftpPassive); i == 0 { // this client may connect anywhere
			f.expectData("passive", f.client, told)
		} else {
			f.expectClosed(f.client, told)
		}
		_, seen := f.requestTFTP()
		s.ExpectDrop("TFTP data "+f.name, s.fromNewPort(f.server, seen), f.client)
	}
}
