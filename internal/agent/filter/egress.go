package filter

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"go4.org/netipx"
	"golang.org/x/sys/unix"
)

// EgressName is that of the bridge, as model.NodeEgress, and of the table.
const EgressName = "kvnet-egress"

// Egress says what routers may reach through the host's bridge EgressName. The zero value lets nothing pass.
// A table of its own masquerades them. It checks destinations after DNAT, so no Service leads past it.
type Egress struct {
	// Address is that of the bridge.
	Address netip.Prefix   `json:"address,omitzero"`
	Blocked []netip.Prefix `json:"blocked,omitempty"`
	// Allowed are single addresses that may be reached, also if they are the host's own or those of a Service.
	Allowed []netip.Addr `json:"allowed,omitempty"`
	// DNSServers may be reached on port 53.
	DNSServers []netip.Addr `json:"dnsServers,omitempty"`
}

var egressTable = &nftables.Table{Family: nftables.TableFamilyINet, Name: EgressName}

// Masquerading uses Linux's ephemeral ports, so that no VM sends from a privileged port or a NodePort of the host.
const firstMasqueradePort, lastMasqueradePort = 32768, 60999

// ApplyEgress replaces the table in one transaction.
func ApplyEgress(e Egress) error {
	c := &nftables.Conn{}
	c.DelTable(c.AddTable(egressTable)) // only one that exists can be deleted
	c.AddTable(egressTable)
	add := func(chain *nftables.Chain, verdict expr.Any, matches ...[]expr.Any) {
		c.AddRule(&nftables.Rule{Table: egressTable, Chain: chain, Exprs: append(slices.Concat(matches...), verdict)})
	}
	hook := func(name string, kind nftables.ChainType, number *nftables.ChainHook, priority nftables.ChainPriority) *nftables.Chain {
		return c.AddChain(&nftables.Chain{Table: egressTable, Name: name, Type: kind, Hooknum: number, Priority: &priority})
	}
	check := c.AddChain(&nftables.Chain{Table: egressTable, Name: "from-routers"})
	input := hook("input", nftables.ChainTypeFilter, nftables.ChainHookInput, afterDNAT)
	forward := hook("forward", nftables.ChainTypeFilter, nftables.ChainHookForward, afterDNAT)
	accept, drop := &expr.Verdict{Kind: expr.VerdictAccept}, &expr.Verdict{Kind: expr.VerdictDrop}
	jump := &expr.Verdict{Kind: expr.VerdictJump, Chain: check.Name}
	fromBridge, toBridge := viaBridge(expr.MetaKeyIIFNAME, expr.CmpOpEq), viaBridge(expr.MetaKeyOIFNAME, expr.CmpOpEq)
	ipv4 := families[0]

	add(forward, drop, toBridge, inState(expr.CtStateBitNEW|expr.CtStateBitINVALID|expr.CtStateBitUNTRACKED))
	add(forward, jump, fromBridge)
	add(input, jump, fromBridge)
	for _, ip := range e.Allowed {
		add(input, accept, fromBridge, ipv4.prefix(ipv4.destination, expr.CmpOpEq, netip.PrefixFrom(ip, ip.BitLen())))
	}
	add(input, drop, fromBridge)

	var err error
	if e.Address.IsValid() {
		var blocked *nftables.Set
		blocked, err = addRanges(c, e.Blocked)
		add(check, drop, []expr.Any{&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1}, &expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: []byte{ipv4.protocol}}})
		add(check, drop, ipv4.prefix(ipv4.source, expr.CmpOpNeq, e.Address))
		add(check, drop, inState(expr.CtStateBitINVALID|expr.CtStateBitUNTRACKED)) // they would leave without masquerading
		const reply = 1                                                            // IP_CT_DIR_REPLY
		add(check, accept, ipv4.prefix(ipv4.destination, expr.CmpOpEq, netip.PrefixFrom(e.Address.Addr(), 32)),
			[]expr.Any{&expr.Ct{Register: 1, Key: expr.CtKeyDIRECTION}, equals(reply)})
		for _, ip := range e.Allowed {
			add(check, accept, openedTo(ip))
		}
		for _, server := range e.DNSServers {
			for _, number := range []byte{unix.IPPROTO_UDP, unix.IPPROTO_TCP} {
				add(check, accept, openedTo(server), protocol(number), []expr.Any{&expr.Ct{Register: 1, Key: expr.CtKeyPROTODST}, equals(0, 53)})
			}
		}
		add(check, drop, ipv4.address(ipv4.destination, blocked, true))
		add(hook("postrouting", nftables.ChainTypeNAT, nftables.ChainHookPostrouting, *nftables.ChainPriorityNATSource-1),
			&expr.Masq{ToPorts: true, RegProtoMin: 1, RegProtoMax: 2},
			ipv4.prefix(ipv4.source, expr.CmpOpEq, e.Address), viaBridge(expr.MetaKeyOIFNAME, expr.CmpOpNeq), []expr.Any{
				&expr.Immediate{Register: 1, Data: binaryutil.BigEndian.PutUint16(firstMasqueradePort)},
				&expr.Immediate{Register: 2, Data: binaryutil.BigEndian.PutUint16(lastMasqueradePort)},
			})
	} else {
		add(check, drop)
	}
	if err == nil {
		err = c.Flush()
	}
	return writeError(egressTable, err)
}

func viaBridge(key expr.MetaKey, op expr.CmpOp) []expr.Any {
	name := make([]byte, unix.IFNAMSIZ)
	copy(name, EgressName)
	return []expr.Any{&expr.Meta{Key: key, Register: 1}, &expr.Cmp{Op: op, Register: 1, Data: name}}
}

// openedTo matches the destination before DNAT, which may be a Service.
func openedTo(ip netip.Addr) []expr.Any {
	return []expr.Any{&expr.Ct{Register: 1, Key: expr.CtKeyDST}, equals(ip.AsSlice()...)}
}

func inState(bits uint32) []expr.Any { return hasBits(expr.CtKeySTATE, bits) }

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

// HasEgress reports whether the table is installed, and has not been flushed.
func HasEgress() bool {
	rules, _ := new(nftables.Conn).GetRules(egressTable, &nftables.Chain{Name: "forward"}) // fails if there is no table
	return len(rules) > 0
}

// RemoveEgress deletes the table, and reports whether it existed.
func RemoveEgress() (bool, error) { return remove(egressTable) }

// writeError names a table in the error of its transaction, which may be nil.
func writeError(t *nftables.Table, err error) error {
	if errno, ok := errors.AsType[unix.Errno](err); ok {
		err = errno // the kernel repeats it for each rule
	}
	if err != nil {
		return fmt.Errorf("write the nftables table %s: %w", t.Name, err)
	}
	return nil
}
