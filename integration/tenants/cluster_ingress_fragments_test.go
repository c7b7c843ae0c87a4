package tenants

import (
	"bytes"
	"net"
	"net/netip"
	"time"
)

// The rule names no port, because such a rule drops fragments in userspace.
func fragmentedResponses(s *site, l layout) {
	vm := s.addPublishedVM(l, wholeProtocol("UDP"))
	var server *net.UDPConn
	s.must(vm.guest.Bind(func() (err error) {
		server, err = net.ListenUDP("udp4", &net.UDPAddr{Port: udpPort})
		return err
	}))
	defer server.Close()
	client, err := vm.client.Dial(s.within(timeout), "udp", netip.AddrPortFrom(launcherIP, udpPort).String())
	s.must(err)
	defer client.Close()
	s.must(server.SetDeadline(time.Now().Add(timeout)))
	s.must(client.SetDeadline(time.Now().Add(timeout)))

	buffer := make([]byte, 1<<16)
	for _, length := range []int{1, 1400, 3000, 20000} {
		_, err := client.Write([]byte("?"))
		s.must(err)
		_, peer, err := server.ReadFrom(buffer)
		s.must(err)
		response := bytes.Repeat([]byte("x"), length)
		_, err = server.WriteTo(response, peer)
		s.must(err)
		if n, err := client.Read(buffer); err != nil || !bytes.Equal(buffer[:n], response) {
			s.t.Fatalf("a response of %d bytes does not arrive intact: %d bytes, %v", length, n, err)
		}
	}
}
