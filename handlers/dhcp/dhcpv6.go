package dhcp

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/gopacket/gopacket/layers"
	"github.com/insomniacslk/dhcp/dhcpv6"
	"github.com/insomniacslk/dhcp/iana"
	"github.com/insomniacslk/dhcp/rfc1035label"
	"github.com/mdlayher/ndp"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// serverID is the same on all servers, so that any of them renews a lease.
var serverID = &dhcpv6.DUIDLL{HWType: iana.HWTypeEthernet, LinkLayerAddr: serverMAC[:]}

func isSolicitation(d packet.Datagram) bool {
	_, ok := d.ND().(*ndp.RouterSolicitation)
	return ok
}

// respond returns the response to a router solicitation or a DHCPv6 request, or nil.
func (r record6) respond(d packet.Datagram) ([]byte, error) {
	if isSolicitation(d) && r.served() {
		return packet.Tagged(r.Advertisement, d.Link.VLAN), nil
	}
	udp := d.UDP()
	if udp == nil || udp.DstPort != dhcpv6.DefaultServerPort {
		return nil, nil
	}
	request, ok := parseRequest6(udp.Payload)
	if !ok {
		return nil, nil // a guest may send anything
	}
	reply := r.reply(request)
	if reply == nil {
		return nil, nil
	}
	return packet.IP{
		Link: packet.Ethernet{Src: serverMAC, Dst: d.Link.Src, VLAN: d.Link.VLAN},
		Src:  r.Server, Dst: d.Src, Protocol: flow.ProtoUDP, TTL: ttl,
	}.Frame(&layers.UDP{SrcPort: dhcpv6.DefaultServerPort, DstPort: dhcpv6.DefaultClientPort}, reply.ToBytes())
}

// reply returns the response to a request, as RFC 8415 says in section 18.3; nil: there is none.
func (r record6) reply(request request6) *dhcpv6.Message {
	served := r.served()
	anonymous := request.client == nil && request.kind != dhcpv6.MessageTypeInformationRequest
	// Of the messages in a network that kvnet no longer serves, only a renewal is surely not for another server.
	if anonymous || !request.forThisServer() || !served && request.kind != dhcpv6.MessageTypeRenew {
		return nil
	}
	assigns := r.Managed && request.association != nil
	reply := &dhcpv6.Message{MessageType: dhcpv6.MessageTypeReply, TransactionID: request.transaction}
	reply.AddOption(dhcpv6.OptServerID(serverID))
	if request.client != nil {
		reply.AddOption(&dhcpv6.OptionGeneric{OptionCode: dhcpv6.OptionClientID, OptionData: request.client})
	}
	switch request.kind {
	case dhcpv6.MessageTypeInformationRequest:
		const soonest, byDefault = 10 * time.Minute, 24 * time.Hour // RFC 8415, section 7.6
		_, renew, _ := r.times().timers()
		reply.AddOption(dhcpv6.OptInformationRefreshTime(min(max(renew, soonest), byDefault)))
		r.addOptions(reply, request)
		return reply
	case dhcpv6.MessageTypeRelease, dhcpv6.MessageTypeDecline:
		reply.AddOption(&dhcpv6.OptStatusCode{StatusCode: iana.StatusSuccess})
		return reply
	case dhcpv6.MessageTypeConfirm:
		if request.association == nil || len(request.association.addresses) == 0 {
			return nil
		}
		status := iana.StatusSuccess
		if len(r.stale(request.association)) > 0 { // the client then asks anew
			status = iana.StatusNotOnLink
		}
		reply.AddOption(&dhcpv6.OptStatusCode{StatusCode: status})
		return reply
	case dhcpv6.MessageTypeSolicit:
		if assigns && request.rapidCommit {
			reply.AddOption(&dhcpv6.OptionGeneric{OptionCode: dhcpv6.OptionRapidCommit})
		} else {
			const highest = 255 // the client need not wait for other servers
			reply.MessageType = dhcpv6.MessageTypeAdvertise
			reply.AddOption(dhcpv6.OptPreference(highest))
		}
	}
	renewal := request.kind == dhcpv6.MessageTypeRenew || request.kind == dhcpv6.MessageTypeRebind
	if assigns || renewal && request.association != nil && len(r.stale(request.association)) > 0 {
		reply.AddOption(r.assign(request.association, renewal))
	} else if request.delegation == nil {
		return nil
	}
	if request.delegation != nil {
		refusal := &dhcpv6.OptIAPD{IaId: *request.delegation}
		refusal.Options.Add(&dhcpv6.OptStatusCode{StatusCode: iana.StatusNoPrefixAvail})
		reply.AddOption(refusal)
	}
	if served {
		r.addOptions(reply, request)
	}
	return reply
}

// stale returns the addresses of an association that are not the port's.
func (r record6) stale(a *association) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(a.addresses), func(ip netip.Addr) bool { return ip == r.IP })
}

// assign gives an association the port's address, if that is leased. A renewal also ends the other addresses that the
// client had.
func (r record6) assign(requested *association, renewal bool) *dhcpv6.OptIANA {
	a := &dhcpv6.OptIANA{IaId: requested.id}
	if r.Managed {
		var valid time.Duration
		valid, a.T1, a.T2 = r.times().timers()
		a.Options.Add(&dhcpv6.OptIAAddress{IPv6Addr: r.IP.AsSlice(), PreferredLifetime: valid, ValidLifetime: valid})
	}
	if renewal {
		for _, old := range r.stale(requested) {
			a.Options.Add(&dhcpv6.OptIAAddress{IPv6Addr: old.AsSlice()})
		}
	}
	return a
}

func (r record6) addOptions(reply *dhcpv6.Message, request request6) {
	var servers []net.IP
	for _, ip := range r.DNSServers {
		servers = append(servers, ip.AsSlice())
	}
	if len(servers) > 0 {
		reply.AddOption(dhcpv6.OptDNS(servers...))
	}
	if len(r.SearchDomains) > 0 {
		reply.AddOption(dhcpv6.OptDomainSearchList(&rfc1035label.Labels{Labels: r.SearchDomains}))
	}
	if request.wantsFQDN && r.FQDN != "" {
		const noDNSUpdate = 1 << 2 // RFC 4704
		reply.AddOption(&dhcpv6.OptFQDN{Flags: noDNSUpdate, DomainName: &rfc1035label.Labels{Labels: []string{r.FQDN}}})
	}
}

// describe6 lists what a port of the IPv6 view is told.
func describe6(db state.View, mac model.MAC) (out []string) {
	p := db.Port(mac)
	if p == nil || !db.Addressing6(p.NetworkID).Served() || !handlers.OwnAddress(db, p).IsValid() {
		return nil
	}
	n := db.Network(p.NetworkID)
	out = append(out, fmt.Sprintf("IPv6 address %s/%d by %s", p.IP, model.Prefix6Bits, n.Addressing6().Mode))
	if all := advertisements.Of(db, n.ID).messages; len(all) > 0 && all[0].message.RouterLifetime != 0 {
		out = append(out, "IPv6 gateway "+all[0].source.String())
	}
	if servers := n.DNSServers6(); len(servers) > 0 {
		out = append(out, "IPv6 DNS servers "+strings.Trim(fmt.Sprint(servers), "[]"))
	}
	return out
}
