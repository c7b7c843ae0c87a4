package reach

import (
	"encoding/binary"
	"slices"

	"kvnet/model"
	"kvnet/southbound/packet"
)

const (
	probeEtherType = 0x88b5 // IEEE 802 local experimental
	frameLen       = 64     // at most, with a VLAN tag
)

var (
	// probeMAC is the destination of all probes. Nobody sends from it, so switches flood them.
	probeMAC = model.MAC{0xfe, 0x6b, 0, 0, 0, 0}
	// returnedMAC replaces it in a probe that a gateway sends back, so that a combined node does not return it again.
	returnedMAC = model.MAC{0xfe, 0x6b, 0, 0, 0, 2}
	// loopbackMAC is the source of a probe that does not leave its switch.
	loopbackMAC = model.MAC{0xfe, 0x6b, 0, 0, 0, 1}
)

// token identifies a probe. It is random, so that nobody can guess one.
type token [16]byte

// sourceMAC is the source of a worker's probes.
func sourceMAC(worker *model.Node) model.MAC {
	m := model.MAC{0xfe, 0x6c}
	binary.BigEndian.PutUint32(m[2:], uint32(worker.IntegrationDPID()))
	return m
}

func probeFrame(source model.MAC, vlan uint16, t token) []byte {
	b := slices.Concat(probeMAC[:], source[:], binary.BigEndian.AppendUint16(nil, probeEtherType), t[:])
	return packet.Tagged(append(b, make([]byte, 60-len(b))...), vlan)
}

// tokenOf returns the token of a frame, if it is a probe.
func tokenOf(frame []byte) (t token, ok bool) {
	for _, at := range []int{12, 16} { // without and with a VLAN tag
		if len(frame) >= at+2+len(t) && binary.BigEndian.Uint16(frame[at:]) == probeEtherType {
			return token(frame[at+2:]), true
		}
	}
	return t, false
}
