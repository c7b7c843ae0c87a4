package agent

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/model"
)

const (
	notCopied   = "not all connections were copied"
	copyTimeout = 35 * time.Second
)

// expectEntries waits until a worker has a number of entries with servicePort in all zones.
func (s *migrationSite) expectEntries(worker string, want int) {
	s.T.Helper()
	s.Eventually("the conntrack entries of "+worker, func() error {
		entries := s.Shell(worker, fmt.Sprintf("ovs-appctl dpctl/dump-conntrack | grep -w dport=%d || true", servicePort))
		if strings.Count(entries, "zone=") != want {
			return fmt.Errorf("want %d, got\n%s", want, entries)
		}
		return nil
	})
}

// expectEnded lets both ends send. The marker is a connection on the same path.
func (s *migrationSite) expectEnded(sessions, marker []session) {
	s.T.Helper()
	var ends []net.Conn
	for _, x := range sessions {
		ends = append(ends, x.server, x.client)
	}
	for _, end := range ends {
		_, err := io.WriteString(end, "revoked")
		s.NoError(err)
	}
	s.serversSpeakFirst(marker)
	for _, end := range ends {
		s.NoError(end.SetReadDeadline(time.Now().Add(100 * time.Millisecond)))
		if _, err := end.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			s.T.Errorf("%s still gets %s from %s: %v", end.LocalAddr(), end.LocalAddr().Network(), end.RemoteAddr(), err)
		}
	}
}

func TestMigratedConnectionsKeepTheirTenantAndDirection(t *testing.T) {
	t.Parallel()
	s := newMigrationSite(t)
	s.StartAgentsOn(s.Nodes())
	red := s.addNetwork(1, "10.10.0.0/24")
	storage := s.addNetwork(2, "10.20.0.0/24")
	blue := s.addNetwork(3, red.CIDR)
	redVM := s.addVM(red, 11, w1)
	redPeer := s.addVM(red, 12, bystander)
	neighbour := s.addVM(red, 13, w1)
	secondCard := s.addCard(redVM.ns, storage, 11, w1)
	storagePeer := s.addCard(redPeer.ns, storage, 12, bystander)
	blueVM := s.addVM(blue, 11, w1)
	bluePeer := s.addVM(blue, 12, bystander)
	s.settle()

	// The tenants have the same addresses and ports, in opposite directions.
	outbound := s.openAll(redVM, servicePort, redPeer, servicePort)
	inbound := s.openAll(bluePeer, servicePort, blueVM, servicePort)
	local := s.openAll(redVM, clientPort, neighbour, servicePort)
	second := s.openAll(secondCard, clientPort, storagePeer, servicePort)
	all := slices.Concat(outbound, inbound, local, second)
	var young []session
	s.migrate(w1, w2, func() {
		young = []session{s.openTCP(model.IPv4, secondCard, clientPort+1, storagePeer, servicePort)}
		s.serversSpeakFirst(young) // the target refuses its copy of this, and must not log that
	}, redVM, secondCard)
	all = append(all, young...)
	s.expectEntries(w1, len(inbound)+len(local))
	s.expectEntries(w2, len(all)-len(inbound))
	s.serversSpeakFirst(all)

	s.plug(w1, redVM) // a migration that is aborted
	s.expectEntries(w1, len(inbound)+len(local)+len(outbound))
	s.unplug(w1, redVM)
	s.migrate(w1, w2, func() {}, blueVM)
	s.expectEntries(w1, len(local))
	s.serversSpeakFirst(all)
	for _, worker := range []string{w1, w2} {
		if lines := s.Shell(worker, "grep '^{.*destinationPort' "+s.Agents[worker].Path("agent.log")+" || true"); lines != "" {
			t.Errorf("%s has logged\n%s", worker, lines)
		}
	}

	s.Update("security-group", blueVM.name, blueVM.group())
	s.settle()
	s.expectEnded(inbound, outbound)
	s.Create(s.Ctx, "firewall-policy", testbed.Object{
		"name": "no-egress", "priority": 1, "action": "Deny", "ports": []string{redVM.mac}, "rules": []testbed.Object{{"direction": "egress"}},
	})
	s.settle()
	s.expectEnded(slices.Concat(outbound, local), second)
	s.WaitOutput(w2, "grep '^{.*destinationPort' "+s.Agents[w2].Path("agent.log")+" || true", `"policy":"no-egress"`)
	if !testing.Short() {
		time.Sleep(copyTimeout)
	}
	s.waitFindings(notCopied, 0)
}

// The target knows these connections as its own VM's, from a client elsewhere.
func TestMigratedClientsJoinTheirServer(t *testing.T) {
	t.Parallel()
	s := newMigrationSite(t)
	s.StartAgentsOn(s.Nodes())
	n := s.addNetwork(1, "10.10.0.0/24")
	vm, peer := s.addVM(n, 11, w1), s.addVM(n, 12, w2)
	s.settle()
	sessions := slices.Concat(s.openAll(vm, clientPort, peer, servicePort), s.openAll(peer, clientPort, vm, servicePort))
	s.migrate(w1, w2, func() {}, vm)
	marked := fmt.Sprintf(`echo "$(ovs-appctl dpctl/dump-conntrack | grep -w dport=%d | grep -c mark=) marked"`, servicePort)
	s.WaitOutput(w2, marked, fmt.Sprint(len(sessions), " marked"))
	s.serversSpeakFirst(sessions)
}

// sctpEnd sends chunks of SCTP (RFC 9260) from a raw socket.
type sctpEnd struct {
	net.Conn
	port uint16 // also its verification tag
}

const (
	sctpData       = 0
	sctpInit       = 1
	sctpInitAck    = 2
	sctpCookieEcho = 10
	sctpCookieAck  = 11
)

func (s *migrationSite) openSCTP(from, to *card, port uint16) sctpEnd {
	s.T.Helper()
	conn, err := from.ns.Dial(s.Ctx, "ip4:132", to.ip.String())
	s.NoError(err)
	s.T.Cleanup(func() { conn.Close() })
	return sctpEnd{conn, port}
}

func (e sctpEnd) send(to sctpEnd, chunk byte) error {
	packet := make([]byte, 32)
	binary.BigEndian.PutUint16(packet, e.port)
	binary.BigEndian.PutUint16(packet[2:], to.port)
	if chunk != sctpInit {
		binary.BigEndian.PutUint32(packet[4:], uint32(to.port))
	}
	copy(packet[12:], []byte{chunk, 0, 0, 20})
	binary.BigEndian.PutUint32(packet[16:], uint32(e.port))
	binary.LittleEndian.PutUint32(packet[8:], crc32.Checksum(packet, crc32.MakeTable(crc32.Castagnoli)))
	_, writeErr := e.Write(packet)
	deadlineErr := to.SetReadDeadline(time.Now().Add(timeout))
	_, readErr := to.Read(make([]byte, 100))
	return errors.Join(writeErr, deadlineErr, readErr)
}

func TestMigratedFTPAndSCTPAndAddresslessPortsContinue(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := newMigrationSite(t)
	s.StartAgentsOn(s.Nodes())
	n := s.addNetwork(1, "10.10.0.0/24")
	vm := s.addVM(n, 11, w1)
	peer := s.addVM(n, 12, bystander)
	s.Update("security-group", peer.name, peer.group(testbed.Object{"direction": "ingress"}))
	lan := s.addNetwork(2, "10.20.0.0/24")
	addressless := s.addCard(vm.ns, lan, 11, w1)
	lanPeer := s.addCard(peer.ns, lan, 12, bystander)
	port := testbed.PortBody(addressless.name, lan.ID, addressless.mac, "", "", addressless.name)
	delete(port, "ipAddress")
	s.Delete("port", addressless.mac)
	s.Create(s.Ctx, "port", port)
	s.settle()

	control := s.openTCP(model.IPv4, vm, clientPort, peer, 21)
	s.serversSpeakFirst([]session{control})
	transfer := func(port int) session {
		s.NoError(tell(control.client, control.server, fmt.Sprintf("PORT 10,10,0,11,%d,%d", port>>8, port&0xff)))
		return s.openTCP(model.IPv4, peer, 0, vm, port)
	}
	download := transfer(clientPort + 1)
	client := s.openSCTP(vm, peer, clientPort)
	service := s.openSCTP(peer, vm, servicePort)
	s.NoError(errors.Join(client.send(service, sctpInit), service.send(client, sctpInitAck), client.send(service, sctpCookieEcho), service.send(client, sctpCookieAck)))

	idle := s.openTCP(model.IPv4, addressless, clientPort, lanPeer, servicePort)

	s.migrate(w1, w2, func() {}, vm, addressless)
	s.serversSpeakFirst([]session{idle})
	s.clientsSpeakFirst([]session{download, transfer(clientPort + 2)})
	s.NoError(errors.Join(service.send(client, sctpData), client.send(service, sctpData)))
}
