package dhcp_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"
	"github.com/insomniacslk/dhcp/dhcpv6"
	"github.com/mdlayher/ndp"

	"kvnet/handlers/dhcp"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

const vmF6, other6 = "fd00:1::c0a8:a1f", "fd00:1::99"

var (
	macF       = model.MAC{0xfa, 0x16, 0x3e, 0, 0, 0x31}
	linkLocalF = netip.MustParseAddr("fe80::1234:5678") // not derived from the MAC
	gatewayF   = netip.MustParseAddr("fe80::c0a8:a01")

	clientID    = option6(dhcpv6.OptionClientID, []byte{0, 3, 0, 1, 2, 0, 0, 0, 0, 9})
	ourID       = option6(dhcpv6.OptionServerID, []byte{0, 3, 0, 1, 0xfe, 0, 0, 0, 0, 2})
	otherID     = option6(dhcpv6.OptionServerID, []byte{0, 3, 0, 1, 0xfe, 0, 0, 0, 0, 3})
	rapidCommit = option6(dhcpv6.OptionRapidCommit)
	wantsFQDN   = option6(dhcpv6.OptionFQDN, []byte{0})
)

// newDualStackLab gives flat1 IPv6, and applies changes to it.
func newDualStackLab(t *testing.T, changes ...func(*model.Network)) *lab {
	l := newLabWith(t, dhcp.LeaseTimes{Lease: 24 * time.Hour, Renew: time.Hour})
	l.network(func(n *model.Network) {
		n.CIDR6, n.MTU, n.DefaultRoute = netip.MustParsePrefix("fd00:1::/64"), 1400, true
		for _, change := range changes {
			change(n)
		}
	})
	return l
}

func inMode(mode model.IPv6Mode) func(*model.Network) {
	return func(n *model.Network) { n.IPv6Mode = mode }
}

func withDNS(n *model.Network) {
	n.DNSes = []netip.Addr{netip.MustParseAddr("10.0.0.53"), netip.MustParseAddr("fd00::53")}
}

// withLongestOptions fills the lists of a network, at the smallest MTU.
func withLongestOptions(n *model.Network) {
	n.MTU = model.MinMTU6
	for i := range model.MaxHostRoutes {
		ip := netip.AddrFrom16([16]byte{0: 0xfd, 1: 9, 15: byte(i)})
		n.DNSes, n.HostRoutes = append(n.DNSes, ip), append(n.HostRoutes, model.HostRoute{Destination: netip.PrefixFrom(ip, 128)})
	}
	n.DHCPOptions = model.DHCPOptions{HostName: true, DomainName: strings.Repeat("abcdefghi.", 24) + "test"}
}

func option6(code dhcpv6.OptionCode, parts ...[]byte) []byte {
	value := slices.Concat(parts...)
	return append(binary.BigEndian.AppendUint32(nil, uint32(code)<<16|uint32(len(value))), value...)
}

func association(addresses ...string) []byte {
	value := []byte{0, 0, 0, 7, 11: 0}
	for _, a := range addresses {
		value = append(value, option6(dhcpv6.OptionIAAddr, net.ParseIP(a), make([]byte, 8))...)
	}
	return option6(dhcpv6.OptionIANA, value)
}

func message6(kind dhcpv6.MessageType, options ...[]byte) []byte {
	return append([]byte{byte(kind), 1, 2, 3}, slices.Concat(options...)...)
}

func frame6(t testing.TB, link packet.Ethernet, message []byte) []byte {
	t.Helper()
	servers := netip.MustParseAddr("ff02::1:2")
	link.Dst = packet.MulticastMAC(servers)
	frame, err := packet.IP{Link: link, Src: linkLocalF, Dst: servers, Protocol: flow.ProtoUDP, TTL: 1}.Frame(&layers.UDP{SrcPort: 546, DstPort: 547}, message)
	if err != nil {
		t.Fatal(err)
	}
	return frame
}

func routerSolicitation(t testing.TB, link packet.Ethernet) []byte {
	t.Helper()
	routers := netip.IPv6LinkLocalAllRouters()
	link.Dst = packet.MulticastMAC(routers)
	frame, err := packet.NDFrame(link, netip.IPv6Unspecified(), routers, &ndp.RouterSolicitation{})
	if err != nil {
		t.Fatal(err)
	}
	return frame
}

// exchange6 sends a frame from vmF's switch port, and returns the IPv6 header of the response, or nil.
func (l *lab) exchange6(frame []byte) *layers.IPv6 {
	l.T.Helper()
	l.sent = nil
	l.responder.HandlePacketIn(0xc1, 7, frame)
	if len(l.sent) == 0 {
		return nil
	}
	if len(l.sent) > 1 || l.sent[0].sw != 0xc1 || l.sent[0].port != 7 {
		l.T.Fatalf("sent %v, want one frame to the client's port", l.sent)
	}
	p := gopacket.NewPacket(l.sent[0].frame, layers.LayerTypeEthernet, gopacket.Default)
	ip, ok := p.NetworkLayer().(*layers.IPv6)
	if !ok || !bytes.Equal(p.LinkLayer().LinkFlow().Dst().Raw(), macF[:]) || !ip.SrcIP.Equal(gatewayF.AsSlice()) || ip.Length+40 > model.MinMTU6 {
		l.T.Fatalf("want an IPv6 packet within the smallest MTU, from %s to %s: %s", gatewayF, macF, p)
	}
	return ip
}

// ask6 sends a DHCPv6 message, and returns the response as text. It is empty if there is none.
func (l *lab) ask6(message []byte) string {
	l.T.Helper()
	ip := l.exchange6(frame6(l.T, packet.Ethernet{Src: macF}, message))
	if ip == nil {
		return ""
	}
	const udpLen = 8
	m, err := dhcpv6.MessageFromBytes(ip.Payload[udpLen:])
	if err != nil || !ip.DstIP.Equal(linkLocalF.AsSlice()) || m.TransactionID != dhcpv6.TransactionID(message[1:]) ||
		!bytes.Contains(ip.Payload, ourID) || bytes.Contains(ip.Payload, clientID) != bytes.Contains(message, clientID) {
		l.T.Fatalf("the response to %s does not fit its request: %v: %v", ip.DstIP, m, err)
	}
	text := []string{m.MessageType.String()}
	add := func(format string, args ...any) { text = append(text, fmt.Sprintf(format, args...)) }
	if m.GetOneOption(dhcpv6.OptionRapidCommit) != nil {
		add("rapid commit")
	}
	if status := m.Options.Status(); status != nil {
		add("%s", status.StatusCode)
	}
	for _, a := range m.Options.IANA() {
		add("association %d renew %s rebind %s", binary.BigEndian.Uint32(a.IaId[:]), a.T1, a.T2)
		for _, address := range a.Options.Addresses() {
			add("%s for %s", address.IPv6Addr, address.ValidLifetime)
		}
	}
	for _, a := range m.Options.IAPD() {
		add("prefix %s", a.Options.Status().StatusCode)
	}
	if servers := m.Options.DNS(); servers != nil {
		add("DNS %s", servers)
	}
	if domains := m.Options.DomainSearchList(); domains != nil {
		add("search %s", domains.Labels)
	}
	if name := m.Options.FQDN(); name != nil {
		add("name %s", name.DomainName.Labels)
	}
	return strings.Join(text, ", ")
}

// solicit returns the advertisement that a router solicitation gets, as text. It is empty if there is none.
func (l *lab) solicit() string {
	l.T.Helper()
	ip := l.exchange6(routerSolicitation(l.T, packet.Ethernet{Src: macF}))
	if ip == nil {
		return ""
	}
	m, err := ndp.ParseMessage(ip.Payload)
	a, ok := m.(*ndp.RouterAdvertisement)
	if !ok || ip.HopLimit != packet.NDHopLimit {
		l.T.Fatalf("got %v with hop limit %d: %v", m, ip.HopLimit, err)
	}
	text := []string{fmt.Sprintf("managed %t, other %t, default route %t", a.ManagedConfiguration, a.OtherConfiguration, a.RouterLifetime > 0)}
	add := func(format string, args ...any) { text = append(text, fmt.Sprintf(format, args...)) }
	ended := func(lifetime time.Duration, word string) {
		if lifetime == 0 {
			text[len(text)-1] += " " + word
		}
	}
	for _, o := range a.Options {
		switch o := o.(type) {
		case *ndp.PrefixInformation:
			add("%s/%d on-link %t SLAAC %t", o.Prefix, o.PrefixLength, o.OnLink, o.AutonomousAddressConfiguration)
			ended(o.PreferredLifetime, "deprecated")
			ended(o.ValidLifetime, "withdrawn")
		case *ndp.MTU:
			add("MTU %d", o.MTU)
		case *ndp.RecursiveDNSServer:
			add("DNS %s", o.Servers)
			ended(o.Lifetime, "withdrawn")
		case *ndp.LinkLayerAddress:
			add("at %s", o.Addr)
		case *ndp.RouteInformation:
			add("route %s/%d", o.Prefix, o.PrefixLength)
			ended(o.RouteLifetime, "withdrawn")
		}
	}
	return strings.Join(text, ", ")
}

func TestRouterAdvertisementSaysWhatTheNetworkDoes(t *testing.T) {
	routes := func(n *model.Network) {
		n.HostRoutes = []model.HostRoute{
			{Destination: netip.MustParsePrefix("10.1.0.0/16")},
			{Destination: netip.MustParsePrefix("fd00:2::1/48")},
			{Destination: netip.MustParsePrefix("fd00:3::/48"), Nexthop: n.Gateway6()},
			{Destination: netip.MustParsePrefix("fd00:4::/48"), Nexthop: netip.MustParseAddr(other6)},
		}
	}
	const prefix, onLink = "fd00:1::/64 on-link true SLAAC false", ", fd00:2::/48 on-link true SLAAC false"
	const routed = "managed true, other true, default route true, " + prefix
	const mtu = ", MTU 1400"
	at := mtu + ", at " + handlertest.RouterMAC.String()
	for name, c := range map[string]struct {
		change   func(*model.Network)
		noRouter bool
		want     string
	}{
		"DNS servers":      {change: withDNS, want: routed + at + ", DNS [fd00::53]"},
		"SLAAC":            {change: inMode(model.ModeSLAAC), want: "managed false, other true, default route true, fd00:1::/64 on-link true SLAAC true" + at},
		"External":         {change: inMode(model.ModeExternal)},
		"no cidr6":         {change: func(n *model.Network) { n.CIDR6 = netip.Prefix{} }},
		"no default route": {change: func(n *model.Network) { n.DefaultRoute = false }, want: "managed true, other true, default route false, " + prefix + at},
		"host routes":      {change: routes, want: routed + onLink + at + ", route fd00:3::/48"},
		"no router":        {change: routes, noRouter: true, want: "managed true, other true, default route false, " + prefix + onLink + mtu},
	} {
		l := newDualStackLab(t, c.change)
		if c.noRouter {
			l.Delete(model.KindRouter, "r1")
		}
		if got := l.solicit(); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}

const (
	solicit6, request6, renew6, rebind6 = dhcpv6.MessageTypeSolicit, dhcpv6.MessageTypeRequest, dhcpv6.MessageTypeRenew, dhcpv6.MessageTypeRebind
	confirm6, release6, decline6        = dhcpv6.MessageTypeConfirm, dhcpv6.MessageTypeRelease, dhcpv6.MessageTypeDecline
	information6                        = dhcpv6.MessageTypeInformationRequest
)

// exchanges6 are DHCPv6 messages, and their responses in a network withDNS.
func exchanges6() map[string]exchange6 {
	const lease, dns = "association 7 renew 1h0m0s rebind 1h30m0s, " + vmF6 + " for 24h0m0s, ", "DNS [fd00::53]"
	const expired, noPrefix = other6 + " for 0s, ", "prefix NoPrefixAvail, "
	prefix := option6(dhcpv6.OptionIAPD, make([]byte, 12))
	empty, own, former := association(), association(vmF6), association(other6)
	return map[string]exchange6{
		"solicit":                      {message6(solicit6, clientID, empty), "ADVERTISE, " + lease + dns},
		"solicit with rapid commit":    {message6(solicit6, clientID, former, rapidCommit), "REPLY, rapid commit, " + lease + dns},
		"solicit for two associations": {message6(solicit6, clientID, empty, former), "ADVERTISE, " + lease + dns},
		"request":                      {message6(request6, clientID, ourID, own), "REPLY, " + lease + dns},
		"request for another address":  {message6(request6, clientID, ourID, former), "REPLY, " + lease + dns},
		"renew":                        {message6(renew6, clientID, ourID, own), "REPLY, " + lease + dns},
		"renew a former address":       {message6(renew6, clientID, ourID, former), "REPLY, " + lease + expired + dns},
		"rebind":                       {message6(rebind6, clientID, own), "REPLY, " + lease + dns},
		"rebind a former address":      {message6(rebind6, clientID, former), "REPLY, " + lease + expired + dns},
		"confirm":                      {message6(confirm6, clientID, own), "REPLY, Success"},
		"confirm a former address":     {message6(confirm6, clientID, association(vmF6, other6)), "REPLY, NotOnLink"},
		"release":                      {message6(release6, clientID, ourID, own), "REPLY, Success"},
		"decline":                      {message6(decline6, clientID, ourID, own), "REPLY, Success"},
		"solicit only a prefix":        {message6(solicit6, clientID, prefix, rapidCommit), "ADVERTISE, " + noPrefix + dns},
		"request a prefix too":         {message6(request6, clientID, ourID, own, prefix), "REPLY, " + lease + noPrefix + dns},
		"information":                  {message6(information6, clientID), "REPLY, " + dns},
		"information without a client": {message6(information6), "REPLY, " + dns},

		"confirm nothing":                 {message: message6(confirm6, clientID, empty)},
		"solicit without a client":        {message: message6(solicit6, empty)},
		"solicit that names a server":     {message: message6(solicit6, clientID, ourID, empty)},
		"request without a server":        {message: message6(request6, clientID, own)},
		"request to another server":       {message: message6(request6, clientID, otherID, own)},
		"renew at another server":         {message: message6(renew6, clientID, otherID, own)},
		"release at another server":       {message: message6(release6, clientID, otherID, own)},
		"information from another server": {message: message6(information6, clientID, otherID)},
		"a server's message":              {message: message6(dhcpv6.MessageTypeReply, clientID, ourID, own)},
		"a relay's message":               {message: message6(dhcpv6.MessageTypeRelayForward, clientID, own)},
		"a long client id":                {message: message6(solicit6, option6(dhcpv6.OptionClientID, make([]byte, 131)), empty)},
		"a short association":             {message: message6(solicit6, clientID, option6(dhcpv6.OptionIANA, make([]byte, 11)))},
		"a short address":                 {message: message6(solicit6, clientID, option6(dhcpv6.OptionIANA, make([]byte, 12), option6(dhcpv6.OptionIAAddr)))},
		"a truncated option":              {message: message6(solicit6, clientID, empty, own[:9])},
		"no header":                       {message: []byte{byte(solicit6)}},
	}
}

type exchange6 struct {
	message  []byte
	response string // empty: none
}

func TestDHCPv6RespondsAsRFC8415Says(t *testing.T) {
	for _, mode := range []model.IPv6Mode{"", model.ModeDHCPv6, model.ModeExternal} {
		for name, c := range exchanges6() {
			if mode == model.ModeExternal {
				c.response = ""
			}
			if got := newDualStackLab(t, withDNS, inMode(mode)).ask6(c.message); got != c.response {
				t.Errorf("mode %q, %s:\n got %s\nwant %s", mode, name, got, c.response)
			}
		}
	}
}

// change changes flat1 as the leader sees it: it decides before and after.
func (l *lab) change(change func(*model.Network)) {
	for _, step := range []func(*model.Network){func(*model.Network) {}, change} {
		l.network(step)
		db := l.DB.Snapshot()
		n := db.Network("flat1")
		l.Put(&model.NetworkStatus{ID: n.ID, Life: n.Created, Advertisement: decide.Advertisement(db.View, n, time.Now())})
	}
}

func TestDHCPv6EndsLeasesThatNoLongerHold(t *testing.T) {
	const ended = "REPLY, association 7 renew 0s rebind 0s, " + vmF6 + " for 0s"
	own, all := association(vmF6), exchanges6()
	messages := [][]byte{
		message6(renew6, clientID, ourID, own), message6(rebind6, clientID, own), message6(confirm6, clientID, own),
		all["solicit only a prefix"].message, all["information"].message,
		all["solicit"].message, all["request"].message, all["renew at another server"].message,
	}
	for name, c := range map[string]struct {
		change func(*model.Network)
		want   [8]string
	}{
		"SLAAC":    {inMode(model.ModeSLAAC), [8]string{ended, ended, "REPLY, NotOnLink", "ADVERTISE, prefix NoPrefixAvail", "REPLY"}},
		"External": {inMode(model.ModeExternal), [8]string{ended}},
		"no cidr6": {func(n *model.Network) { n.CIDR6 = netip.Prefix{} }, [8]string{ended}},
	} {
		l := newDualStackLab(t)
		l.change(c.change)
		for i, m := range messages {
			if got := l.ask6(m); got != c.want[i] {
				t.Errorf("%s, message %d:\n got %s\nwant %s", name, i, got, c.want[i])
			}
		}
	}
}

func TestInformationIsRefreshedWithTheLeases(t *testing.T) {
	ip := newDualStackLab(t).exchange6(frame6(t, packet.Ethernet{Src: macF}, message6(information6)))
	if want := option6(dhcpv6.OptionInformationRefreshTime, binary.BigEndian.AppendUint32(nil, 3600)); !bytes.Contains(ip.Payload, want) {
		t.Errorf("%x is not in %x", want, ip.Payload)
	}
}

func TestRouterAdvertisementWithdrawsWhatWasRemoved(t *testing.T) {
	at := ", MTU 1400, at " + handlertest.RouterMAC.String()
	l := newDualStackLab(t, withDNS, inMode(model.ModeSLAAC))
	for _, c := range []struct {
		change func(*model.Network)
		want   string
	}{
		{inMode(model.ModeDHCPv6), "managed true, other true, default route true, fd00:1::/64 on-link true SLAAC true deprecated" + at + ", DNS [fd00::53]"},
		{inMode(model.ModeSLAAC), "managed false, other true, default route true, fd00:1::/64 on-link true SLAAC true" + at + ", DNS [fd00::53]"},
		{
			func(n *model.Network) {
				n.CIDR6, n.DNSes, n.DefaultRoute = netip.MustParsePrefix("fd00:2::/64"), nil, false
			},
			"managed false, other true, default route false, fd00:1::/64 on-link true SLAAC true deprecated withdrawn, " +
				"fd00:2::/64 on-link true SLAAC true" + at + ", DNS [fd00::53] withdrawn",
		},
	} {
		l.change(c.change)
		if got := l.solicit(); got != c.want {
			t.Errorf("\n got %s\nwant %s", got, c.want)
		}
	}
}

func TestDefaultDNSServersStayUntilTheListChanges(t *testing.T) {
	only6 := []netip.Addr{netip.MustParseAddr("fd00::53")}
	l := newDualStackLab(t, func(n *model.Network) { n.DNSes = only6 }) // as an earlier release stored it
	other := []netip.Addr{netip.MustParseAddr("fd00::54")}
	for i, c := range []struct {
		dnses     []netip.Addr
		byDefault bool
	}{{only6, true}, {other, false}, {other, false}, {nil, true}} {
		stored := l.DB.Snapshot().Network("flat1")
		l.network(func(n *model.Network) {
			n.DNSes, n.NoDefaultDNS = c.dnses, false
			n.DecideDefaultDNS(stored)
		})
		if got := fmt.Sprint(dhcp.Describe(l.DB.Snapshot().View, macF)); strings.Contains(got, "8.8.8.8") != c.byDefault {
			t.Errorf("write %d, of %s: %s", i, c.dnses, got)
		}
	}
}

func (l *lab) editPortF(change func(*model.Port)) {
	p := *l.DB.Snapshot().Port(macF)
	change(&p)
	l.Put(&p)
}

func TestDHCPv6GivesAnAddressOnlyToItsHolder(t *testing.T) {
	l := newDualStackLab(t)
	solicit := message6(solicit6, clientID, association())
	l.editPortF(func(p *model.Port) { p.IP6 = netip.MustParseAddr(other6) })
	if got := l.ask6(solicit); !strings.Contains(got, other6) {
		t.Errorf("a port with ipAddress6 %s gets: %s", other6, got)
	}
	l.Put(handlertest.Port(0x32, "flat1", "192.168.10.32", "c1"))
	l.editPortF(func(p *model.Port) { p.IP6 = netip.MustParseAddr("fd00:1::c0a8:a20") })
	if got := l.ask6(solicit); got != "" {
		t.Errorf("a port with another port's address gets: %s", got)
	}
}

func TestDHCPv6GivesNames(t *testing.T) {
	long := strings.Repeat("abcdefghi.", 25) + "org"
	for _, c := range []struct {
		options model.DHCPOptions
		want    string
	}{
		{model.DHCPOptions{HostName: true}, "REPLY"},
		{model.DHCPOptions{DomainName: "red.test"}, "REPLY, search [red.test]"},
		{model.DHCPOptions{HostName: true, DomainName: "red.test", SearchDomains: []string{"a.test", "b.test"}}, "REPLY, search [a.test b.test], name [web.red.test]"},
		{model.DHCPOptions{HostName: true, DomainName: long}, "REPLY, search [" + long + "]"}, // no room for the host
	} {
		l := newDualStackLab(t, func(n *model.Network) { n.DHCPOptions = c.options })
		l.editPortF(func(p *model.Port) { p.VMName = "web" })
		if got := l.ask6(message6(information6, wantsFQDN)); got != c.want {
			t.Errorf("%+v:\n got %s\nwant %s", c.options, got, c.want)
		}
	}
}

func TestIPv6ResponsesFitTheSmallestMTU(t *testing.T) {
	l := newDualStackLab(t, withLongestOptions)
	l.change(func(n *model.Network) { // as much is withdrawn as holds
		n.DNSes, n.HostRoutes = n.DNSes[len(n.DNSes)/2:], n.HostRoutes[len(n.HostRoutes)/2:]
	})
	l.editPortF(func(p *model.Port) { p.VMName = "web" })
	longest := message6(renew6, option6(dhcpv6.OptionClientID, make([]byte, 130)), ourID, wantsFQDN, option6(dhcpv6.OptionIAPD, make([]byte, 12)),
		association(slices.Repeat([]string{other6}, 40)...))
	if l.solicit() == "" || l.exchange6(frame6(t, packet.Ethernet{Src: macF}, longest)) == nil {
		t.Error("a response is missing")
	}
}

func TestIPv6ResponsesGoOnlyToAPortAtItsSwitch(t *testing.T) {
	solicit := message6(solicit6, clientID, association())
	for name, c := range map[string]struct {
		sw        model.DPID
		link      packet.Ethernet
		responses int
	}{
		"the port":                 {0xc1, packet.Ethernet{Src: macF}, 2},
		"the port, tagged":         {0xc1, packet.Ethernet{Src: macF, VLAN: 101}, 2},
		"an unknown MAC":           {0xc1, packet.Ethernet{Src: model.MAC{2, 0, 0, 0, 0, 1}}, 0},
		"another network's bridge": {model.TenantDPID("w1", 1000), packet.Ethernet{Src: macF}, 0},
		"a port without IPv6":      {model.TenantDPID("w1", 1000), packet.Ethernet{Src: model.MAC{0xfa, 0x16, 0x3e, 0, 0, 0x11}}, 0},
	} {
		l := newDualStackLab(t)
		l.responder.HandlePacketIn(c.sw, 7, routerSolicitation(t, c.link))
		l.responder.HandlePacketIn(c.sw, 7, frame6(t, c.link, solicit))
		if len(l.sent) != c.responses {
			t.Errorf("%s: %d responses, want %d", name, len(l.sent), c.responses)
		}
		for _, response := range l.sent {
			if d, _ := packet.ParseIP(response.frame); d.Link.VLAN != c.link.VLAN {
				t.Errorf("%s: the response has tag %d", name, d.Link.VLAN)
			}
		}
	}
}

func TestIPv6RequestsAreLimitedPerPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newDualStackLab(t)
		for range 100 {
			l.responder.HandlePacketIn(0xc1, 7, routerSolicitation(t, packet.Ethernet{Src: macF}))
			l.responder.HandlePacketIn(0xc1, 7, frame6(t, packet.Ethernet{Src: macF}, message6(information6)))
		}
		if len(l.sent) != 20 {
			t.Errorf("%d responses to a burst, want 20", len(l.sent))
		}
	})
}

// compressedNames is a domain list in which many pointers lead to one name of many labels.
func compressedNames(n int) []byte {
	return option6(dhcpv6.OptionDomainSearchList, bytes.Repeat([]byte{1, 'a'}, n), []byte{0}, bytes.Repeat([]byte{0xc0, 0}, n))
}

func TestDHCPv6DoesNotExpandCompressedNames(t *testing.T) {
	names := compressedNames(300)
	inAddress := option6(dhcpv6.OptionIAAddr, make([]byte, 24), names)
	for name, options := range map[string][]byte{
		"in the message":    slices.Concat(association(), names),
		"in an association": option6(dhcpv6.OptionIANA, make([]byte, 12), names),
		"in an address":     option6(dhcpv6.OptionIANA, make([]byte, 12), inAddress),
	} {
		l, frame := newDualStackLab(t), frame6(t, packet.Ethernet{Src: macF}, message6(solicit6, clientID, options))
		if n := testing.AllocsPerRun(1, func() { l.responder.HandlePacketIn(0xc1, 7, frame) }); n > 1000 || len(l.sent) == 0 {
			t.Errorf("%s: %.0f allocations and %d responses", name, n, len(l.sent))
		}
	}
}

// recorder6 keeps the frames that Advertise sends.
type recorder6 struct{ frames [][]byte }

func (r *recorder6) PacketThrough(_ context.Context, _ model.DPID, _ []flow.Action, frame []byte) error {
	r.frames = append(r.frames, frame)
	return nil
}

func TestRouterAdvertisementsAreRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newDualStackLab(t)
		l.solicit()
		ctx, cancel := context.WithTimeout(t.Context(), 40*time.Minute)
		defer cancel()
		var got recorder6
		if err := l.responder.Advertise(ctx, &got); err != nil {
			t.Fatal(err)
		}
		if want := [][]byte{l.sent[0].frame, l.sent[0].frame}; !slices.EqualFunc(got.frames, want, bytes.Equal) {
			t.Errorf("got %x, want the solicited advertisement twice: %x", got.frames, want)
		}
	})
}

// Whatever a guest sends, at most one small frame returns, to its own port.
func FuzzIPv6Request(f *testing.F) {
	f.Add(routerSolicitation(f, packet.Ethernet{Src: macF}))
	f.Add(frame6(f, packet.Ethernet{Src: macF, VLAN: 5}, message6(information6, wantsFQDN, compressedNames(3))))
	for _, c := range exchanges6() {
		f.Add(frame6(f, packet.Ethernet{Src: macF}, c.message))
	}
	f.Fuzz(func(t *testing.T, frame []byte) {
		if d, ok := packet.ParseIP(frame); ok && d.Src.Is4() {
			return // FuzzHandlePacketIn covers IPv4
		}
		before := bytes.Clone(frame)
		ip := newDualStackLab(t, withLongestOptions).exchange6(frame)
		if !bytes.Equal(frame, before) {
			t.Fatal("the frame was changed")
		}
		if ip != nil && ip.NextHeader == layers.IPProtocolUDP {
			if got := gopacket.NewPacket(ip.Payload, layers.LayerTypeUDP, gopacket.Default); got.Layer(layers.LayerTypeDHCPv6) == nil {
				t.Fatalf("the response is not DHCPv6: %s", got)
			}
		}
	})
}
