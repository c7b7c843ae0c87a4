package flow

// MeterIDPorts is the first id of the meters that limit a single port.
const MeterIDPorts = MeterIDMin + 1<<15

// portMeterRate is how many packets a second one port may send to the controller.
const portMeterRate uint32 = 100

// RateOf returns how many packets a second a meter lets pass.
func RateOf(meter uint32) uint32 {
	if meter >= MeterIDPorts {
		return portMeterRate
	}
	return MeterRate
}
