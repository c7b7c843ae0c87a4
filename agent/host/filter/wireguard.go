package filter

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"kvnet/agent/host/ruleset"
)

// WireGuardName is the name of the link that encrypts tunnels, and of its table.
const WireGuardName = "kvnet-wg"

var wireGuardTable = &nftables.Table{Family: nftables.TableFamilyINet, Name: WireGuardName}

// afterFirewalls follows IPVS and the host's own filter rules.
const afterFirewalls nftables.ChainPriority = 200

// WireGuard describes the table for encrypted tunnels.
type WireGuard struct {
	DataIP      netip.Addr
	TunnelPorts []uint16
	// RecordPeers is for ReachablePeers.
	RecordPeers bool
	// DropPlaintext drops the tunnel packets that bypass the link, in both directions.
	DropPlaintext bool
}

func reachableSet() *nftables.Set {
	return &nftables.Set{
		Table: wireGuardTable, ID: 1, Name: "reachable", KeyType: nftables.TypeIPAddr,
		Dynamic: true, HasTimeout: true, Timeout: 30 * time.Second, Size: 1 << 16,
	}
}

// ApplyWireGuard replaces the table in one transaction.
func ApplyWireGuard(c WireGuard) (*ruleset.Fingerprint, error) {
	w := replace(wireGuardTable)
	input := w.hook("input", nftables.ChainHookInput, afterFirewalls)
	output := w.hook("output", nftables.ChainHookOutput, afterFirewalls)
	// After SNAT, a guest's own tunnel through the node egress has a local source too.
	postrouting := w.hook("postrouting", nftables.ChainHookPostrouting, beforeSNAT)
	w.keepDecryptedOnHost(c.DataIP)
	f := familyOf(c.DataIP)
	reachable := reachableSet()
	reachable.KeyType = f.key
	if c.RecordPeers {
		if err := w.AddSet(reachable, nil); err != nil {
			return w.result(err)
		}
	}
	loadSource := []expr.Any{
		&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1}, equals(f.protocol),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: f.source, Len: f.key.Bytes},
	}
	for _, number := range c.TunnelPorts {
		tunnel := port{unix.IPPROTO_UDP, number}.destination()
		if c.RecordPeers {
			w.add(input, tunnel, from(WireGuardName), loadSource, addTo(reachable))
		}
		if c.DropPlaintext {
			w.add(input, tunnel, notFrom(WireGuardName), notFrom("lo"), drop)
			w.add(output, tunnel, notTo(WireGuardName), notTo("lo"), drop)
			// Linux routes a packet again if a firewall marks it. The output hook still shows the first route.
			w.add(postrouting, tunnel, notTo(WireGuardName), notTo("lo"), localSource(), drop)
		}
		// While the switch has no tunnel port, or a firewall rejects it, the host would quote decrypted packets in plaintext.
		w.add(output, unreachableFor(netip.AddrPortFrom(c.DataIP, number)), drop)
	}
	return w.result(w.Flush())
}

// keepDecryptedOnHost drops the packets from the link that are not for the host. WireGuard follows a host to a new address,
// and goes on delivering the packets for its former one.
func (w *writer) keepDecryptedOnHost(dataIP netip.Addr) {
	// This must precede routing, whose ICMP errors would quote the packet.
	prerouting, f := w.hook("prerouting", nftables.ChainHookPrerouting, afterDNAT), familyOf(dataIP)
	toOtherAddress := f.prefix(f.destination, expr.CmpOpNeq, netip.PrefixFrom(dataIP, dataIP.BitLen()))
	w.add(prerouting, from(WireGuardName), toOtherAddress, drop)
	w.add(prerouting, from(WireGuardName), []expr.Any{&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1}, differs(f.protocol)}, drop)
	// The host may no longer have its dataIp.
	w.add(w.hook("forward", nftables.ChainHookForward, afterDNAT), from(WireGuardName), drop)
}

// unreachableFor matches the ICMP error "destination unreachable" about a UDP packet without IP options or extension headers.
func unreachableFor(destination netip.AddrPort) []expr.Any {
	const quotedIP = 8
	f := familyOf(destination.Addr())
	return slices.Concat(protocol(f.icmp), []expr.Any{
		transportHeader(0, 1), equals(f.unreachable),
		transportHeader(quotedIP+f.nextHeader, 1), equals(unix.IPPROTO_UDP),
		transportHeader(quotedIP+f.destination, f.key.Bytes), equals(destination.Addr().AsSlice()...),
	}, comparePort(quotedIP+f.length+2, expr.CmpOpEq, destination.Port()))
}

// ReachablePeers returns the peers from which a tunnel packet has recently passed the link and the host's firewall.
func ReachablePeers() (map[netip.Addr]bool, error) {
	elements, err := new(nftables.Conn).GetSetElements(reachableSet())
	if err != nil {
		return nil, fmt.Errorf("read the nftables table %s: %w", WireGuardName, err)
	}
	peers := map[netip.Addr]bool{}
	for _, e := range elements {
		if peer, ok := netip.AddrFromSlice(e.Key); ok {
			peers[peer] = true
		}
	}
	return peers, nil
}

// RemoveWireGuard deletes the table, and reports whether it existed.
func RemoveWireGuard() (bool, error) { return ruleset.Remove(wireGuardTable) }
