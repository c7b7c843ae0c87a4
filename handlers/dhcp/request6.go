package dhcp

import (
	"net/netip"

	"github.com/insomniacslk/dhcp/dhcpv6"
)

// Bounds of what a reply repeats of its request.
const maxDUID, maxAddresses = 130, 4

// request6 is what kvnet reads of a client's DHCPv6 message.
type request6 struct {
	kind           dhcpv6.MessageType
	transaction    dhcpv6.TransactionID
	client, server []byte       // DUIDs; nil: absent
	association    *association // the first for non-temporary addresses; nil: none
	delegation     *[4]byte     // the id of the first association for prefixes; nil: none
	rapidCommit    bool
	wantsFQDN      bool
}

// association is an IA_NA option, with the addresses that the client has or wants.
type association struct {
	id        [4]byte
	addresses []netip.Addr
}

// splitOptions leaves the values undecoded. The library's decoders expand compressed domain names, wherever they are
// nested, in a time that grows with the cube of the length.
func splitOptions(b []byte) (options dhcpv6.Options, ok bool) {
	err := options.FromBytesWithParser(b, func(code dhcpv6.OptionCode, value []byte) (dhcpv6.Option, error) {
		return &dhcpv6.OptionGeneric{OptionCode: code, OptionData: value}, nil
	})
	return options, err == nil
}

// parseRequest6 reads a UDP payload in linear time. ok is false if it is malformed.
func parseRequest6(b []byte) (q request6, ok bool) {
	const headerLen = 4
	if len(b) < headerLen {
		return q, false
	}
	q.kind, q.transaction = dhcpv6.MessageType(b[0]), dhcpv6.TransactionID(b[1:headerLen])
	options, ok := splitOptions(b[headerLen:])
	for _, o := range options {
		switch o.Code() {
		case dhcpv6.OptionClientID:
			q.client = o.ToBytes()
			ok = ok && len(q.client) > 0 && len(q.client) <= maxDUID
		case dhcpv6.OptionServerID:
			q.server = o.ToBytes()
			ok = ok && len(q.server) > 0
		case dhcpv6.OptionRapidCommit:
			q.rapidCommit = true
		case dhcpv6.OptionFQDN:
			q.wantsFQDN = true
		case dhcpv6.OptionIANA:
			if q.association == nil {
				q.association = parseAssociation(o.ToBytes())
				ok = ok && q.association != nil
			}
		case dhcpv6.OptionIAPD:
			if value := o.ToBytes(); q.delegation == nil && len(value) >= len(q.delegation) {
				q.delegation = (*[4]byte)(value)
			}
		}
	}
	return q, ok
}

// parseAssociation returns nil if the option is malformed.
func parseAssociation(b []byte) *association {
	const headerLen, addressLen = 12, 24 // with their timers
	if len(b) < headerLen {
		return nil
	}
	options, ok := splitOptions(b[headerLen:])
	if !ok {
		return nil
	}
	a := &association{id: [4]byte(b)}
	for _, o := range options.Get(dhcpv6.OptionIAAddr) {
		value := o.ToBytes()
		if len(value) < addressLen {
			return nil
		}
		if len(a.addresses) < maxAddresses {
			a.addresses = append(a.addresses, netip.AddrFrom16([16]byte(value)))
		}
	}
	return a
}

// forThisServer reports whether the message names a server where it must, and no other one (RFC 8415, section 16).
func (q request6) forThisServer() bool {
	named := string(q.server) == string(serverID.ToBytes())
	switch q.kind {
	case dhcpv6.MessageTypeSolicit, dhcpv6.MessageTypeConfirm, dhcpv6.MessageTypeRebind:
		return q.server == nil
	case dhcpv6.MessageTypeRequest, dhcpv6.MessageTypeRenew, dhcpv6.MessageTypeRelease, dhcpv6.MessageTypeDecline:
		return named
	case dhcpv6.MessageTypeInformationRequest:
		return q.server == nil || named
	}
	return false
}
