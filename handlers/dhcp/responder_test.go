package dhcp_test

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/gopacket/gopacket/layers"

	"kvnet/model"
)

func TestALeaseSaysWhatTheNetworkDoesInONOSsOrder(t *testing.T) {
	l := newLab(t)
	l.network(func(n *model.Network) { n.MTU, n.DefaultRoute = 1450, true })
	for q, want := range map[layers.DHCPMsgType]layers.DHCPMsgType{layers.DHCPMsgTypeDiscover: layers.DHCPMsgTypeOffer, layers.DHCPMsgTypeRequest: layers.DHCPMsgTypeAck} {
		r := l.ask(query{kind: q})
		if r == nil || r.kind() != want {
			t.Fatalf("%s: got %+v", q, r)
		}
		if got := []string{r.ethernet.SrcMAC.String(), r.ethernet.DstMAC.String(), r.ip.SrcIP.String(), r.ip.DstIP.String(), r.dhcp.YourClientIP.String(), r.dhcp.NextServerIP.String()}; !slices.Equal(got,
			[]string{"fe:00:00:00:00:02", vmF, "192.168.10.1", "192.168.10.31", "192.168.10.31", "192.168.10.1"}) {
			t.Errorf("%s: addresses %v", q, got)
		}
		if r.dhcp.Xid != 0x12345678 || r.dhcp.ClientHWAddr.String() != vmF || r.ip.TTL != 127 {
			t.Errorf("%s: %+v", q, r.dhcp)
		}
		if got := r.codes(); !slices.Equal(got, []int{53, 54, 51, 1, 28, 6, 26, 3}) {
			t.Errorf("%s: options %v", q, got)
		}
		for o, want := range map[layers.DHCPOpt][]byte{
			layers.DHCPOptServerID: {192, 168, 10, 1}, layers.DHCPOptLeaseTime: {255, 255, 255, 255}, layers.DHCPOptSubnetMask: {255, 255, 255, 0},
			layers.DHCPOptBroadcastAddr: {192, 168, 10, 255}, layers.DHCPOptDNS: {8, 8, 8, 8, 8, 8, 4, 4}, layers.DHCPOptInterfaceMTU: {1450 >> 8, 1450 & 0xff},
			layers.DHCPOptRouter: {192, 168, 10, 1},
		} {
			if got := r.option(o); !bytes.Equal(got, want) {
				t.Errorf("%s: option %s is %v, want %v", q, o, got, want)
			}
		}
	}
	l.network(func(n *model.Network) { n.DefaultRoute = false })
	if r := l.ask(query{kind: layers.DHCPMsgTypeDiscover}); r.option(layers.DHCPOptRouter) != nil {
		t.Error("a network without default route names a router")
	}
}

func TestD1AnyNumberOfNameServers(t *testing.T) {
	l := newLab(t)
	for _, n := range []int{1, 3, 70} {
		var want []string
		l.network(func(x *model.Network) {
			x.DNSes = []netip.Addr{netip.MustParseAddr("fd00::53")} // not for DHCP of IPv4
			for i := range n {
				x.DNSes = append(x.DNSes, netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}))
				want = append(want, fmt.Sprintf("10.0.0.%d", i))
			}
		})
		if got := addresses(l.ask(query{kind: layers.DHCPMsgTypeDiscover}).option(layers.DHCPOptDNS)); !slices.Equal(got, want) {
			t.Errorf("%d name servers: got %v", n, got)
		}
	}
}

func TestD2RequestsOfWhatIsNotTheVMsAreRefusedAndThoseToOthersLeftAlone(t *testing.T) {
	l := newLab(t)
	const request, silence = layers.DHCPMsgTypeRequest, layers.DHCPMsgTypeUnspecified
	for name, c := range map[string]struct {
		q    query
		want layers.DHCPMsgType
	}{
		"takes the offer":                    {query{kind: request, server: "192.168.10.1", requested: "192.168.10.31"}, layers.DHCPMsgTypeAck},
		"takes that of another server":       {query{kind: request, server: "192.168.10.2", requested: "192.168.10.31"}, silence},
		"takes another address from here":    {query{kind: request, server: "192.168.10.1", requested: "192.168.10.32"}, layers.DHCPMsgTypeNak},
		"boots and knows its address":        {query{kind: request, requested: "192.168.10.31"}, layers.DHCPMsgTypeAck},
		"boots in another network":           {query{kind: request, requested: "10.1.2.3"}, layers.DHCPMsgTypeNak},
		"renews":                             {query{kind: request, ciaddr: "192.168.10.31"}, layers.DHCPMsgTypeAck},
		"renews what isn't its any more":     {query{kind: request, ciaddr: "192.168.10.30"}, layers.DHCPMsgTypeNak},
		"informs itself":                     {query{kind: layers.DHCPMsgTypeInform, ciaddr: "192.168.10.77"}, layers.DHCPMsgTypeAck},
		"releases":                           {query{kind: layers.DHCPMsgTypeRelease, ciaddr: "192.168.10.31", server: "192.168.10.1"}, silence},
		"declines":                           {query{kind: layers.DHCPMsgTypeDecline, requested: "192.168.10.31", server: "192.168.10.1"}, silence},
		"speaks BOOTP":                       {query{}, silence},
		"isn't known":                        {query{kind: layers.DHCPMsgTypeDiscover, mac: "fa:16:3e:00:00:99"}, silence},
		"isn't known, and asks for anything": {query{kind: request, mac: "fa:16:3e:00:00:99", requested: "192.168.10.31"}, silence},
	} {
		r, got := l.ask(c.q), silence
		if r != nil {
			got = r.kind()
		}
		if got != c.want {
			t.Errorf("a client that %s gets %s, want %s", name, got, c.want)
		}
	}
}

func TestD3ClientsThatReadClasslessRoutesHaveADefaultRoute(t *testing.T) {
	l := newLab(t)
	l.network(func(n *model.Network) {
		n.DefaultRoute = true
		n.HostRoutes = []model.HostRoute{
			{Destination: netip.MustParsePrefix("10.1.2.3/16"), Nexthop: netip.MustParseAddr("192.168.10.9")},
			{Destination: netip.MustParsePrefix("10.2.0.0/15")}, // on the link
			{Destination: netip.MustParsePrefix("fd00::/64"), Nexthop: netip.MustParseAddr("fd01::1")},
		}
	})
	r := l.ask(query{kind: layers.DHCPMsgTypeDiscover})
	want := []byte{0, 192, 168, 10, 1, 16, 10, 1, 192, 168, 10, 9, 15, 10, 2, 0, 0, 0, 0}
	if got := r.option(layers.DHCPOptClasslessStaticRoute); !bytes.Equal(got, want) {
		t.Errorf("routes %v, want %v", got, want)
	}
	if got := r.codes(); !slices.Equal(got, []int{53, 54, 51, 1, 28, 6, 121, 3}) {
		t.Errorf("options %v", got)
	}
	l.network(func(n *model.Network) { n.DefaultRoute = false })
	if got := l.ask(query{kind: layers.DHCPMsgTypeDiscover}).option(layers.DHCPOptClasslessStaticRoute); !bytes.Equal(got, want[5:]) {
		t.Errorf("without default route: %v", got)
	}
	l.network(func(n *model.Network) {
		n.DefaultRoute = true
		n.HostRoutes = []model.HostRoute{{Destination: netip.MustParsePrefix("0.0.0.0/0"), Nexthop: netip.MustParseAddr("192.168.10.9")}}
	})
	if got := l.ask(query{kind: layers.DHCPMsgTypeDiscover}).option(layers.DHCPOptClasslessStaticRoute); !bytes.Equal(got, []byte{0, 192, 168, 10, 9}) {
		t.Errorf("with a default route of the client's own: %v", got)
	}
}

func TestAnswersGoWhereRFC2131Wants(t *testing.T) {
	l := newLab(t)
	const everybody = "ff:ff:ff:ff:ff:ff"
	for name, c := range map[string]struct {
		q       query
		mac, ip string
	}{
		"unicast":                     {query{kind: layers.DHCPMsgTypeDiscover}, vmF, "192.168.10.31"},
		"to who can't take unicast":   {query{kind: layers.DHCPMsgTypeDiscover, broadcast: true}, everybody, "255.255.255.255"},
		"to who has its address":      {query{kind: layers.DHCPMsgTypeRequest, ciaddr: "192.168.10.31", broadcast: true}, vmF, "192.168.10.31"},
		"to who informs itself":       {query{kind: layers.DHCPMsgTypeInform, ciaddr: "192.168.10.77"}, vmF, "192.168.10.77"},
		"refusals":                    {query{kind: layers.DHCPMsgTypeRequest, ciaddr: "192.168.10.77"}, everybody, "255.255.255.255"},
		"with the tag of the request": {query{kind: layers.DHCPMsgTypeDiscover, tag: 101}, vmF, "192.168.10.31"},
	} {
		r := l.ask(c.q)
		if r.ethernet.DstMAC.String() != c.mac || r.ip.DstIP.String() != c.ip || r.tag != c.q.tag {
			t.Errorf("%s: to %s, %s, tag %d", name, r.ethernet.DstMAC, r.ip.DstIP, r.tag)
		}
		if inform := c.q.kind == layers.DHCPMsgTypeInform; inform && (r.option(layers.DHCPOptLeaseTime) != nil || !r.dhcp.YourClientIP.IsUnspecified()) {
			t.Error("who informs itself gets a lease")
		}
	}
}

func TestAnAnswerIsNoLongerThanTheClientTakes(t *testing.T) {
	l := newLab(t)
	l.network(func(n *model.Network) {
		n.DefaultRoute, n.MTU = true, 1500
		for i := range 5000 {
			n.HostRoutes = append(n.HostRoutes, model.HostRoute{Destination: netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(i >> 8), byte(i), 1}), 32), Nexthop: n.GatewayIP})
			n.DNSes = append(n.DNSes, netip.AddrFrom4([4]byte{11, byte(i >> 8), byte(i), 1}))
		}
	})
	routes := func(n *model.Network) { n.DNSes = n.DNSes[:2] }
	for _, change := range []func(*model.Network){func(*model.Network) {}, routes} {
		l.network(change)
		for asked, most := range map[uint16]int{0: 1500, 100: 576, 576: 576, 1000: 1000, 9000: 1500} {
			r := l.ask(query{kind: layers.DHCPMsgTypeDiscover, maxSize: asked, clientID: string(make([]byte, 135))})
			if n := int(r.ip.Length); n > most || n < most-60 {
				t.Errorf("who takes %d gets a datagram of %d bytes, want some less than %d", asked, n, most)
			}
			if r.option(layers.DHCPOptRouter) == nil {
				t.Error("the last option is missing")
			}
		}
	}
}

func TestOneVMThatFloodsGetsFewAnswersAndOthersAllTheirs(t *testing.T) {
	l := newLab(t)
	flood, other := query{kind: layers.DHCPMsgTypeDiscover}.frame(t), query{kind: layers.DHCPMsgTypeDiscover, mac: "fa:16:3e:00:00:11"}.frame(t)
	const asks = 10000
	for i := range asks {
		l.responder.HandlePacketIn(0xc1, 7, flood)
		if i%(asks/10) == 0 {
			l.responder.HandlePacketIn(model.TenantDPID("w1", 1000), 8, other)
		}
	}
	n := map[uint32]int{}
	for _, x := range l.sent {
		n[x.port]++
	}
	if n[7] < 1 || n[7] > asks/10 || n[8] != 10 {
		t.Errorf("answers by port: %v", n)
	}
}

func TestWhatComesFromAnotherBridgeGetsNoAnswer(t *testing.T) {
	l := newLab(t)
	for i, name := range []string{"int-to-flt", "i-to-t-0003e8", "tap1"} {
		l.DB.SwitchConnected(model.Switch{DPID: 0xc1}, []model.SwitchPort{{DPID: 0xc1, Name: name, Number: 7}})
		if r := l.ask(query{kind: layers.DHCPMsgTypeDiscover}); (r != nil) != (i == 2) {
			t.Errorf("from %s: answer %+v", name, r)
		}
	}
}

func TestAPortWithoutAddressOrNetworkGetsNoAnswer(t *testing.T) {
	l := newLab(t)
	p := *l.DB.Snapshot().PortByKey(vmF)
	without := p
	without.IP = netip.Addr{}
	l.Put(&without)
	if l.ask(query{kind: layers.DHCPMsgTypeDiscover}) != nil {
		t.Error("a port without address")
	}
	p.IP = netip.MustParseAddr("fd00::31")
	l.Put(&p)
	if l.ask(query{kind: layers.DHCPMsgTypeDiscover}) != nil {
		t.Error("a port with an IPv6 address")
	}
	p2 := p
	p2.IP = netip.MustParseAddr("192.168.10.31")
	l.Put(&p2)
	l.Delete(model.KindNetwork, "flat1")
	if l.ask(query{kind: layers.DHCPMsgTypeDiscover}) != nil {
		t.Error("a network that is gone")
	}
}

// Whatever a guest sends, at most one frame leaves, through its own port, and it can be read.
func FuzzHandlePacketIn(f *testing.F) {
	for _, kind := range []layers.DHCPMsgType{layers.DHCPMsgTypeDiscover, layers.DHCPMsgTypeRequest, layers.DHCPMsgTypeInform, layers.DHCPMsgTypeDecline} {
		f.Add(query{kind: kind, tag: uint16(kind), requested: "10.0.0.1", server: "192.168.10.1", maxSize: 600}.frame(f))
	}
	f.Fuzz(func(t *testing.T, frame []byte) {
		l := newLab(t)
		before := bytes.Clone(frame)
		l.responder.HandlePacketIn(0xc1, 7, frame)
		if !bytes.Equal(frame, before) {
			t.Fatal("the frame was changed")
		}
		if len(l.sent) > 1 || len(l.sent) == 1 && l.sent[0].port != 7 {
			t.Fatalf("sent %v", l.sent)
		}
		for _, x := range l.sent {
			readReply(t, x.frame)
		}
	})
}

func TestAVMCannotReadAnotherPortsLease(t *testing.T) {
	const inNet1 = "fa:16:3e:00:00:11"
	for name, c := range map[string]struct {
		bridge       model.DPID
		chaddr       string
		forgedSource bool
		responses    int
	}{
		"on its bridge":                         {model.TenantDPID("w1", 1000), inNet1, false, 1},
		"on its network's bridge elsewhere":     {model.TenantDPID("w2", 1000), inNet1, false, 0},
		"from another source MAC":               {model.TenantDPID("w1", 1000), inNet1, true, 0},
		"on another network's bridge":           {model.TenantDPID("w1", 2000), inNet1, false, 0},
		"for a tunnel network on br-int":        {0xc1, inNet1, false, 0},
		"for a FLAT network on a tenant bridge": {model.TenantDPID("w1", 1000), vmF, false, 0},
	} {
		l := newLab(t)
		frame := query{kind: layers.DHCPMsgTypeDiscover, mac: c.chaddr}.frame(t)
		if c.forgedSource {
			frame[11]++ // the last byte of the source MAC
		}
		l.responder.HandlePacketIn(c.bridge, 7, frame)
		if len(l.sent) != c.responses {
			t.Errorf("a request %s got %d responses, want %d", name, len(l.sent), c.responses)
		}
	}
}

func TestAVMCannotRequestItsNeighboursLeaseFromItsOwnMAC(t *testing.T) {
	l := newLab(t)
	neighbour := *l.DB.Snapshot().PortByKey(vmF)
	neighbour.MAC[4]++
	neighbour.IP = neighbour.IP.Next()
	l.Put(&neighbour)
	for chaddr, responses := range map[string]int{neighbour.MAC.String(): 1, vmF: 0} {
		l.sent = nil
		frame := query{kind: layers.DHCPMsgTypeDiscover, mac: chaddr}.frame(t)
		copy(frame[6:], neighbour.MAC[:])
		l.responder.HandlePacketIn(0xc1, 7, frame)
		if len(l.sent) != responses {
			t.Errorf("a request for %s got %d responses, want %d", chaddr, len(l.sent), responses)
		}
	}
}
