package filter

import (
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// This file has the tables of a VM's launcher pod. They are written in the network namespace of the calling thread.

func from(link string) []expr.Any    { return via(expr.MetaKeyIIFNAME, expr.CmpOpEq, link) }
func notFrom(link string) []expr.Any { return via(expr.MetaKeyIIFNAME, expr.CmpOpNeq, link) }
func to(link string) []expr.Any      { return via(expr.MetaKeyOIFNAME, expr.CmpOpEq, link) }
func notTo(link string) []expr.Any   { return via(expr.MetaKeyOIFNAME, expr.CmpOpNeq, link) }

// IsolateBridge keeps the pod from receiving or routing what arrives on a bridge, which need not exist yet.
func IsolateBridge(bridge string) error {
	w := replace(podTable(bridge))
	w.add(w.hook("input", nftables.ChainHookInput, afterDNAT), from(bridge), drop)
	// With br_netfilter, the frames that the bridge switches pass this hook too.
	w.add(w.hook("forward", nftables.ChainHookForward, afterDNAT), from(bridge), notTo(bridge), drop)
	return writeError(w.table, w.Flush())
}

// Ingress forwards TCP and UDP from one interface of a pod to an address behind another. Only responses come back.
type Ingress struct {
	From, To string
	Target   netip.Addr
	// PodBridge is KubeVirt's bridge for From, whose connections need tracking.
	PodBridge string
	// PodPorts are the TCP ports that are not forwarded.
	PodPorts []uint16
}

const (
	// beforeDefragmentation keeps untracked packets out of reassembly too.
	beforeDefragmentation nftables.ChainPriority = -450
	// afterKubeVirt lets the DNAT of an interface with masquerade win.
	afterKubeVirt nftables.ChainPriority = -99
)

// guestBridges begins the names of KubeVirt's bridges.
const guestBridges = "k6t-"

// ApplyIngress replaces the table.
func ApplyIngress(i Ingress) error {
	w := replace(ingressTable)
	raw := w.hook("prerouting-raw", nftables.ChainHookPrerouting, beforeDefragmentation)
	// NAT turns conntrack on, and with br_netfilter that would see all traffic of the guest.
	fromGuest := []expr.Any{&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: 1}, equals([]byte(guestBridges)...)}
	w.add(raw, fromGuest, notFrom(i.PodBridge), []expr.Any{&expr.Notrack{}})
	w.add(raw, notFrom(i.To), ipv4.is(ipv4.source, i.Target), drop)
	// With route_localnet, which a pod can also inherit from its host, the kernel would accept these.
	for _, link := range []string{i.From, i.To} {
		w.add(raw, from(link), ipv4.prefix(ipv4.destination, expr.CmpOpEq, loopbackPrefix), drop)
	}

	dnat := w.natHook("prerouting", nftables.ChainHookPrerouting, afterKubeVirt)
	w.keepPodPorts(dnat, i)
	for _, number := range []byte{unix.IPPROTO_TCP, unix.IPPROTO_UDP} {
		w.add(dnat, from(i.From), protocol(number), translateTo(i.Target))
	}
	w.add(w.natHook("postrouting", nftables.ChainHookPostrouting, *nftables.ChainPriorityNATSource), to(i.To), []expr.Any{&expr.Masq{}})

	input := w.hook("input", nftables.ChainHookInput, afterDNAT)
	w.add(input, from(i.To), protocol(unix.IPPROTO_TCP), isReply, openedTo(localhost), accept) // see ForwardLoopback
	w.add(input, from(i.To), drop)
	forward := w.hook("forward", nftables.ChainHookForward, afterDNAT)
	w.addMSSClamp(forward, from(i.To), to(i.To))
	w.add(forward, from(i.To), to(i.From), isReply, accept)
	w.add(forward, from(i.To), drop)
	w.add(forward, to(i.To), notFrom(i.From), drop)
	w.add(forward, notTo(i.To), ipv4.is(ipv4.destination, i.Target), drop) // after the interface was unplugged
	return writeError(w.table, w.Flush())
}

func (w *writer) keepPodPorts(dnat *nftables.Chain, i Ingress) {
	for _, number := range i.PodPorts {
		w.add(dnat, port{unix.IPPROTO_TCP, number}.destination(), accept)
	}
}

// translateTo is DNAT for IPv4.
func translateTo(target netip.Addr) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1}, equals(ipv4.protocol),
		&expr.Immediate{Register: 1, Data: target.AsSlice()},
		&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: 1},
	}
}

func (w *writer) natHook(name string, number *nftables.ChainHook, priority nftables.ChainPriority) *nftables.Chain {
	return w.AddChain(&nftables.Chain{Table: w.table, Name: name, Type: nftables.ChainTypeNAT, Hooknum: number, Priority: &priority})
}

// Offsets in the IPv4 header.
const (
	fragmentField = 6
	checksumField = 10
)

// AllowFragmentation clears the flag "don't fragment" of the IPv4 packets that arrive on i.To, which must exist.
// It also gives later fragments the source i.Target, which a userspace switch cannot do without corrupting them.
// It has a transaction of its own, because Linux 7.2 refuses it in a user namespace.
func AllowFragmentation(i Ingress) error {
	w := replace(fragmentationTable)
	// In any other hook, Linux 7.2 accepts the rule and skips the write.
	ingress := w.AddChain(&nftables.Chain{
		Table: w.table, Name: "ingress", Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookIngress, Priority: nftables.ChainPriorityFilter, Device: i.To,
	})
	w.add(ingress, etherType(unix.ETH_P_IP), clearDontFragment)
	w.add(ingress, etherType(unix.ETH_P_IP), isLaterFragment, []expr.Any{
		&expr.Immediate{Register: 1, Data: i.Target.AsSlice()},
		&expr.Payload{
			OperationType: expr.PayloadWrite, SourceRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: ipv4.source, Len: 4,
			CsumType: expr.CsumTypeInet, CsumOffset: checksumField,
		},
	})
	return writeError(w.table, w.Flush())
}

var clearDontFragment = []expr.Any{
	&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: fragmentField, Len: 2},
	&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 2, Mask: []byte{0xbf, 0xff}, Xor: []byte{0, 0}},
	&expr.Payload{
		OperationType: expr.PayloadWrite, SourceRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: fragmentField, Len: 2,
		CsumType: expr.CsumTypeInet, CsumOffset: checksumField,
	},
}

var isLaterFragment = []expr.Any{
	&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: fragmentField, Len: 2},
	&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 2, Mask: []byte{0x1f, 0xff}, Xor: []byte{0, 0}},
	differs(0, 0),
}
