package agent

import (
	"slices"
	"testing"
	"time"

	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
)

func TestEncryptionRepeatsAtOnceAHandshakeThatBothEndsHaveStarted(t *testing.T) {
	testenv.Need(t, testenv.VirtualClock) // it asserts a time, which needs the virtual clock
	testenv.Alone(t)
	s := newWireGuardSite(t, lab.BareConfig{Workers: 2}.IPv6Only(), encryptTunnels)
	s.StartAgentsOn(s.Nodes())
	for _, node := range s.Nodes() {
		s.WaitOutput(node, "wg show kvnet-wg || true", "latest handshake")
	}
	for _, node := range s.Nodes() {
		s.Agents[node].Kill()
		s.Shell(node, loseLink+"; tc qdisc add dev eth0 root netem delay 50ms") // each initiation leaves before the other arrives
	}
	var cables []*probe.Capture // each has what one node sends
	for _, node := range s.Nodes() {
		cable, err := probe.StartCapture(s.Bare.Bare.Flat().Underlay(node))
		s.NoError(err)
		cables = append(cables, cable)
	}
	for _, node := range s.Nodes() {
		s.Agents[node].Start()
	}
	time.Sleep(7 * time.Second)
	var frames []probe.Frame
	for _, cable := range cables {
		sent, err := cable.Stop()
		s.NoError(err)
		frames = append(frames, sent...)
	}
	slices.SortFunc(frames, func(a, b probe.Frame) int { return a.Time.Compare(b.Time) })

	// The first byte of a message of WireGuard is its type.
	const initiation, response, data = 1, 2, 4
	first, responders := map[byte]time.Time{}, map[string]bool{}
	for _, f := range frames {
		udp, ok := f.Packet().TransportLayer().(*layers.UDP)
		if !ok || udp.DstPort != 8186 {
			continue
		}
		kind := udp.Payload[0]
		if first[kind].IsZero() {
			first[kind] = f.Time
		}
		if kind == response && first[data].IsZero() {
			responders[f.Packet().NetworkLayer().NetworkFlow().Src().String()] = true
		}
	}
	if len(responders) != 2 {
		t.Fatalf("the initiations have not crossed: only %v have responded", responders)
	}
	stall := first[data].Sub(first[initiation])
	t.Logf("the first data follow the first initiation after %s", stall)
	if stall < 0 || stall > time.Second {
		t.Error("the nodes have waited for WireGuard to repeat the handshake")
	}
}
