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
	s.t.Helper()
	only := func(direction string) vmOption {
		return inGroups(s.addGroup(s.newName("ftp"),
			object{"direction": direction, "protocol": "TCP", "portRangeMin": ftpPort, "portRangeMax": ftpPort},
			object{"direction": direction, "protocol": "UDP", "portRangeMin": tftpPort, "portRangeMax": tftpPort}))
	}
	red := s.addMixedTenant("red", l)
	client, plain := s.addVM("client", red.first, w1, 11, only("egress")), s.addVM("plain", red.first, w2, 12, inGroups(egressOnly))
	near, far := s.addVM("near", red.first, w1, 13, only("ingress")), s.addVM("far", red.second, w2, 21, only("ingress"))
	inside, outside := s.addVM("other", red.first, w2, 14), s.addExternalMachine()
	s.settle()
	s.expectConnection(inside, outside.ip, outside, red.snat)
	return []fileTransfer{
		{s, "through SNAT with any egress", plain, s.ext, red.snat, outside, client},
		{s, "through SNAT", client, s.ext, red.snat, outside, plain},
		{s, "on one worker", client, near, client.ip, inside, plain},
		{s, "through the router", client, far, client.ip, inside, plain},
	}
}

// ftpEnd is one end of a control connection.
type ftpEnd struct {
	net.Conn
	lines *bufio.Reader
}

// openFTP opens a control connection to an address of the server, and logs in.
func (f fileTransfer) openFTP(at netip.Addr) (client, server ftpEnd) {
	f.t.Helper()
	end := func(conn net.Conn, err error) ftpEnd {
		f.t.Helper()
		if err != nil {
			f.t.Fatalf("FTP %s: %v", f.name, err)
		}
		f.t.Cleanup(func() { _ = conn.Close() })
		return ftpEnd{conn, bufio.NewReader(conn)}
	}
	address := netip.AddrPortFrom(f.server.ip, ftpPort).String()
	var listener net.Listener
	f.must(f.server.Bind(func() (err error) {
		listener, err = net.Listen("tcp4", address)
		return err
	}))
	defer listener.Close()
	conn, err := f.client.Dial(f.within(timeout), "tcp4", netip.AddrPortFrom(at, ftpPort).String())
	client = end(conn, err)
	f.must(listener.(*net.TCPListener).SetDeadline(time.Now().Add(timeout)))
	server = end(listener.Accept())
	f.say(server, client, "220 Ready")
	f.say(client, server, "USER anonymous")
	f.say(server, client, "230 Logged in")
	return client, server
}

// say sends a line, and returns it as the other end reads it.
func (f fileTransfer) say(from, to ftpEnd, line string) string {
	f.t.Helper()
	_, err := io.WriteString(from, line+"\r\n")
	f.must(err)
	f.must(to.SetReadDeadline(time.Now().Add(timeout)))
	read, err := to.lines.ReadString('\n')
	if err != nil {
		f.t.Fatalf("FTP %s: %q: %v", f.name, line, err)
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
	f.t.Helper()
	port = uint16(30000 + 2*f.next())
	for _, p := range []uint16{port, port + 1} {
		harness.ServeTCP(f.t, h.NS, netip.AddrPortFrom(h.ip, p))
	}
	a := h.ip.As4()
	return port, fmt.Sprintf(format, a[0], a[1], a[2], a[3], port>>8, port&0xff)
}

// announce announces a new port of a host, and returns what the other end is told.
func (f fileTransfer) announce(h *host, from, to ftpEnd, format string) (told netip.AddrPort) {
	f.t.Helper()
	_, line := f.listen(h, format)
	line = f.say(from, to, line)
	var a [4]byte
	var high, low uint16
	if _, err := fmt.Sscanf(line, format, &a[0], &a[1], &a[2], &a[3], &high, &low); err != nil {
		f.t.Fatalf("FTP %s: %q: %v", f.name, line, err)
	}
	return netip.AddrPortFrom(netip.AddrFrom4(a), high<<8|low)
}

func (f fileTransfer) expectData(mode string, from *host, address netip.AddrPort) {
	f.t.Helper()
	c, err := probe.OpenTCP(f.within(timeout), from.NS, address)
	if err == nil {
		defer c.Close()
		err = c.Echo(strings.Repeat("data", 2000), timeout)
	}
	if err != nil {
		f.t.Fatalf("%s FTP %s: %v", mode, f.name, err)
	}
}

func (f fileTransfer) expectClosed(from *host, address netip.AddrPort) {
	f.t.Helper()
	connected, err := probe.ConnectsBefore(from.NS, address, func() {
		f.sendMarkers() // for ARP
		f.sendMarkers()
	})
	f.must(err)
	if connected {
		f.t.Errorf("FTP %s: %s connects to %s, want no connection", f.name, from.name, address)
	}
}

func nextPort(a netip.AddrPort) netip.AddrPort { return netip.AddrPortFrom(a.Addr(), a.Port()+1) }

func ftpHelper(s *site, l layoutPair) {
	for _, f := range s.addFileTransfers(l) {
		client, server := f.openFTP(f.server.ip)
		for i := range 2 { // NAT changes the length of a line, and so the sequence numbers of the next
			told := f.announce(f.client, client, server, ftpActive)
			if told.Addr() != f.source {
				s.t.Fatalf("active FTP %s: the server is told %s, want %s", f.name, told, f.source)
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
		if f.server != s.ext {
			f.expectClosed(f.client, nextPort(told))
			f.expectClosed(f.bystander, told)
		}
		f.expectData("passive", f.client, told)

		// Announcing another host opens nothing. This comes last, because a helper may drop the line.
		port, line := f.listen(f.neighbour, ftpActive)
		_, err := io.WriteString(client, line+"\r\n")
		s.must(err)
		s.sendMarkers()
		target := f.neighbour.ip
		if f.server == s.ext {
			target = f.source
		}
		f.expectClosed(f.server, netip.AddrPortFrom(target, port))
	}
}

// A floating IP rewrites no FTP. These are the ways around that which the manual names.
func ftpWithFloatingIP(s *site, l layoutPair) {
	const passivePort = 29000
	red := s.addMixedTenant("red", l)
	vm := s.addVM("vm", red.first, w1, 11, inGroups(s.addGroup(s.newName("ftp"),
		object{"direction": "egress", "protocol": "TCP", "portRangeMin": ftpPort, "portRangeMax": ftpPort},
		object{"direction": "ingress", "protocol": "TCP", "portRangeMin": ftpPort, "portRangeMax": ftpPort},
		object{"direction": "ingress", "protocol": "TCP", "portRangeMin": passivePort, "portRangeMax": passivePort})))
	public := s.floatingIPOf(red, vm)
	s.settle()

	f := fileTransfer{site: s, name: "from a floating IP", client: vm, server: s.ext}
	client, server := f.openFTP(s.ext.ip)
	f.say(client, server, "PASV")
	f.expectData("passive", vm, f.announce(s.ext, server, client, ftpPassive))

	f = fileTransfer{site: s, name: "to a floating IP", client: s.ext, server: vm}
	client, server = f.openFTP(public)
	harness.ServeTCP(s.t, vm.NS, netip.AddrPortFrom(vm.ip, passivePort))
	responses := map[string]string{"EPSV": fmt.Sprintf("229 Entering Extended Passive Mode (|||%d|)", passivePort)}
	if ovs.InKernel() { // the userspace helper drops a response with another address than its sender's
		a := public.As4()
		responses["PASV"] = fmt.Sprintf(ftpPassive, a[0], a[1], a[2], a[3], passivePort>>8, passivePort&0xff)
	}
	for command, response := range responses {
		f.say(client, server, command)
		if got := f.say(server, client, response); got != response {
			s.t.Errorf("%s: the client reads %q, want %q", command, got, response)
		}
		f.expectData(command, s.ext, netip.AddrPortFrom(public, passivePort))
	}
}

// requestTFTP sends a read request. It returns the client's socket, and its address as the server sees it.
func (f fileTransfer) requestTFTP() (*net.UDPConn, netip.AddrPort) {
	f.t.Helper()
	client, listener := f.openUDP(f.client, 0), f.openUDP(f.server, tftpPort)
	defer listener.Close()
	return client, f.expectDatagram("TFTP request "+f.name, client, netip.AddrPortFrom(f.server.ip, tftpPort), listener, []byte("\x00\x01file\x00octet\x00"))
}

// fromNewPort returns a sender with a socket of its own.
func (s *site) fromNewPort(h *host, to netip.AddrPort) sender {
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
	s.expectDrop("TFTP data to another port "+f.name, s.fromNewPort(f.server, nextPort(seen)), f.client)
	s.expectDrop("TFTP data from another host "+f.name, s.fromNewPort(f.bystander, seen), f.client)
	transfer := s.openUDP(f.server, 0) // the server responds from a new port (RFC 1350)
	for block := range byte(2) {
		source := s.expectDatagram("TFTP data "+f.name, transfer, seen, client, append([]byte{0, 3, 0, block + 1}, make([]byte, 512)...))
		if from := s.expectDatagram("TFTP acknowledgement "+f.name, client, source, transfer, []byte{0, 4, 0, block + 1}); from != seen {
			s.t.Errorf("TFTP %s: the request came from %s, the acknowledgement from %s", f.name, seen, from)
		}
	}
}

func helpersOff(s *site) {
	s.must(s.Stop())
	s.Args = append(s.Args, "--conntrack-helpers=false")
	s.must(s.Start(s.ctx))
	s.WaitHealthy(s.ctx)
	for i, f := range s.addFileTransfers(layoutPair{vxlan, vxlanOnBrInt}) {
		client, server := f.openFTP(f.server.ip)
		told := f.announce(f.client, client, server, ftpActive)
		if told.Addr() != f.client.ip {
			s.t.Errorf("active FTP %s: the server is told %s, want %s", f.name, told, f.client.ip)
		}
		f.expectClosed(f.server, netip.AddrPortFrom(f.source, told.Port()))
		if told = f.announce(f.server, server, client, ftpPassive); i == 0 { // this client may connect anywhere
			f.expectData("passive", f.client, told)
		} else {
			f.expectClosed(f.client, told)
		}
		_, seen := f.requestTFTP()
		s.expectDrop("TFTP data "+f.name, s.fromNewPort(f.server, seen), f.client)
	}
}
