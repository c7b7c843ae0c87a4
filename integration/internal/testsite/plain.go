package testsite

import (
	"encoding/binary"
	"errors"
	"net"
	"slices"
	"strings"

	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/southbound/flow"
)

// AddPlainNetwork creates a plain network. Its guests configure addresses of FirstSubnet themselves.
func (s *Site) AddPlainNetwork(prefix string) *Network {
	s.T.Helper()
	n := &Network{ID: s.NewName(prefix), Subnet: FirstSubnet, Bridge: lab.BrInt}
	n.Segment = 100 + s.serial
	n.Body = testbed.PlainBody(n.ID, n.Segment)
	n.Warnings = s.Add("network", n.ID, n.Body)
	return n
}

// Plain is the option for a VM of such a network.
func Plain(v *VMSpec) {
	delete(v.Port, "ipAddress")
	delete(v.Port, "securityGroups")
}

// Tagged returns a frame with further VLAN tags, the outermost first.
func Tagged(frame []byte, tags ...uint16) []byte {
	const addresses = 12
	out := slices.Clone(frame[:addresses])
	for _, tag := range tags {
		out = binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(out, uint16(layers.EthernetTypeDot1Q)), tag)
	}
	return append(out, frame[addresses:]...)
}

// FrameAs sends frames with any MACs and tags, and an EtherType for experiments.
func (h *Host) FrameAs(from, to net.HardwareAddr, tags ...uint16) Sender {
	return func(payload []byte) error {
		return h.Capture.Send(Tagged(slices.Concat(to, from, []byte{0x88, 0xb5}, payload), tags...))
	}
}

// WaitLearned waits until cached flows follow what the frames so far have taught the switches.
func (s *Site) WaitLearned() {
	s.T.Helper()
	s.SendMarkers()
	s.FlushFlowCaches(s.Ctx)
	s.FlushFlowCaches(s.Ctx) // The first round may have begun before the switch noticed.
}

// WaitUntilMACsMayMove waits until no switch holds a MAC that has just moved.
func (s *Site) WaitUntilMACsMayMove() {
	s.T.Helper()
	for _, worker := range s.Workers {
		s.Eventually("no MAC has just moved on "+worker, func() error {
			held := s.DumpTable(worker, lab.BrInt, flow.TablePlainMoved) + s.DumpTable(worker, lab.BrTun, flow.TablePlainMoved)
			if strings.Contains(held, "actions=") {
				return errors.New(held)
			}
			return nil
		})
	}
	s.WaitLearned()
}
