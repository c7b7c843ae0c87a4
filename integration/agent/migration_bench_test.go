package agent

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"kvnet/integration/internal/testbed"
	"kvnet/model"
)

// cpuTime returns what a node's agent has used so far.
func (s *site) cpuTime(node string) time.Duration {
	s.T.Helper()
	const tick = 10 * time.Millisecond
	ticks, err := strconv.Atoi(s.Shell(node, fmt.Sprintf("set -- $(cat /proc/%d/stat); echo $((${14} + ${15}))", s.Agents[node].Cmd.Process.Pid)))
	s.NoError(err)
	return time.Duration(ticks) * tick
}

func newCopyBench(t testing.TB) (s *migrationSite, vm, peer *card) {
	t.Helper()
	s = newMigrationSite(t)
	s.StartAgentsOn(s.Nodes())
	n := s.addNetwork(1, "10.10.0.0/24")
	vm = s.addVM(n, 11, w1)
	peer = s.addVM(n, 12, bystander)
	s.settle()
	return s, vm, peer
}

// BenchmarkCopyOfIdleConnections shows whether 10,000 idle connections survive a migration. It needs DATAPATH=kernel CLOCK=real.
func BenchmarkCopyOfIdleConnections(b *testing.B) {
	s, vm, peer := newCopyBench(b)
	sessions := make([]session, 10_000)
	for i := range sessions {
		sessions[i] = s.openTCP(model.Families[i%2], vm, clientPort+i, peer, servicePort)
	}
	s.migrate(w1, w2, func() {}, vm)
	s.serversSpeakFirst(sessions)
	b.Logf("all %d connections have survived", len(sessions))
}

// BenchmarkCopyOfALargeZone measures the agents' CPU time while they copy 100,000 entries. It needs the same.
func BenchmarkCopyOfALargeZone(b *testing.B) {
	const entries, goal = 100_000, 1.0 / 3
	s, vm, peer := newCopyBench(b)
	s.Shell(w1, keepUDP)
	s.Update("security-group", peer.name, testbed.GroupBody(peer.name)) // it logs nothing
	for s.sysctl(w1, "nf_conntrack_count") < entries {
		s.openUDP(vm.ns, peer.ip, 1024, entries/10)
	}
	measure := func(what string) {
		before := map[string]time.Duration{}
		for node := range s.Agents {
			before[node] = s.cpuTime(node)
		}
		time.Sleep(time.Minute)
		for _, node := range []string{w1, w2, bystander} {
			cores := (s.cpuTime(node) - before[node]).Minutes()
			memory := s.Shell(node, fmt.Sprintf("grep VmHWM /proc/%d/status", s.Agents[node].Cmd.Process.Pid))
			b.Logf("%s, the agent of %s: %.3f cores, %d entries, %s", what, node, cores, s.sysctl(node, "nf_conntrack_count"), memory)
			if cores > goal {
				b.Error("the goal is missed")
			}
		}
	}
	measure("before")
	s.plug(w2, vm)
	measure("while copying")
	began := time.Now()
	s.handOver(w2, vm)
	s.waitLog(s.Agents[w2].Path("agent.log"), "missing=0")
	b.Logf("the last copy is complete %v after the handover", time.Since(began))
}
