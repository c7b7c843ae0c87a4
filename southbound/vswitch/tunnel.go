package vswitch

import (
	"fmt"
	"strconv"

	"kvnet/southbound/bridges"
	"kvnet/southbound/ovsdb"
)

// keyUDPPort marks a tunnel interface whose options:dst_port kvnet has set. Without it the option is the
// administrator's, and stays.
const keyUDPPort = "kvnet-dst-port"

// udpPortSettings adds a tunnel's UDP port to the settings of its interface i, which is nil if it is new.
func udpPortSettings(s settings, port bridges.Port, i *ovsdb.Record) {
	const option setting = "options:dst_port"
	switch {
	case port.UDPPort != 0:
		s[option], s[id(keyUDPPort)] = ovsdb.Of(strconv.Itoa(int(port.UDPPort))), ovsdb.Of("true")
	case i != nil && len(id(keyUDPPort).of(i)) > 0:
		s[option], s[id(keyUDPPort)] = ovsdb.Set{}, ovsdb.Set{}
	}
}

// tunnelDefect says what is wrong with a tunnel interface, or returns "". If another device has its UDP
// port, Open vSwitch reports an unsupported address family.
func (v *view) tunnelDefect(port bridges.Port, i *ovsdb.Record) string {
	failure := ovsdb.Atom[string](i, "error")
	number := bridges.UDPPorts{}.Of(port.Type)
	if text, ok := i.Key("options", "dst_port"); ok {
		n, _ := strconv.ParseUint(text, 10, 16)
		number = uint16(n)
	}
	fix := fmt.Sprintf("choose another with --%s-port", port.Type)
	for _, device := range v.agent().TunnelDevices {
		if device.UDPPort == number && number != 0 {
			return fmt.Sprintf("UDP port %d is taken by the host's device %s: %s", number, device.Name, fix)
		}
	}
	switch {
	case failure == "":
		return ""
	case number == 0:
		return fmt.Sprintf("networks of this type do not work on the node (%s)", failure)
	}
	return fmt.Sprintf("UDP port %d is probably taken by another tunnel, such as the pod network's: %s (%s)", number, fix, failure)
}
