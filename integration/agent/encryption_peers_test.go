package agent

import (
	"os"
	"testing"
	"time"

	"kvnet/integration/harness"
)

// These tests change what WireGuard remembers about a peer.

func TestEncryptionKeepsAReplacedKeyOutAfterARestore(t *testing.T) {
	harness.Long(t)
	s, red, c := newEncryptedSite(t)
	restore := s.backUp()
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
