package changes

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv6"
	"github.com/insomniacslk/dhcp/iana"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// The guests' DHCP clients run in the test, because thousands of renewals by programs would take too long.
// Like those programs, they keep a lease until a server ends it.

type lease4 struct {
	address netip.Prefix
	mtu     uint16
	dnses   []netip.Addr
	routes  []*dhcpv4.Route
}

type lease6 struct {
	server    dhcpv6.DUID
	addresses []netip.Addr
	dnses     []netip.Addr
}

func addrsOf(ips []net.IP) (out []netip.Addr) {
	for _, ip := range ips {
		out = append(out, addrOf(ip))
	}
	return out
}

// request sends a message, and reads until isResponse accepts one.
func request(conn *net.UDPConn, to string, message []byte, patience time.Duration, isResponse func([]byte) bool) error {
	if _, err := conn.WriteToUDPAddrPort(message, netip.MustParseAddrPort(to)); err != nil {
		return err
	}
	if err := conn.SetReadDeadline(time.Now().Add(patience)); err != nil {
		return err
	}
	for {
		buffer := make([]byte, 1500)
		n, err := conn.Read(buffer)
		if err != nil || isResponse(buffer[:n]) {
			return err
		}
	}
}

func (g *guest) request4(patience time.Duration, kind dhcpv4.MessageType, with ...dhcpv4.Modifier) (response *dhcpv4.DHCPv4, err error) {
	m, err := dhcpv4.New(append(with, dhcpv4.WithHwAddr(g.mac), dhcpv4.WithMessageType(kind), dhcpv4.WithRequestedOptions(
		dhcpv4.OptionSubnetMask, dhcpv4.OptionRouter, dhcpv4.OptionDomainNameServer, dhcpv4.OptionInterfaceMTU, dhcpv4.OptionClasslessStaticRoute,
	))...)
	if err != nil {
		return nil, err
	}
	err = request(g.dhcp4, "255.255.255.255:67", m.ToBytes(), patience, func(b []byte) bool {
		response, _ = dhcpv4.FromBytes(b)
		return response != nil && response.TransactionID == m.TransactionID
	})
	return response, err
}

// renew4 extends the lease, or gets a new one if there is none or the server refuses.
func (g *guest) renew4(patience time.Duration) error {
	if g.lease4.address.IsValid() {
		response, err := g.request4(patience, dhcpv4.MessageTypeRequest, dhcpv4.WithClientIP(g.lease4.address.Addr().AsSlice()))
		if err != nil {
			return err
		}
		if response.MessageType() == dhcpv4.MessageTypeAck {
			return g.configure4(leaseOf(response))
		}
		if err := g.configure4(lease4{}); err != nil {
			return err
		}
	}
	offer, err := g.request4(patience, dhcpv4.MessageTypeDiscover, dhcpv4.WithBroadcast(true))
	if err != nil {
		return err
	}
	response, err := g.request4(patience, dhcpv4.MessageTypeRequest, dhcpv4.WithBroadcast(true),
		dhcpv4.WithOption(dhcpv4.OptRequestedIPAddress(offer.YourIPAddr)), dhcpv4.WithOptionCopied(offer, dhcpv4.OptionServerIdentifier))
	if err != nil {
		return err
	}
	if response.MessageType() != dhcpv4.MessageTypeAck {
		return errors.New("the server refuses the address that it has offered")
	}
	return g.configure4(leaseOf(response))
}

func leaseOf(ack *dhcpv4.DHCPv4) lease4 {
	bits, _ := ack.SubnetMask().Size()
	l := lease4{address: netip.PrefixFrom(addrOf(ack.YourIPAddr), bits), dnses: addrsOf(ack.DNS()), routes: ack.ClasslessStaticRoute()}
	l.mtu, _ = dhcpv4.GetUint16(dhcpv4.OptionInterfaceMTU, ack.Options) // 0 if absent
	if routers := ack.Router(); len(l.routes) == 0 && len(routers) > 0 {
		l.routes = []*dhcpv4.Route{{Dest: ipNet(netip.PrefixFrom(netip.IPv4Unspecified(), 0)), Router: routers[0]}}
	}
	return l
}

// configure4 changes only what differs from the former lease, so that the kernel keeps its neighbours.
func (g *guest) configure4(l lease4) (err error) {
	old := g.lease4
	g.lease4 = l
	if old.address != l.address {
		old.routes = nil // they end with the address
		if old.address.IsValid() {
			err = g.netlink.AddrDel(g.eth0, &netlink.Addr{IPNet: ipNet(old.address)})
		}
		if l.address.IsValid() {
			err = errors.Join(err, g.netlink.AddrAdd(g.eth0, &netlink.Addr{IPNet: ipNet(l.address)}))
		}
	}
	for _, r := range l.routes {
		err = errors.Join(err, g.netlink.RouteReplace(g.route(r)))
	}
	for _, r := range old.routes {
		if !slices.ContainsFunc(l.routes, func(kept *dhcpv4.Route) bool { return kept.Dest.String() == r.Dest.String() }) {
			err = errors.Join(err, g.netlink.RouteDel(g.route(r)))
		}
	}
	return err
}

func (g *guest) route(r *dhcpv4.Route) *netlink.Route {
	if r.Router.IsUnspecified() {
		return &netlink.Route{Dst: r.Dest, LinkIndex: g.eth0.Attrs().Index, Scope: netlink.SCOPE_LINK}
	}
	return &netlink.Route{Dst: r.Dest, LinkIndex: g.eth0.Attrs().Index, Gw: r.Router}
}

// renew6 extends the lease. A guest without one asks for an address if the last advertisement told it to.
func (g *guest) renew6(patience time.Duration) error {
	if len(g.lease6.addresses) == 0 && !g.heard().managed {
		return nil
	}
	m, err := dhcpv6.NewMessage(dhcpv6.WithClientID(&dhcpv6.DUIDLL{HWType: iana.HWTypeEthernet, LinkLayerAddr: g.mac}),
		dhcpv6.WithRequestedOptions(dhcpv6.OptionDNSRecursiveNameServer))
	if err != nil {
		return err
	}
	association := &dhcpv6.OptIANA{IaId: [4]byte{3: 1}}
	for _, ip := range g.lease6.addresses {
		association.Options.Add(&dhcpv6.OptIAAddress{IPv6Addr: ip.AsSlice()})
	}
	m.AddOption(association)
	if len(g.lease6.addresses) > 0 {
		m.MessageType = dhcpv6.MessageTypeRenew
		m.AddOption(dhcpv6.OptServerID(g.lease6.server))
	} else {
		dhcpv6.WithRapidCommit(m)
	}
	var reply *dhcpv6.Message
	if err := request(g.dhcp6, "[ff02::1:2]:547", m.ToBytes(), patience, func(b []byte) bool {
		reply, _ = dhcpv6.MessageFromBytes(b)
		return reply != nil && reply.TransactionID == m.TransactionID && reply.MessageType == dhcpv6.MessageTypeReply
	}); err != nil {
		return err
	}
	return g.configure6(reply)
}

// configure6 leaves an address alone that the reply does not mention (RFC 8415, 18.2.10.1).
func (g *guest) configure6(reply *dhcpv6.Message) (err error) {
	l := &g.lease6
	for _, association := range reply.Options.IANA() {
		for _, a := range association.Options.Addresses() {
			ip := addrOf(a.IPv6Addr)
			address := &netlink.Addr{IPNet: ipNet(netip.PrefixFrom(ip, ip.BitLen())), Flags: unix.IFA_F_NOPREFIXROUTE}
			switch has := slices.Contains(l.addresses, ip); {
			case has && a.ValidLifetime == 0:
				l.addresses, err = without(l.addresses, []netip.Addr{ip}), errors.Join(err, g.netlink.AddrDel(g.eth0, address))
			case !has && a.ValidLifetime > 0:
				l.addresses, err = append(l.addresses, ip), errors.Join(err, g.netlink.AddrAdd(g.eth0, address))
			}
		}
	}
	l.server, l.dnses = reply.Options.ServerID(), nil
	if len(l.addresses) > 0 {
		l.dnses = addrsOf(reply.Options.DNS())
	}
	return err
}
