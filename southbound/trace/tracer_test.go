package trace

import (
	"net/netip"
	"testing"

	"kvnet/southbound/flow"
)

// Package explain compares traces with Open vSwitch. These tests are about rules that kvnet never has.

// mirror sends what leaves by port 3 back in by port 1.
type mirror struct{}

func (mirror) Follow(b *Bridge, out Port, p Packet) Hop {
	if out.Number == 3 {
		return Hop{Bridge: b, In: b.Ports[0], Packet: p}
	}
	return Hop{}
}

var syn = Packet{Protocol: flow.ProtoTCP, TCPFlags: flow.TCPSyn, Src: netip.MustParseAddr("10.0.0.1"), Dst: netip.MustParseAddr("10.0.0.2"), SrcPort: 5, DstPort: 80}

func bridgeOf(t *testing.T, rules ...string) *Bridge {
	b := &Bridge{Ports: []Port{{Number: 1}, {Number: 2}, {Number: 3}}, Groups: map[uint32]flow.Group{1: {Buckets: []flow.Bucket{{Actions: []flow.Action{flow.ToGroup{ID: 1}}}}}}}
	for _, text := range rules {
		r, err := flow.ParseRule(text)
		if err != nil {
			t.Fatal(err)
		}
		b.Rules = append(b.Rules, Rule{Rule: r})
	}
	return b
}

func TestEveryTraceEnds(t *testing.T) {
	for actions, want := range map[string]End{
		"resubmit(,1),resubmit(,1)": Loop, "output:3,output:3": Loop, "group:1": Loop,
		"output:1": Dropped, "group:2": Dropped, "output:9": NoPort, "IN_PORT": Arrived, "CONTROLLER:128": Controller,
	} {
		b := bridgeOf(t, "table=0,priority=0,actions=goto_table:1", "table=1,priority=0,actions="+actions)
		if got := New(mirror{}).Trace(b, b.Ports[0], syn)[0].End; got != want {
			t.Errorf("%s: end %d, want %d", actions, got, want)
		}
	}
}

func TestOnlyTheAnswerOfACommittedConnectionIsTranslatedBack(t *testing.T) {
	b := bridgeOf(t, "table=0,priority=1,ip,in_port=1,actions=ct(commit,zone=7,nat(src=192.0.2.1:1024-2048)),output:2",
		"table=0,priority=1,ip,in_port=2,actions=ct(table=1,zone=7,nat)", "table=1,priority=1,ct_state=+est+rpl+trk,ip,actions=output:1")
	tracer := New(mirror{})
	out := tracer.Trace(b, b.Ports[0], syn)[0].Packet
	if back := tracer.Trace(b, b.Ports[1], out.Answer())[0]; out.Source() != "192.0.2.1:1024" || back.End != Arrived || back.Packet != syn.Answer().withTTL() {
		t.Errorf("%s leaves, and %s ends with %d", out, back.Packet, back.End)
	}
	if back := New(mirror{}).Trace(b, b.Ports[1], out.Answer())[0]; back.End != Dropped {
		t.Errorf("an answer without a request ends with %d", back.End)
	}
}

func TestConnectionKeepsTheMarkOfItsLastCommit(t *testing.T) {
	b := bridgeOf(t, "table=0,priority=1,ip,in_port=1,actions=move:NXM_NX_PKT_MARK[]->NXM_NX_REG1[],ct(commit,exec(move:NXM_NX_REG1[]->NXM_NX_CT_MARK[])),ct(commit),output:2",
		"table=0,priority=1,ip,in_port=2,actions=ct(table=1)", "table=1,priority=1,ct_mark=0x5,actions=output:1", "table=1,priority=1,ct_mark=0,actions=CONTROLLER:128")
	tracer := New(mirror{})
	for mark, want := range map[uint32]End{5: Arrived, 6: Dropped, 0: Controller} {
		request := syn
		request.PktMark = mark
		tracer.Trace(b, b.Ports[0], request)
		if got := tracer.Trace(b, b.Ports[1], syn.Answer())[0].End; got != want {
			t.Errorf("mark %d: end %d, want %d", mark, got, want)
		}
	}
}

func TestTunnelSourceVLANAndMulticastBitAreRead(t *testing.T) {
	b := bridgeOf(t, "table=0,priority=1,tun_src=192.0.2.0/24,actions=move:NXM_OF_VLAN_TCI[0..11]->NXM_NX_PKT_MARK[0..11],move:NXM_OF_ETH_DST[40]->NXM_NX_PKT_MARK[16],output:2")
	p := syn
	if got := New(mirror{}).Trace(b, b.Ports[0], p)[0].End; got != Dropped {
		t.Errorf("without a tunnel: end %d", got)
	}
	p.TunSrc, p.VLAN, p.EthDst[0] = netip.MustParseAddr("192.0.2.7"), 0x64, 1
	if got := New(mirror{}).Trace(b, b.Ports[0], p)[0].Packet.PktMark; got != 0x10064 {
		t.Errorf("pkt_mark is %#x", got)
	}
}

func TestTTLIsMatchedAndDecrementedUntilItExpires(t *testing.T) {
	b := bridgeOf(t, "table=0,priority=2,ip,nw_ttl=9,actions=CONTROLLER:128", "table=0,priority=1,ip,actions=dec_ttl,goto_table:1", "table=1,priority=0,actions=output:2")
	for _, c := range []struct {
		sent, left uint8
		end        End
	}{{0, 63, Arrived}, {2, 1, Arrived}, {1, 1, Dropped}, {9, 9, Controller}} {
		p := syn
		p.TTL = c.sent
		if got := New(mirror{}).Trace(b, b.Ports[0], p)[0]; got.End != c.end || got.Packet.TTL != c.left {
			t.Errorf("TTL %d: end %d with TTL %d", c.sent, got.End, got.Packet.TTL)
		}
	}
}

func TestLengthCheckWritesOnlyBitZero(t *testing.T) {
	b := bridgeOf(t, "table=0,priority=0,actions=load:0x3->NXM_NX_REG1[],check_pkt_larger(1514)->NXM_NX_REG1[0],goto_table:1",
		"table=1,priority=0,reg1=0x2,actions=output:2", "table=1,priority=0,reg1=0x3,actions=CONTROLLER:128")
	for length, want := range map[uint16]End{1514: Arrived, 1515: Controller} {
		p := syn
		p.Length = length
		if got := New(mirror{}).Trace(b, b.Ports[0], p)[0].End; got != want {
			t.Errorf("%d bytes: end %d, want %d", length, got, want)
		}
	}
}

func TestPortOfAResubmitCountsOnlyForItsLookup(t *testing.T) {
	b := bridgeOf(t, "table=0,priority=0,actions=resubmit(2,1)", "table=1,priority=0,in_port=2,actions=goto_table:2", "table=2,priority=0,in_port=1,actions=output:2")
	if got := New(mirror{}).Trace(b, b.Ports[0], syn)[0]; got.End != Arrived || got.Port.Number != 2 {
		t.Errorf("end %d at port %d", got.End, got.Port.Number)
	}
}
