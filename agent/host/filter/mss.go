package filter

import (
	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

const (
	flagSYN   = 0x02
	optionMSS = 2
)

// bridgeFilter is nft's priority "filter" in the family bridge. With br_netfilter, IP packets skip a chain of priority 0.
const bridgeFilter nftables.ChainPriority = -200

var (
	isSYN = append(protocol(unix.IPPROTO_TCP),
		transportHeader(tcpFlags, 1),
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{flagSYN}, Xor: []byte{0}},
		differs(0))
	// lowerMSS takes the value from register 1. The kernel never raises the option.
	lowerMSS = &expr.Exthdr{SourceRegister: 1, Op: expr.ExthdrOpTcpopt, Type: optionMSS, Offset: 2, Len: 2}
)

// ClampBridgedMSS makes TCP fit the MTU of an interface of a pod, once that is a port of a bridge. A bridge drops larger
// frames without an ICMP error. The rules name the interface by its index, because KubeVirt renames it.
func ClampBridgedMSS(link string, index, mtu int) error {
	w := replace(clampTable(link))
	forward := w.hook("forward", nftables.ChainHookForward, bridgeFilter)
	clamp := w.chain("clamp")
	// The option limits what its receiver sends, and the other end may have no clamp.
	for _, direction := range []expr.MetaKey{expr.MetaKeyIIF, expr.MetaKeyOIF} {
		viaLink := []expr.Any{&expr.Meta{Key: direction, Register: 1}, equals(binaryutil.NativeEndian.PutUint32(uint32(index))...)}
		w.add(forward, viaLink, isSYN, jump(clamp))
	}
	for _, f := range []struct {
		etherType uint16
		headers   int // of IP and TCP
	}{{unix.ETH_P_IP, 40}, {unix.ETH_P_IPV6, 60}} {
		mss := &expr.Immediate{Register: 1, Data: binaryutil.BigEndian.PutUint16(uint16(mtu - f.headers))}
		w.add(clamp, etherType(f.etherType), []expr.Any{mss, lowerMSS})
	}
	return writeError(w.table, w.Flush())
}

func etherType(number uint16) []expr.Any {
	return []expr.Any{&expr.Meta{Key: expr.MetaKeyPROTOCOL, Register: 1}, equals(binaryutil.BigEndian.PutUint16(number)...)}
}
