package announce

import (
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/packet"
	"kvnet/southbound/reconcile/internal/ruleset"
)

type duePacket struct {
	announcement *flow.Announcement
	kind         packetKind
	probeSource  model.MAC
}

// encode returns a packet-out through the announcement's actions, or else one for each of its ports that the switch has.
func (s *Switch) encode(p duePacket, ports ruleset.Ports) (msgs []openflow.Message) {
	a := p.announcement
	frame := []byte(a.Frame)
	through := func(actions ...flow.Action) {
		m, err := openflow.PacketThrough(actions, frame)
		if err != nil {
			s.all.log.Error("cannot encode a gratuitous ARP or neighbour advertisement", "switch", s.dpid, "address", a.Address, "error", err)
			return
		}
		msgs = append(msgs, m)
	}
	arp, err := packet.ParseARP(frame)
	switch isARP := err == nil; {
	case p.kind == refresh:
		frame = []byte(a.Refresh)
	case p.kind == probe && !isARP:
		return nil
	case p.kind == probe:
		frame = packet.Tagged(packet.ProbeFrame(p.probeSource, packet.Broadcast, a.Address), arp.VLAN)
	case p.kind == defence && isARP && !a.Roams:
		// On an internal network it stays an ARP reply: the other gateway would respond to a request from the router's MAC.
		frame = packet.Tagged(packet.DefenceFrame(arp.SenderMAC, a.Address), arp.VLAN)
	case len(a.Actions) > 0:
		through(a.Actions...)
		return msgs
	}
	for _, port := range a.Ports {
		if port = ports.Resolve(port); port.Name == "" {
			through(flow.Output{Port: port})
		}
	}
	return msgs
}
