package explain

import (
	"net/netip"
	"strings"

	"kvnet/handlers/dhcp"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

const (
	dhcpServerPort = 67
	dhcpClientPort = 68

	dhcpv6ServerPort = 547
	dhcpv6ClientPort = 546
)

// dhcpClientPorts has the client's port for each server port.
var dhcpClientPorts = map[uint16]uint16{dhcpServerPort: dhcpClientPort, dhcpv6ServerPort: dhcpv6ClientPort}

// The addresses to which clients send their first request.
var (
	limitedBroadcast = netip.AddrFrom4([4]byte{255, 255, 255, 255})
	allDHCPv6Servers = netip.MustParseAddr("ff02::1:2")
)

// isDHCPRequest reports whether a packet goes from a DHCP client to a server.
func isDHCPRequest(p trace.Packet) bool {
	server := uint16(dhcpServerPort)
	if p.Family() == model.IPv6 {
		server = dhcpv6ServerPort
	}
	return p.Protocol == flow.ProtoUDP && p.DstPort == server && p.SrcPort == dhcpClientPorts[server]
}

// answerDHCP completes the trace of a DHCP request that the rules send to kvnet.
func (f *fabric) answerDHCP(out *api.Trace, request leg) {
	port := request.sender.port
	if request.stuck != "" || request.path.End != trace.Controller || port == nil || !isDHCPRequest(request.packet) {
		return
	}
	lease := dhcp.DescribeIn(viewOf(f.DB, request.packet.Dst), port.MAC)
	if lease == nil {
		out.Request.End += ", but has no lease for the port"
		return
	}
	out.Request.Arrives, out.Works = true, out.Live == nil // a live trace sends no valid request
	out.Request.End += ", and responds with " + strings.Join(lease, ", ")
}
