package securitygroup_test

import (
	"bytes"
	"net/netip"
	"slices"
	"testing"

	"github.com/gopacket/gopacket/layers"

	"kvnet/handlers/internal/handlertest"
	"kvnet/integration/probe"
	"kvnet/model"
	"kvnet/southbound/flow"
	frames "kvnet/southbound/packet"
)

func TestPortSecurityChecksSourceAddressAndARPSender(t *testing.T) {
	t.Parallel()
	onBothKindsOfBridge(t, checksSources)
}

func checksSources(t *testing.T, w1 *worker) {
	c := newTestbed(w1)
	c.Put(&model.Policy{SecurityGroups: model.SecurityGroupsOff, Guard: true})
	c.write(make([]setup, len(bridges)))
	own, peer, foreign := vms[0], vms[1], netip.MustParseAddr("192.168.10.99")
	for _, port := range []struct {
		ip             string
		allowed        []netip.Prefix
		foreignArrives bool
	}{
		{own.String(), nil, false},
		{own.String(), []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0")}, true},
		{"fd00::41", []netip.Prefix{flow.Host(own)}, false},
		{"", nil, true},
	} {
		for network, b := range bridges {
			mac := macOf(network, own)
			p := handlertest.Port(mac[5], b.network, port.ip, "c1")
			p.AllowedAddresses = port.allowed
			c.Put(p)
			c.install()

			udpFrom := func(src netip.Addr) []byte {
				frame, err := frames.IP{
					Link: frames.Ethernet{Src: mac, Dst: macOf(network, peer)}, Src: src, Dst: peer, Protocol: flow.ProtoUDP, TTL: 64,
				}.Frame(&layers.UDP{SrcPort: 1, DstPort: 2}, nil)
				if err != nil {
					t.Fatal(err)
				}
				return frame
			}
			forgedARP := frames.RequestFrame(macOf(network, vms[2]), own, peer)
			copy(forgedARP[6:], mac[:])
			for _, sent := range []struct {
				what    string
				frame   []byte
				arrives bool
			}{
				{"UDP from its address", udpFrom(own), true},
				{"UDP from another address", udpFrom(foreign), port.foreignArrives},
				{"ARP with another sender MAC", forgedARP, false},
			} {
				receiver := c.at(network, peer)
				start := receiver.seen
				c.at(network, own).transmit(sent.frame, nil)
				c.arrivals() // its markers are valid ARP, which must pass
				received, err := receiver.After(t.Context(), start)
				if err != nil {
					t.Fatal(err)
				}
				if got := slices.ContainsFunc(received, func(f probe.Frame) bool { return bytes.Equal(f.Data, sent.frame) }); got != sent.arrives {
					t.Fatalf("port %q %v in %s: %s arrives: %t", port.ip, port.allowed, b.network, sent.what, got)
				}
			}
		}
	}
}
