package tenants

import (
	"bytes"
	"net"
	"net/netip"
	"time"

	"kvnet/integration/internal/testsite"
)

// The rule names no port, because such a rule drops fragments in userspace.
func fragmentedResponses(s *site, l layout) {
	vm := s.addPublishedVM(l, wholeProtocol("UDP"))
	var server *net.UDPConn
	s.NoError(vm.guest.Bind(func() (err error) {
		server, err = net.ListenUDP("udp4", &net.UDPAddr{Port: testsite.UDPPort})
		return err
	}))
	defer server.Close()
	client, err := vm.client.Dial(s.Within(timeout), "udp", netip.AddrPortFrom(launcherIP, testsite.UDPPort).String())
	s.NoError(err)
	defer client.Close()
	s.NoError(server.SetDeadline(time.Now().Add(timeout)))
	s.NoError(client.SetDeadline(time.Now().Add(timeout)))

	buffer := make([]byte, 1<<16)
	for _, length := range []int{1, 1400, 3000, 20000} {
		_, err := client.Write([]byte("?"))
		s.NoError(err)
		_, peer, err := server.ReadFrom(buffer)
		s.NoError(err)
		response := bytes.Repeat([]byte("x"), length)
		_, err = server.WriteTo(response, peer)
		s.NoError(err)
		if n, err := client.Read(buffer); err != nil || !bytes.Equal(buffer[:n], response) {
			s.T.Fatalf("a response of %d bytes does not arrive intact: %d bytes, %v", length, n, err)
		}
	}
}
