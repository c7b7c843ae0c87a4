package dhcp_test

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"testing"
	"time"

	"github.com/gopacket/gopacket/layers"

	"kvnet/handlers/dhcp"
	"kvnet/model"
)

func TestALeaseIsRenewedThenReboundBeforeItExpires(t *testing.T) {
	for times, want := range map[dhcp.LeaseTimes][3]uint32{
		{Lease: 720 * time.Hour, Renew: time.Hour}: {3600, 5400, 2592000},
		{Lease: time.Minute, Renew: time.Hour}:     {30, 45, 60},
		{Lease: time.Minute}:                       {30, 45, 60},
	} {
		r := newLabWith(t, times).ask(query{kind: layers.DHCPMsgTypeRequest})
		for i, option := range []layers.DHCPOpt{layers.DHCPOptT1, layers.DHCPOptT2, layers.DHCPOptLeaseTime} {
			if got := r.option(option); !bytes.Equal(got, binary.BigEndian.AppendUint32(nil, want[i])) {
				t.Errorf("%+v: %s is %v, want %d", times, option, got, want[i])
			}
		}
	}
}

func TestResponsesReturnTheClientIdentifier(t *testing.T) {
	l := newLab(t)
	for _, q := range []query{{kind: layers.DHCPMsgTypeDiscover}, {kind: layers.DHCPMsgTypeRequest}, {kind: layers.DHCPMsgTypeRequest, ciaddr: "10.9.9.9"}} {
		q.clientID = "\x00guest"
		if r := l.ask(q); string(r.option(layers.DHCPOptClientID)) != q.clientID {
			t.Errorf("%s has client identifier %q", r.kind(), r.option(layers.DHCPOptClientID))
		}
	}
}

func TestAnIPv6RouteDoesNotReplaceTheDefaultRoute(t *testing.T) {
	l := newLab(t)
	for _, destination := range []string{"::/0", "0.0.0.0/0"} {
		l.network(func(n *model.Network) {
			n.DefaultRoute = true
			n.HostRoutes = []model.HostRoute{
				{Destination: netip.MustParsePrefix(destination), Nexthop: netip.MustParseAddr("fd00::1")},
				{Destination: netip.MustParsePrefix("10.0.0.0/8"), Nexthop: netip.MustParseAddr("192.168.10.9")},
			}
		})
		got := l.ask(query{kind: layers.DHCPMsgTypeDiscover}).option(layers.DHCPOptClasslessStaticRoute)
		if want := []byte{0, 192, 168, 10, 1, 8, 10, 192, 168, 10, 9}; !bytes.Equal(got, want) {
			t.Errorf("with %s via an IPv6 next hop: routes %v, want %v", destination, got, want)
		}
	}
}
