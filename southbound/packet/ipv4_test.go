package packet

import (
	"bytes"
	"errors"
	"testing"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"
)

func udpFrame(t testing.TB, vlan uint16) (IP, []byte) {
	t.Helper()
	h := IP{Link: Ethernet{Src: gateway, Dst: Broadcast, VLAN: vlan}, Src: snat, Dst: peer, Protocol: 17, TTL: 9, DontFragment: true}
	frame, err := h.Frame(&layers.UDP{SrcPort: 1, DstPort: 2}, []byte("hello"))
	if err != nil {
		t.Fatal(err)
	}
	return h, frame
}

func TestIPv4RoundTrip(t *testing.T) {
	for _, vlan := range []uint16{0, 4095} {
		h, frame := udpFrame(t, vlan)
		d, ok := ParseIPv4(frame)
		if !ok || d.IP != h || len(d.Bytes) != 33 || d.TCP() != nil || d.ICMP() != nil {
			t.Fatalf("parsed %+v as %+v, %v", h, d, ok)
		}
		if udp := d.UDP(); udp == nil || udp.DstPort != 2 || string(udp.Payload) != "hello" {
			t.Errorf("UDP is %+v", udp)
		}
		if wrapped, err := h.Link.WrapIPv4(d.Bytes); err != nil || !bytes.Equal(wrapped, frame) {
			t.Errorf("WrapIPv4 = %x, %v, want %x", wrapped, err, frame)
		}
	}
}

func TestFrameRejectsMissingAddresses(t *testing.T) {
	if frame, err := (IP{}).Frame(&layers.UDP{}, nil); err == nil {
		t.Errorf("built %x", frame)
	}
}

func TestTruncatedDatagramReportsMissingBytes(t *testing.T) {
	_, frame := udpFrame(t, 0)
	if d, ok := ParseIPv4(frame[:ethernetLen+30]); !ok || d.Missing != 3 || d.UDP() != nil {
		t.Errorf("got %+v, %v", d, ok)
	}
}

func TestMalformedUDPIsRejected(t *testing.T) {
	for name, c := range map[string]struct{ offset, value byte }{
		"EtherType": {12, 0x86}, "version": {14, 0x65}, "short header": {14, 0x44}, "long header": {14, 0x4f},
		"first fragment": {20, 0x20}, "later fragment": {21, 1},
		"zero UDP length": {39, 0}, "short UDP length": {39, 7}, "long UDP length": {39, 14},
	} {
		_, frame := udpFrame(t, 0)
		frame[c.offset] = c.value
		if d, ok := ParseIPv4(frame); ok && d.UDP() != nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func TestOtherARPAddressTypesAreRejected(t *testing.T) {
	for offset := ethernetLen; offset < ethernetLen+6; offset++ {
		for flip := 1; flip < 256; flip++ {
			frame := RequestFrame(gateway, snat, peer)
			frame[offset] ^= byte(flip)
			if _, err := ParseARP(frame); !errors.Is(err, ErrNotARP) {
				t.Fatalf("%x: %v", frame, err)
			}
		}
	}
}

func FuzzParseIPv4(f *testing.F) {
	for protocol, transport := range map[uint8]gopacket.SerializableLayer{1: &layers.ICMPv4{}, 6: &layers.TCP{}, 17: &layers.UDP{}} {
		frame, err := IP{Src: snat, Dst: peer, Protocol: protocol}.Frame(transport, make([]byte, 40))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(frame)
		f.Add(Tagged(frame, 7))
	}
	f.Fuzz(func(t *testing.T, frame []byte) {
		d, ok := ParseIPv4(frame)
		if !ok {
			return
		}
		if d.Missing < 0 || !bytes.Contains(frame, d.Bytes) || !bytes.HasSuffix(d.Bytes, d.Payload) {
			t.Errorf("inconsistent datagram %+v", d)
		}
		if (d.TCP() != nil || d.UDP() != nil || d.ICMP() != nil) && len(d.Payload) < 8 {
			t.Errorf("a transport header in %d bytes", len(d.Payload))
		}
	})
}
