package isolation

import (
	"log/slog"
	"net/netip"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv6"
	"github.com/insomniacslk/dhcp/iana"

	"kvnet/handlers/dhcp"
	"kvnet/model"
	"kvnet/southbound/packet"
	"kvnet/southbound/tap"
)

// leases pass the rules, and then the leader's responder.
var leases = []scenario{
	{name: "DHCP", only: "IPv4", run: func(x *exchange) {
		request := x.tcp("red/flat", "10.0.4.1").asUDP().ports(68, 67).broadcast().from(netip.IPv4Unspecified())
		ask := func(f frame, client, address string) string {
			m, err := dhcpv4.New(dhcpv4.WithHwAddr(x.port(client).MAC[:]), dhcpv4.WithMessageType(dhcpv4.MessageTypeRequest),
				dhcpv4.WithOption(dhcpv4.OptRequestedIPAddress(ip(address).AsSlice())))
			if err != nil {
				return err.Error()
			}
			response, err := dhcpv4.FromBytes(x.askLeader(f, m.ToBytes()))
			if err != nil {
				return "none"
			}
			return response.MessageType().String()
		}
		x.delivers(request, leader)
		expect(x, "the response for its own address", ask(request, "red/flat", "10.0.4.51"), "ACK")
		expect(x, "the response for another port's address", ask(request, "red/flat", "10.0.4.52"), "NAK")
		expect(x, "the response for another port's MAC", ask(request, "blue/flat", "10.0.4.52"), "none")
		x.stops("from another port's MAC", request.fromMAC(x.mac("blue/flat")))
		x.stops("from a forged address to a neighbour", request.from(ip("10.0.4.1")).toMAC(x.mac("blue/flat")), leader)
	}},
	{name: "DHCPv6", only: "IPv6", run: func(x *exchange) {
		servers := ip("ff02::1:2")
		request := x.tcp("red/flat", "10.0.4.1").asUDP().ports(546, 547).from(ip("fe80::1234")).to(servers).toMAC(packet.MulticastMAC(servers))
		confirm := func(address string) string {
			association := &dhcpv6.OptIANA{}
			association.Options.Add(&dhcpv6.OptIAAddress{IPv6Addr: x.ip(address).AsSlice()})
			m := &dhcpv6.Message{MessageType: dhcpv6.MessageTypeConfirm}
			m.AddOption(dhcpv6.OptClientID(&dhcpv6.DUIDLL{HWType: iana.HWTypeEthernet, LinkLayerAddr: x.port("blue/flat").MAC[:]}))
			m.AddOption(association)
			response, err := dhcpv6.MessageFromBytes(x.askLeader(request, m.ToBytes()))
			if err != nil || response.Options.Status() == nil {
				return "none"
			}
			return response.Options.Status().StatusCode.String()
		}
		x.delivers(request, leader)
		expect(x, "the status of its own address", confirm("10.0.4.51"), "Success")
		expect(x, "the status of another port's address, with that port's client id", confirm("10.0.4.52"), "NotOnLink")
		x.stops("from another port's MAC", request.fromMAC(x.mac("blue/flat")))
		x.stops("to a neighbour", request.toMAC(x.mac("blue/flat")), leader)
	}},
}

// askLeader sends a UDP request that must reach the leader alone. It returns the payload of the response, or nil.
func (x *exchange) askLeader(f frame, payload []byte) (response []byte) {
	path, _ := x.send("a request to the leader", f, []string{leader})
	request, err := tap.Frame(path.Packet, payload)
	if err != nil || path.Steps == nil {
		x.failf("the leader gets no request: %v", err)
		return nil
	}
	send := func(sw model.DPID, port uint32, frame []byte) error {
		expect(x, "the switch of the response", sw, f.entry.bridge.DPID)
		expect(x, "the port of the response", port, f.entry.port.Number)
		if d, ok := packet.ParseIP(frame); ok && d.UDP() != nil {
			response = d.UDP().Payload
		}
		return nil
	}
	times := dhcp.LeaseTimes{Lease: time.Hour, Renew: time.Minute}
	config := dhcp.ResponderConfig{DB: x.DB, Send: send, Logger: slog.New(slog.DiscardHandler), Times: times}
	dhcp.NewResponder(config).HandlePacketIn(path.Last().Bridge.DPID, path.Last().In.Number, request)
	return response
}
