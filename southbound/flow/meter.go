package flow

// MeterIDPorts is the first id of the meters that limit a single port.
const MeterIDPorts = MeterIDMin + 1<<15

// The first ids of the meters of routers: for packets that cause an ICMP error or an ARP request, and for
// packets that exceed an MTU. The number of the router's conntrack zone is added.
const (
	MeterIDErrors    = MeterIDMin + 3<<14
	MeterIDFragments = MeterIDMin + 4<<14
)

// portMeterRate is how many packets a second one port may send to the controller, or one router for errors.
const portMeterRate uint32 = 100

// RateOf returns how many packets a second a meter lets pass.
func RateOf(meter uint32) uint32 {
	if meter >= MeterIDPorts && meter < MeterIDFragments {
		return portMeterRate
	}
	return MeterRate
}
