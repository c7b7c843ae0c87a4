package flow

// MeterIDPorts is the first id of the meters that limit a single port.
const MeterIDPorts = MeterIDMin + 1<<15

// The first ids of the meters of routers: for packets that cause an ICMP error or an ARP request, and for
// packets that exceed an MTU. The number of the router's conntrack zone is added.
const (
	MeterIDErrors    = MeterIDMin + 3<<14
	MeterIDFragments = MeterIDMin + 4<<14
)

// The meters for the oversized packets that go to an agent: the first id of those of routers, to which the same
// number is added, and the id of the one for a whole gateway.
const (
	MeterIDAgentFragments   = MeterIDMin + 5<<14
	MeterIDGatewayFragments = MeterIDMin + 6<<14
)

// Their packets a second, and at once. Each costs the main thread of ovs-vswitchd over 100 µs.
const (
	routerFragmentRate  = 4000
	gatewayFragmentRate = 6000
	fragmentBurst       = 1000
)

// MeterIDWake limits how often the plain networks of a bridge wake the main thread of ovs-vswitchd.
const MeterIDWake = MeterIDGatewayFragments + 1

// The first id and the number of the meters that limit the control frames that ports of plain networks flood.
const (
	MeterIDControl = MeterIDMin + ControlMeters
	ControlMeters  = 1 << 20
)

// The first ids of the meters that limit bandwidth, and the last id that is kvnet's. Each router and each
// port has two: one for ingress, then one for egress.
const (
	MeterIDRouterBandwidth = MeterIDMin + 1<<22
	MeterIDPortBandwidth   = MeterIDMin + 1<<23
	MeterIDMax             = MeterIDMin + 1<<24 - 1
)

// The first ids of the meters that limit DNS queries, of ports with and without a known worker. There are 1<<21 of each.
const (
	MeterIDDNS         = MeterIDMin + 1<<21
	MeterIDDNSAnywhere = MeterIDMin + 3<<21
)

// The first id and the number of the meters that limit the connection log. Those of routers end far below.
const (
	MeterIDLog = MeterIDRouterBandwidth + LogMeters
	LogMeters  = 1 << 20
)

// DNSRate is how many queries a second one port may send. The switch cannot tell local names from others,
// so it must suffice for a busy resolver.
const DNSRate uint32 = 1500

// dnsBurst is how many queries pass at once. Those of a whole second would overflow the switch's queue to the agent,
// which all ports of a bridge share.
const dnsBurst = 200

// BurstOf returns how many packets a meter lets pass at once; 0: the switch decides.
func BurstOf(meter uint32) uint32 {
	if limitsDNS(meter) {
		return dnsBurst
	}
	if meter >= MeterIDAgentFragments && meter <= MeterIDGatewayFragments {
		return fragmentBurst
	}
	return 0
}

func limitsDNS(meter uint32) bool {
	first := MeterIDMin + (meter-MeterIDMin)&^(1<<21-1)
	return first == MeterIDDNS || first == MeterIDDNSAnywhere
}

// minBurst is the smallest burst in kbit. The kernel meters a TCP segment of 64 KiB before it is split, and
// never passes one that exceeds the burst.
const minBurst = 600

// Burst returns how many kbit a bandwidth limit passes at once: those of 0.8 s. With 0.1 s, TCP stays far below the rate.
func (a Meter) Burst() uint32 { return max(a.Kbps-a.Kbps/5, minBurst) }

// portMeterRate is how many packets a second one port may send to the controller, or one router for errors.
const portMeterRate uint32 = 100

// RateOf returns how many packets a second a meter lets pass.
func RateOf(meter uint32) uint32 {
	switch {
	case meter >= MeterIDPorts && meter < MeterIDFragments:
		return portMeterRate
	case meter >= MeterIDAgentFragments && meter < MeterIDGatewayFragments:
		return routerFragmentRate
	case meter == MeterIDGatewayFragments:
		return gatewayFragmentRate
	case limitsDNS(meter):
		return DNSRate
	}
	return MeterRate
}
