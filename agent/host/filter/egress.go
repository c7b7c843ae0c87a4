package filter

import (
	"errors"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"kvnet/agent/host/ruleset"
)

// EgressName is that of the bridge, as model.NodeEgress, and of the table.
const EgressName = "kvnet-egress"

// Egress says what routers may reach through the host's bridge EgressName. The zero value lets nothing pass.
// A table of its own masquerades them. It checks destinations after DNAT, so no Service leads past it.
type Egress struct {
	// Address is that of the bridge.
	Address netip.Prefix
	Blocked []netip.Prefix
	// Allowed are single addresses that may be reached, also if they are the host's own or those of a Service.
	Allowed []netip.Addr
	// DNSServers may be reached on port 53.
	DNSServers []netip.Addr
	// Helpers says that NAT follows FTP and TFTP to their data connections.
	Helpers bool
}

var egressTable = &nftables.Table{Family: nftables.TableFamilyINet, Name: EgressName}

var (
	ipv4       = families[0]
	fromBridge = viaBridge(expr.MetaKeyIIFNAME, expr.CmpOpEq)
	toBridge   = viaBridge(expr.MetaKeyOIFNAME, expr.CmpOpEq)
	toOutside  = viaBridge(expr.MetaKeyOIFNAME, expr.CmpOpNeq)
)

// ApplyEgress replaces the table. Nothing passes unchecked meanwhile.
func ApplyEgress(e Egress) (*ruleset.Fingerprint, error) {
	w := replace(egressTable)
	check := w.chain("from-routers")
	input := w.hook("input", nftables.ChainHookInput, afterDNAT)
	forward := w.hook("forward", nftables.ChainHookForward, afterDNAT)

	w.addLocalDNS(input, e)
	w.add(input, fromBridge, jump(check))
	for _, ip := range e.Allowed {
		w.add(input, fromBridge, ipv4.is(ipv4.destination, ip), accept)
	}
	w.add(input, fromBridge, drop)
	w.add(forward, toBridge, inState(expr.CtStateBitNEW|expr.CtStateBitINVALID|expr.CtStateBitUNTRACKED), drop)
	if !e.Address.IsValid() {
		w.add(forward, fromBridge, drop)
		return w.result(w.Flush())
	}

	w.addProbeRules(forward, e.ProbeSource())
	w.addMSSClamp(forward, fromBridge, toBridge)
	if e.Helpers {
		w.addHelpers(forward)
	}
	w.add(forward, fromBridge, jump(check))
	if err := w.addChecks(check, e); err != nil {
		return w.result(err)
	}
	return w.result(w.flushWithMasquerade(e.Address))
}

// addLocalDNS admits queries to a server on the host itself. NodeLocal DNS exempts them from conntrack.
func (w *writer) addLocalDNS(input *nftables.Chain, e Egress) {
	if !e.Address.IsValid() {
		return
	}
	fromRouter := ipv4.prefix(ipv4.source, expr.CmpOpEq, e.Address)
	for _, server := range e.DNSServers {
		for _, number := range []byte{unix.IPPROTO_UDP, unix.IPPROTO_TCP} {
			w.add(input, fromBridge, fromRouter, ipv4.is(ipv4.destination, server), port{number, dnsPort}.destination(),
				inState(expr.CtStateBitUNTRACKED), accept)
		}
	}
}

const dnsPort = 53

// addChecks adds the rules that decide what routers reach.
func (w *writer) addChecks(check *nftables.Chain, e Egress) error {
	blocked, err := addRanges(w.Conn, e.Blocked)
	if err != nil {
		return err
	}
	w.add(check, []expr.Any{&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1}, differs(ipv4.protocol)}, drop)
	w.add(check, ipv4.prefix(ipv4.source, expr.CmpOpNeq, e.Address), drop)
	// They would leave without masquerading.
	w.add(check, inState(expr.CtStateBitINVALID|expr.CtStateBitUNTRACKED), drop)
	if err := w.addLimits(check); err != nil {
		return err
	}
	w.add(check, ipv4.is(ipv4.destination, e.Address.Addr()), isReply, accept)
	for _, ip := range e.Allowed {
		w.add(check, openedTo(ip), accept)
	}
	for _, server := range e.DNSServers {
		for _, number := range []byte{unix.IPPROTO_UDP, unix.IPPROTO_TCP} {
			w.add(check, openedTo(server), protocol(number), []expr.Any{&expr.Ct{Register: 1, Key: expr.CtKeyPROTODST}, equals(0, dnsPort)}, accept)
		}
	}
	w.add(check, ipv4.address(ipv4.destination, blocked, true), drop)
	return nil
}

func differs(data ...byte) *expr.Cmp { return &expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: data} }

func viaBridge(key expr.MetaKey, op expr.CmpOp) []expr.Any { return via(key, op, EgressName) }

// via compares the name of the input or output interface.
func via(key expr.MetaKey, op expr.CmpOp, link string) []expr.Any {
	name := make([]byte, unix.IFNAMSIZ)
	copy(name, link)
	return []expr.Any{&expr.Meta{Key: key, Register: 1}, &expr.Cmp{Op: op, Register: 1, Data: name}}
}

// openedTo matches the destination before DNAT, which may be a Service. nft needs the family to print the address.
func openedTo(ip netip.Addr) []expr.Any {
	return []expr.Any{&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1}, equals(ipv4.protocol), &expr.Ct{Register: 1, Key: expr.CtKeyDST}, equals(ip.AsSlice()...)}
}

const directionReply = 1 // IP_CT_DIR_REPLY

var isReply = []expr.Any{&expr.Ct{Register: 1, Key: expr.CtKeyDIRECTION}, equals(directionReply)}

func inState(bits uint32) []expr.Any { return hasBits(expr.CtKeySTATE, bits) }

// is matches the address at an offset of the header.
func (f family) is(offset uint32, ip netip.Addr) []expr.Any {
	return f.prefix(offset, expr.CmpOpEq, netip.PrefixFrom(ip, ip.BitLen()))
}

// prefix compares the address at an offset of the header with a prefix.
func (f family) prefix(offset uint32, op expr.CmpOp, p netip.Prefix) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1}, equals(f.protocol),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: f.key.Bytes},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: f.key.Bytes, Mask: netipx.PrefixIPNet(p).Mask, Xor: make([]byte, f.key.Bytes)},
		&expr.Cmp{Op: op, Register: 1, Data: p.Masked().Addr().AsSlice()},
	}
}

// addRanges adds a set of IPv4 prefixes.
func addRanges(c *nftables.Conn, prefixes []netip.Prefix) (*nftables.Set, error) {
	var merged netipx.IPSetBuilder
	for _, p := range prefixes {
		merged.AddPrefix(p)
	}
	ranges, err := merged.IPSet()
	var elements []nftables.SetElement
	for _, r := range ranges.Ranges() {
		elements = append(elements, nftables.SetElement{Key: r.From().AsSlice()})
		if end := r.To().Next(); end.IsValid() {
			elements = append(elements, nftables.SetElement{Key: end.AsSlice(), IntervalEnd: true})
		}
	}
	set := &nftables.Set{Table: egressTable, ID: 1, Name: "blocked", KeyType: nftables.TypeIPAddr, Interval: true}
	return set, errors.Join(err, addSet(c, set, elements))
}

// RemoveEgress deletes the table, and reports whether it existed.
func RemoveEgress() (bool, error) { return ruleset.Remove(egressTable) }
