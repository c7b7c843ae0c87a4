package agent

import (
	"bytes"
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
	"kvnet/model"
)

// These tests change what WireGuard remembers about a peer.

func TestEncryptionKeepsAReplacedKeyOutAfterARestore(t *testing.T) {
	harness.Long(t)
	s, red, c := newEncryptedSite(t)
	restore := s.BackUp()
	a := s.Agents[w2]
	a.Kill()
	s.NoError(os.Remove(a.Path("agent/wireguard.key")))
	a.Start()
	a.WaitPage("/readyz", "")
	key := s.Shell(w2, "wg show kvnet-wg public-key")
	s.WaitOutput(w1, "wg show kvnet-wg peers", key)
	c.expectTunnel(red, true, "with a new key")

	pings := s.pingAcross(red.vm1, vm2IP)
	reconnect := s.cutControl(w2)
	restore()
	time.Sleep(30 * time.Second) // the agent of w1 has the restored settings by then
	if got := s.Shell(w1, "wg show kvnet-wg peers"); got != key {
		t.Errorf("w1 accepts the key %q, want %q", got, key)
	}
	reconnect()
	s.waitFindings(unreadHost, 0)
	c.expectTunnel(red, true, "after the node's return")
	s.expectAllAnswered(pings)
}

func TestEncryptionFollowsTheDataIPToAnotherNIC(t *testing.T) {
	harness.Long(t)
	s, red, c := newEncryptedSite(t)
	addresses := map[string]string{w1: "10.0.1.11", w2: "10.0.1.12"}
	for _, node := range s.Workers {
		s.Shell(node, "ip link add link mgmt second up type vlan id 2; ip address add dev second "+addresses[node]+"/24")
		// The delay keeps packets from the former address in flight.
		s.Shell(node, "tc qdisc add dev eth0 root netem delay 100ms")
	}
	moving := s.pingAcross(red.vm1, vm2IP)
	defer s.pingAcross(red.vm2, vm1IP).Stop()
	for _, node := range s.Workers {
		s.setDataIP(node, addresses[node])
		s.WaitOutput(node, "ip route show table 8186", addresses[node])
		time.Sleep(4 * time.Second) // more than a round of the peer's agent
		c.expectTunnel(red, true, "after the move of "+node)
	}

	pings := s.pingAcross(red.vm1, vm2IP)
	c.nft("insert rule bridge cables count ip daddr 10.0.0.0/24 drop") // the former network fails
	time.Sleep(5 * time.Second)
	s.expectAllAnswered(pings)
	t.Log("through both moves:", moving.Stop())
	c.expectEncrypted("on the second NIC")
}

// WireGuard sends from the NIC's address, so the agents correct the endpoints in every round.
func TestEncryptionLosesNothingWithTheDataIPOnTheLoopback(t *testing.T) {
	harness.Long(t)
	s := newWireGuardSite(t, lab.BareConfig{Workers: 2}, encryptTunnels)
	for i, node := range s.Workers {
		s.Shell(node, fmt.Sprintf("ip address flush dev eth0; ip address add 10.0.0.%d/24 dev eth0; ip link set lo up; ip address add 10.0.0.%d/32 dev lo", 111+i, 11+i))
	}
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	s.waitEncryption(model.EncryptionRequire, 0)
	c := s.watchCables()
	pings := s.pingAcross(s.addTenant(1).vm1, vm2IP)
	time.Sleep(20 * time.Second)
	s.expectAllAnswered(pings)
	c.expectEncrypted("in the whole test")
}

// machineClock returns a function that steps the clock until the test ends. Namespaces share the kernel's clock, so
// the test must not be parallel, and is skipped unless the kernel itself says that it is User-Mode Linux.
func machineClock(t *testing.T) (step func(time.Duration)) {
	t.Helper()
	testenv.Need(t, testenv.VirtualClock)
	if cpu, err := os.ReadFile("/proc/cpuinfo"); err != nil || !bytes.Contains(cpu, []byte("vendor_id\t: User Mode Linux\n")) {
		t.Skip("only the clock of User-Mode Linux may step")
	}
	add := func(d time.Duration) {
		if err := syscall.Settimeofday(new(syscall.NsecToTimeval(time.Now().Add(d).UnixNano()))); err != nil {
			t.Fatalf("step the clock: %v", err)
		}
	}
	return func(d time.Duration) {
		add(d)
		t.Cleanup(func() { add(-d) })
	}
}

func TestEncryptionRecoversWhenAllClocksStepBack(t *testing.T) {
	harness.Long(t)
	stepClock := machineClock(t)
	s, red, c := newEncryptedSite(t)
	// A node that gets no response begins a handshake, whose date its peer remembers.
	forward := s.pingAcross(red.vm1, vm2IP)
	backward := s.pingAcross(red.vm2, vm1IP)
	for _, node := range s.Workers {
		s.Shell(node, dropIn("inet", "input", "udp dport 8186"))
		time.Sleep(22 * time.Second)
		s.Shell(node, "nft delete table inet fault")
		time.Sleep(6 * time.Second) // for the next attempt
		c.expectTunnel(red, true, "after a handshake of "+node)
	}
	forward.Stop()
	backward.Stop()

	pings, err := probe.StartPing(red.vm1.NS, vm2IP, time.Second)
	s.NoError(err)
	stepClock(-8 * time.Hour)
	time.Sleep(210 * time.Second) // outlasts a session of WireGuard
	r := pings.Stop()
	t.Log(r)
	const mostLost = 2*3 + 5 // two rounds of the agent, and a repeated handshake
	if r.Answered == 0 || len(r.Lost) > mostLost {
		t.Errorf("traffic has stopped for more than %d s", mostLost)
	}
	c.expectTunnel(red, true, "after the step")
}
