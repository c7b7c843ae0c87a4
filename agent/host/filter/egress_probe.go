package filter

import (
	"net"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"go4.org/netipx"
	"golang.org/x/sys/unix"
)

// ProbeMAC is the source of the agent's probes. No VM's packet has it, because routers send with their own.
var ProbeMAC = net.HardwareAddr{0x02, 0x6b, 0x76, 0, 0, 2}

const (
	// ProbeID is the source port of a TCP probe, and the identifier of a ping.
	ProbeID = 27510
	// ProbeTTL is the TTL of a TCP probe. It would end at the next hop even if the table were missing.
	ProbeTTL = 2
)

// ProbeSource is the source of the probes: the last address of the prefix that is not the bridge's. A router may have it too.
func (e Egress) ProbeSource() netip.Addr {
	ip := netipx.PrefixLastIP(e.Address).Prev()
	if ip == e.Address.Addr() {
		return ip.Prev()
	}
	return ip
}

// Counter names a counter of the egress table.
type Counter string

const (
	// ProbesPassed counts the TCP probes that have passed the host's firewall. The table then drops them.
	ProbesPassed Counter = "probes-passed"
	// PingResponses counts the responses to the agent's pings.
	PingResponses Counter = "ping-responses"
	// ResponsesReceived counts the packets of open connections to routers, before the host's firewall.
	ResponsesReceived Counter = "responses-received"
	// ResponsesPassed counts the same packets after it.
	ResponsesPassed Counter = "responses-passed"
)

// Read returns the number of packets since ApplyEgress.
func (c Counter) Read() uint64 { return packets(egressTable, string(c)) }

func (w *writer) addProbeRules(forward *nftables.Chain, source netip.Addr) {
	const (
		sourceMAC = 6
		ttl       = 8
		icmpType  = 0
		icmpID    = 4
		echoReply = 0
	)
	count := func(c Counter) []expr.Any { return w.counter(string(c)) }
	passed := w.hook("forwarded", nftables.ChainHookPostrouting, beforeSNAT)
	// Neither blocked prefixes nor a router's limit are a fault of the host.
	w.add(forward, fromBridge, []expr.Any{
		&expr.Meta{Key: expr.MetaKeyIIFTYPE, Register: 1}, equals(binaryutil.NativeEndian.PutUint16(unix.ARPHRD_ETHER)...),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseLLHeader, Offset: sourceMAC, Len: 6}, equals(ProbeMAC...),
	}, ipv4.is(ipv4.source, source), accept)
	w.add(passed, ipv4.is(ipv4.source, source),
		[]expr.Any{&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: ttl, Len: 1}, equals(ProbeTTL - 1)},
		protocol(unix.IPPROTO_TCP), comparePort(sourcePort, expr.CmpOpEq, ProbeID), count(ProbesPassed), drop)

	w.add(forward, toBridge, inState(expr.CtStateBitESTABLISHED), count(ResponsesReceived))
	w.add(passed, toBridge, inState(expr.CtStateBitESTABLISHED), count(ResponsesPassed))
	w.add(passed, toBridge, ipv4.is(ipv4.destination, source), protocol(unix.IPPROTO_ICMP),
		[]expr.Any{transportHeader(icmpType, 1), equals(echoReply)}, comparePort(icmpID, expr.CmpOpEq, ProbeID), count(PingResponses), drop)
}
