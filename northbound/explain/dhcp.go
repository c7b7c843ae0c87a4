package explain

import (
	"net/netip"
	"strings"

	"kvnet/handlers/dhcp"
	"kvnet/northbound/api"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

const (
	dhcpServerPort = 67
	dhcpClientPort = 68
)

var limitedBroadcast = netip.AddrFrom4([4]byte{255, 255, 255, 255})

// isDHCPRequest reports whether a packet goes from a DHCP client to a server.
func isDHCPRequest(p trace.Packet) bool {
	return p.Protocol == flow.ProtoUDP && p.SrcPort == dhcpClientPort && p.DstPort == dhcpServerPort
}

// answerDHCP completes the trace of a DHCP request that the rules send to kvnet.
func (f *fabric) answerDHCP(out *api.Trace, request leg) {
	port := request.sender.port
	if request.stuck != "" || request.path.End != trace.Controller || port == nil || !isDHCPRequest(request.packet) {
		return
	}
	lease := dhcp.Describe(f.DB.View, port.MAC)
	if lease == nil {
		out.Request.End += ", and has no lease for the port"
		return
	}
	out.Request.Arrives, out.Works = true, out.Live == nil // a live trace sends no valid request
	out.Request.End += ", and responds with " + strings.Join(lease, ", ")
}
