package plain

import (
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/southbound/flow"
)

const (
	protoIGMP  = 2
	protoAH    = 51
	protoEIGRP = 88
	protoOSPF  = 89
	protoPIM   = 103
	protoVRRP  = 112 // CARP has the same number.
)

var (
	broadcast = model.MAC{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	ciscoPVST = model.MAC{0x01, 0x00, 0x0c, 0xcc, 0xcc, 0xcd}
	vrrp4     = group4(18)
	vrrp6     = group6(0x12)
	allNodes  = group6(1)
)

// group4 returns the MAC of 224.0.0.last, and group6 that of ff02::last.
func group4(last byte) model.MAC { return model.MAC{0x01, 0x00, 0x5e, 0, 0, last} }
func group6(last byte) model.MAC { return model.MAC{0x33, 0x33, 0, 0, 0, last} }

// controlOverUDP lists the control protocols that use UDP. Each names its MAC, so that the megaflows of other
// destinations match no port.
var controlOverUDP = []struct {
	family model.Family
	to     model.MAC
	port   uint16
}{
	{model.IPv4, broadcast, 67},                          // DHCP requests
	{model.IPv4, broadcast, 68},                          // DHCP responses
	{model.IPv6, model.MAC{0x33, 0x33, 0, 1, 0, 2}, 547}, // DHCPv6
	{model.IPv4, group4(2), 1985},                        // HSRP version 1
	{model.IPv4, group4(102), 1985},                      // HSRP version 2
	{model.IPv6, group6(0x66), 2029},                     // HSRP for IPv6
	{model.IPv4, group4(9), 520},                         // RIP
	{model.IPv6, group6(9), 521},                         // RIPng
}

// controlFrames marks the flooded frames by which machines find each other and elect a master. It goes by protocol,
// because a link-local group can carry a stream, and shares its MAC with other groups: 239.0.0.18 has that of VRRP.
func controlFrames(network rule.Draft) {
	flooded := network.In(flow.TablePlainControl, flow.PrioritySpecific).If(reg.FromVM)
	mark := reg.ControlFrame.Load()

	flooded.EthType(flow.EthTypeARP).Do(mark)
	flooded.EthType(flow.EthTypeRARP).Do(mark)
	flooded.Family(model.IPv4).Protocol(protoIGMP).Do(mark)
	flooded.Family(model.IPv6).ICMP().Do(mark)
	for _, family := range model.Families {
		for _, protocol := range []uint8{protoVRRP, protoOSPF, protoEIGRP, protoPIM} {
			flooded.Family(family).Protocol(protocol).Do(mark)
		}
	}
	flooded.Family(model.IPv4).ToMAC(vrrp4).Protocol(protoAH).Do(mark) // VRRP with authentication
	for _, c := range controlOverUDP {
		flooded.Family(c.family).ToMAC(c.to).UDP().ToPorts(flow.ExactPort(c.port)).Do(mark)
	}

	// Spanning tree, LACP, LLDP and IS-IS use 01:80:c2:00:00:xx. The lookup has left the destination in the registers.
	flooded.If(reg.MACHigh.Bits(0x0180, 0xffff)).If(reg.MACLow.Bits(0xc2000000, 0xffffff00)).Do(mark)
	flooded.ToMAC(ciscoPVST).Do(mark)

	// The switch does not look behind a second tag, so there the destination must do.
	doubleTagged := flooded.EthType(flow.EthTypeVLAN)
	for _, mac := range []model.MAC{broadcast, vrrp4, vrrp6, allNodes} {
		doubleTagged.ToMAC(mac).Do(mark)
	}
	solicitedNodes := doubleTagged.If(reg.MACHigh.Bits(0x3333, 0xffff)).If(reg.MACLow.Bits(0xff000000, 0xff000000))
	solicitedNodes.Do(mark)
}
