package filter

import (
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

var (
	localhost      = netip.MustParseAddr("127.0.0.1")
	loopbackPrefix = netip.MustParsePrefix("127.0.0.0/8")
)

// Offsets in the TCP header.
const (
	tcpSourcePort      = 0
	tcpDestinationPort = 2
	tcpSequence        = 4
	tcpAcknowledgment  = 8
	tcpChecksum        = 16
)

const (
	flagRST = 0x04
	flagACK = 0x10

	// attemptTimeout outlasts the first retransmission of a SYN.
	attemptTimeout = 3 * time.Second
	maxAttempts    = 4096
)

// ForwardLoopback sends the TCP connections that root opens to 127.0.0.1 on to the target of ApplyIngress, unless the pod
// listens on their port. That is how a container runtime serves kubectl port-forward. i.To needs route_localnet.
//
// NAT must decide in the output hook, where nftables cannot look a listener up. So the pod gets the first SYN. If it
// refuses, conntrack forgets the connection, the table withholds the reset, and the repeated SYN is translated.
func ForwardLoopback(i Ingress) error {
	err := forwardLoopback(i, spoilAcknowledgment)
	if errors.Is(err, unix.EPERM) { // in a user namespace on Linux 7.2
		return forwardLoopback(i, drop)
	}
	return err
}

func forwardLoopback(i Ingress, withhold []expr.Any) error {
	w := replace(loopbackTable)
	tried := attemptSet(w.table, 1, "tried")
	refused := attemptSet(w.table, 2, "refused")
	if err := errors.Join(w.AddSet(tried, nil), w.AddSet(refused, nil)); err != nil {
		return writeError(w.table, err)
	}
	local := slices.Concat(ipv4.is(ipv4.destination, localhost), protocol(unix.IPPROTO_TCP))

	dnat := w.natHook("output", nftables.ChainHookOutput, afterKubeVirt)
	w.keepPodPorts(dnat, i)
	// The pod's own processes are not root. They must not take the guest for a listener that is yet to start.
	request := slices.Concat(local, fromRoot, loadPorts(tcpSourcePort, tcpDestinationPort))
	w.add(dnat, request, isIn(refused), translateTo(i.Target))
	w.add(dnat, request, addTo(tried))

	response := loadPorts(tcpDestinationPort, tcpSourcePort)
	w.add(w.hook("refusals", nftables.ChainHookOutput, afterDNAT), local, refusesSYN, response, isIn(tried), response, addTo(refused), withhold)

	leaving := w.hook("postrouting", nftables.ChainHookPostrouting, afterDNAT)
	w.add(leaving, notTo(i.To), ipv4.is(ipv4.source, localhost), ipv4.is(ipv4.destination, i.Target), drop) // after the interface was unplugged
	return writeError(w.table, w.Flush())
}

// attemptSet returns a set of pairs of a client's and a server's port.
func attemptSet(t *nftables.Table, id uint32, name string) *nftables.Set {
	return &nftables.Set{
		Table: t, ID: id, Name: name, KeyType: nftables.MustConcatSetType(nftables.TypeInetService, nftables.TypeInetService),
		Dynamic: true, HasTimeout: true, Timeout: attemptTimeout, Size: maxAttempts,
	}
}

// loadPorts loads the key for isIn and addTo from two offsets of the TCP header.
func loadPorts(client, server uint32) []expr.Any {
	return []expr.Any{
		transportHeader(client, 2),
		&expr.Payload{DestRegister: unix.NFT_REG32_01, Base: expr.PayloadBaseTransportHeader, Offset: server, Len: 2},
	}
}

func isIn(set *nftables.Set) []expr.Any {
	return []expr.Any{&expr.Lookup{SourceRegister: 1, SetName: set.Name, SetID: set.ID}}
}

func addTo(set *nftables.Set) []expr.Any {
	return []expr.Any{&expr.Dynset{SrcRegKey: 1, SetName: set.Name, SetID: set.ID, Operation: unix.NFT_DYNSET_OP_UPDATE}}
}

var (
	fromRoot = []expr.Any{&expr.Meta{Key: expr.MetaKeySKUID, Register: 1}, equals(0, 0, 0, 0)}
	// refusesSYN does not match the reset of an open connection, which has a sequence number.
	refusesSYN = []expr.Any{transportHeader(tcpFlags, 1), equals(flagRST | flagACK), transportHeader(tcpSequence, 4), equals(0, 0, 0, 0)}
	// spoilAcknowledgment makes the client ignore a reset. Linux then repeats its SYN at once, and not after a second.
	spoilAcknowledgment = []expr.Any{
		transportHeader(tcpAcknowledgment, 4),
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: []byte{0xff, 0xff, 0xff, 0xff}, Xor: []byte{0x40, 0, 0, 0}},
		&expr.Payload{
			OperationType: expr.PayloadWrite, SourceRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: tcpAcknowledgment, Len: 4,
			CsumType: expr.CsumTypeInet, CsumOffset: tcpChecksum,
		},
	}
)
