package agent

import (
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvnet/model"
)

// Pausing a process widens the moments around a handover in which a node sees a response but not its request.
func TestMigratedResponsesAreNotLoggedAsRequests(t *testing.T) {
	t.Parallel()
	s := newMigrationSite(t)
	s.StartAgentsOn(s.Nodes())
	n := s.addNetwork(1, "10.10.0.0/24")
	vm := s.addVM(n, 11, w1)
	peer := s.addVM(n, 12, bystander)
	laterPeer := s.addVM(n, 13, bystander)
	s.settle()
	s.plug(w2, vm)
	s.settle()

	// The target lacks the connections that are younger than the previous snapshot.
	source := s.Agents[w1].Cmd.Process
	s.NoError(source.Signal(syscall.SIGSTOP))
	before := s.openAll(vm, clientPort, peer, servicePort)

	// The source gets the responses to later ones, until the leader has moved the port binding.
	s.NoError(s.Server.Signal(syscall.SIGSTOP))
	s.handOver(w2, vm)
	time.Sleep(200 * time.Millisecond)
	after := s.openAll(vm, clientPort+1, laterPeer, servicePort)
	s.NoError(s.Server.Signal(syscall.SIGCONT))
	s.settle()

	senders := []net.Conn{s.dial(peer, net.UDPAddrFromAddrPort(peer.at(model.IPv4, 0)), vm.at(model.IPv4, 161))}
	for _, x := range before {
		senders = append(senders, x.server)
	}
	for _, conn := range senders {
		_, err := io.WriteString(conn, "event\r\n")
		s.NoError(err)
	}
	time.Sleep(200 * time.Millisecond)
	s.NoError(source.Signal(syscall.SIGCONT))
	s.settle()
	s.unplug(w1, vm)
	s.serversSpeakFirst(after)

	time.Sleep(8 * time.Second) // agents delay such lines
	lines := func(worker string) string {
		return s.Shell(worker, "grep '^{' "+s.Agents[worker].Path("agent.log")+" || true")
	}
	if got := lines(w1); strings.Contains(got, "verdict") || !strings.Contains(got, `"reason":"migration"`) {
		t.Errorf("the source has logged\n%s\nwant only a count of lost lines", got)
	}
	if got := lines(w2); strings.Count(got, "verdict") != 1 || !strings.Contains(got, `"destinationPort":161`) {
		t.Errorf("the target has logged\n%s\nwant only the request to port 161", got)
	}
}
