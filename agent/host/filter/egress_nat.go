package filter

import (
	"encoding/binary"
	"errors"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"kvnet/agent/host/ruleset"
)

// Masquerading uses Linux's ephemeral ports, so that no VM sends from a privileged port or a NodePort of the host.
const (
	firstMasqueradePort = 32768
	lastMasqueradePort  = 60999
	// MasqueradePorts is how many connections all routers of a host can have to one port of a server.
	MasqueradePorts = lastMasqueradePort - firstMasqueradePort + 1
)

// Priorities in the postrouting hook. All NAT chains run together, at priority 100.
const (
	beforeSNAT nftables.ChainPriority = 99
	afterSNAT  nftables.ChainPriority = 110
)

// Offsets in the transport header.
const (
	sourcePort      = 0
	destinationPort = 2
	tcpFlags        = 13
)

func transportHeader(offset, length uint32) expr.Any {
	return &expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: offset, Len: length}
}

func comparePort(offset uint32, op expr.CmpOp, number uint16) []expr.Any {
	return []expr.Any{transportHeader(offset, 2), &expr.Cmp{Op: op, Register: 1, Data: binaryutil.BigEndian.PutUint16(number)}}
}

// flushWithMasquerade adds the masquerading, and writes the table. The library omits the flag without which a port range has no
// effect, so those rules follow in a second transaction. The first packet of a connection is dropped between the two.
func (w *writer) flushWithMasquerade(routers netip.Prefix) error {
	leaving := append(ipv4.prefix(ipv4.source, expr.CmpOpEq, routers), toOutside...)
	withPorts := w.chain("with-ports")
	postrouting := w.AddChain(&nftables.Chain{
		Table: w.table, Name: "postrouting", Type: nftables.ChainTypeNAT, Hooknum: nftables.ChainHookPostrouting, Priority: new(beforeSNAT),
	})
	w.add(postrouting, leaving, jump(withPorts))
	var ranged [][]expr.Any
	for _, number := range []byte{unix.IPPROTO_TCP, unix.IPPROTO_UDP, unix.IPPROTO_SCTP} {
		w.add(postrouting, leaving, protocol(number), drop)
		ranged = append(ranged, append(protocol(number),
			&expr.Immediate{Register: 1, Data: binaryutil.BigEndian.PutUint16(firstMasqueradePort)},
			&expr.Immediate{Register: 2, Data: binaryutil.BigEndian.PutUint16(lastMasqueradePort)}))
	}
	w.add(postrouting, leaving, []expr.Any{&expr.Masq{}})
	// A flow that began while the table was missing has a conntrack entry without NAT.
	w.add(w.hook("untranslated", nftables.ChainHookPostrouting, afterSNAT), fromBridge, leaving, drop)

	masquerade, err := masqueradeToPorts()
	if err != nil {
		return err
	}
	if err := w.Flush(); err != nil {
		return err
	}
	w.rules += len(ranged)
	err = ruleset.Append(withPorts, ranged, masquerade)
	if errors.Is(err, unix.ENOENT) { // callers take that for a missing kernel module
		return ruleset.ErrChanged
	}
	return err
}

// masqueradeToPorts encodes the expression that takes its port range from the registers 1 and 2.
func masqueradeToPorts() ([]byte, error) {
	encoder := netlink.NewAttributeEncoder()
	encoder.ByteOrder = binary.BigEndian
	encoder.String(unix.NFTA_EXPR_NAME, "masq")
	encoder.Nested(unix.NFTA_EXPR_DATA, func(data *netlink.AttributeEncoder) error {
		data.Uint32(unix.NFTA_MASQ_FLAGS, unix.NF_NAT_RANGE_PROTO_SPECIFIED)
		data.Uint32(unix.NFTA_MASQ_REG_PROTO_MIN, 1)
		data.Uint32(unix.NFTA_MASQ_REG_PROTO_MAX, 2)
		return nil
	})
	return encoder.Encode()
}

// addMSSClamp lowers the MSS to what the host's routes carry, because many servers get no ICMP errors.
func (w *writer) addMSSClamp(forward *nftables.Chain, directions ...[]expr.Any) {
	for _, direction := range directions {
		w.add(forward, direction, isSYN, []expr.Any{
			&expr.Rt{Register: 1, Key: expr.RtTCPMSS},
			&expr.Byteorder{SourceRegister: 1, DestRegister: 1, Op: expr.ByteorderHton, Len: 2, Size: 2},
			lowerMSS,
		})
	}
}

// addHelpers lets FTP and TFTP pass the masquerading.
func (w *writer) addHelpers(forward *nftables.Chain) {
	for _, h := range []struct {
		name string
		port
	}{{"ftp", port{unix.IPPROTO_TCP, 21}}, {"tftp", port{unix.IPPROTO_UDP, 69}}} {
		w.AddObj(&nftables.NamedObj{
			Table: w.table, Name: h.name, Type: nftables.ObjTypeCtHelper,
			Obj: &expr.CtHelper{Name: h.name, L3Proto: unix.NFPROTO_IPV4, L4Proto: h.protocol},
		})
		w.add(forward, fromBridge, h.destination(), []expr.Any{&expr.Objref{Type: int(nftables.ObjTypeCtHelper), Name: h.name}})
	}
	// An FTP data connection keeps the port that the VM has chosen. After a drop, the next attempt is an ordinary connection.
	data := append(protocol(unix.IPPROTO_TCP), inState(expr.CtStateBitRELATED)...)
	w.add(forward, fromBridge, data, comparePort(sourcePort, expr.CmpOpLt, firstMasqueradePort), drop)
	w.add(forward, toBridge, data, comparePort(destinationPort, expr.CmpOpLt, firstMasqueradePort), drop)
}
