package reconcile

import (
	"net/netip"
	"testing"
	"time"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/internal/simtest"
	"kvnet/southbound/openflow/oftest"
	"kvnet/southbound/packet"
	"kvnet/southbound/reconcile/internal/announce"
)

var (
	ownMAC    = model.FirstExternalMAC
	formerMAC = model.MAC{0xfe, 0, 0, 0, 0, 9}
	address   = netip.MustParseAddr("172.16.0.100")
)

// gateways makes the switches 1 and 2 those of gateways.
func (w *world) gateways() {
	w.t.Helper()
	rev := w.db.Snapshot().Revision() + 1
	var ev []state.Event
	for d, name := range map[model.DPID]string{1: "gw1", 2: "gw2"} {
		ev = append(ev, state.Event{Kind: model.KindNode, Key: name, Object: &model.Node{
			Meta: model.Meta{Created: rev, Modified: rev}, Hostname: name, Type: model.NodeGateway, IntegrationBridge: model.DeviceID(d.String()),
		}})
	}
	if err := w.db.Apply(rev, ev); err != nil {
		w.t.Fatal(err)
	}
}

// addressRule answers for the address on a switch.
func addressRule(t *testing.T, d model.DPID) flow.Rule {
	r := responderRule(t, d, address.String())
	r.Announce.Frame = string(packet.GratuitousFrame(ownMAC, address))
	return r
}

// sent counts the ARP packets of a kind that left a switch.
func sent(s *oftest.Switch, kind func(packet.ARP) bool) (n int) {
	for _, p := range s.PacketOuts() {
		if a, err := packet.ParseARP(p.Frame); err == nil && kind(a) {
			n++
		}
	}
	return n
}

func isQuestion(a packet.ARP) bool {
	return a.Op == packet.ARPRequest && a.SenderIP.IsUnspecified() && a.SenderMAC == ownMAC && a.TargetIP == address
}

func isDefence(a packet.ARP) bool {
	return a.Op == packet.ARPRequest && a.SenderIP == address && a.TargetIP == address && a.SenderMAC == ownMAC
}

// A gateway was cut off, and its address has moved. It may answer until its rules are
// gone.
func TestAnAddressIsDefendedUntilTheFormerGatewayIsClean(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, nil)
		w.gateways()
		s1, s2 := oftest.New(1, "p1"), w.connect(oftest.New(2, "p1"))
		s1.Connect(t, w.addr)
		w.want("base", rule(t, 1, drop1))
		w.want("a", addressRule(t, 1))
		w.settled()
		s1.Disconnect()
		until(t, "it is cut off", func() bool { return !w.db.Snapshot().Switch(1).Connected })
		w.want("a", addressRule(t, 2))
		until(t, "the address is asked for again and again", func() bool { return sent(s2, isQuestion) >= 2 })
		if sent(s2, isDefence) != 0 {
			t.Error("the address is defended against nobody")
		}
		// An answer about something else is not from a rival.
		answer := packet.ARP{SenderMAC: formerMAC, SenderIP: peer, TargetMAC: ownMAC, TargetIP: netip.IPv4Unspecified()}
		s2.PacketIn(1, 31, 0, packet.ReplyFrame(answer))
		answer.SenderIP = address
		s2.PacketIn(1, 31, 0, packet.ReplyFrame(answer))
		until(t, "the address is defended", func() bool { return sent(s2, isDefence) == defences })

		s1.Connect(t, w.addr)
		holds(t, s1, drop1)
		until(t, "it is defended once more when the former rules are gone", func() bool { return sent(s2, isDefence) >= 2*defences })
		before := sent(s2, isQuestion)
		time.Sleep(2 * announce.ProbeInterval)
		if n := sent(s2, isQuestion); n > before+1 {
			t.Errorf("the address was asked for %d times more though no other gateway can have it", n-before)
		}
	})
}

// defences is how often an address is announced after a conflict.
const defences = 4

var peer = netip.MustParseAddr("172.16.0.1")

func TestNobodyAsksWhileAllGatewaysAreClean(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, nil)
		w.gateways()
		s1, s2 := w.connect(oftest.New(1, "p1")), w.connect(oftest.New(2, "p1"))
		w.want("base", rule(t, 1, drop1), rule(t, 2, drop1))
		w.want("a", addressRule(t, 1))
		w.settled()
		time.Sleep(announce.ProbeInterval)
		before := sent(s1, isQuestion)
		time.Sleep(2 * announce.ProbeInterval)
		if n := sent(s1, isQuestion) + sent(s2, isQuestion); n > before+1 {
			t.Errorf("%d questions", n)
		}
	})
}

// A silent switch can't acknowledge anything, so nobody waits for it.
func TestAnnouncementOfAMovedResponderDoesNotWaitForASilentSwitch(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, func(c *Config) { c.WaveTimeout = 50 * time.Millisecond })
		s1, s2 := w.connect(oftest.New(1, "p1")), w.connect(oftest.New(2, "p1"))
		w.want("a", responderRule(t, 1, "172.16.0.100"))
		until(t, "announced from the first", func() bool { return s1.Counts().PacketOuts == 3 })
		w.freeze(s1)
		w.want("a", responderRule(t, 2, "172.16.0.100"))
		until(t, "the responder is on the second", func() bool { return len(s2.Rules()) == 1 })
		quiet(t, s2, 0)
		w.db.SwitchChanged(1, func(sw *model.Switch) { sw.Silent = true })
		until(t, "announced from the second", func() bool { return s2.Counts().PacketOuts == 3 })
		waiting := w.engine.Problems(Filter{})
		if len(waiting) != 1 || waiting[0].Problem.Message != "switch of:0000000000000001 to reconnect" {
			t.Errorf("what waits is %v", waiting)
		}
		w.want("b", rule(t, 1, drop1))
		until(t, "the new rule waits", func() bool { return len(w.engine.Problems(Filter{})) == 2 })
		if got := w.engine.Problems(Filter{WithoutRemovals: true}); len(got) != 1 || got[0].Owner != "w/b" {
			t.Errorf("without removals, what waits is %v", got)
		}
		w.want("b")
		s1.Thaw()
		w.db.SwitchChanged(1, func(sw *model.Switch) { sw.Silent = false })
		holds(t, s1)
		until(t, "nothing waits", func() bool { return len(w.engine.Problems(Filter{})) == 0 })
	})
}
