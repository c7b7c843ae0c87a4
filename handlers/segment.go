package handlers

import (
	"hash/fnv"
	"slices"

	"kvnet/handlers/internal/reg"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// Segment is a broadcast domain on a worker: a tunnel network, or a VLAN of some uplinks. FLAT networks
// on one physical network share a segment, as they share the wire.
//
// A tunnel segment holds the segment id. Any other holds the VLAN id, and above it one bit for each
// uplink of the node. A frame from an uplink has that one bit, so it meets the ports of every segment
// with the same VLAN and that bit.
type Segment uint32

const (
	segmentTunnel Segment = 1 << 30
	// segmentLocal marks a segment without an uplink. A hash of its physical network takes their bits.
	segmentLocal Segment = 1 << 29
	// segmentNamed marks a frame from an unbound interface that names a VM or a pod.
	segmentNamed Segment = 1 << 28

	segmentKind  = segmentTunnel | segmentLocal
	tagBits      = 12
	tagMask      = 1<<tagBits - 1
	uplinkMask   = (1<<MaxUplinks - 1) << tagBits
	tunnelIDBits = 24

	// MaxUplinks is how many physical networks of a worker carry frames.
	MaxUplinks = 16
)

// TunnelSegment is the segment of the tunnel network with that segment id.
func TunnelSegment(id uint32) Segment { return segmentTunnel | Segment(id) }

// UplinkSegment is the segment of a VLAN, or of untagged frames, on the node's uplink of that index.
func UplinkSegment(index int, tag uint16) Segment { return 1<<(tagBits+index) | Segment(tag) }

// providerSegment is the segment of a VLAN on those of a node's uplinks that are chosen.
func providerSegment(uplinks, chosen []string, physical string, tag uint16) (s Segment) {
	for i, name := range uplinks {
		if slices.Contains(chosen, name) {
			s |= UplinkSegment(i, tag)
		}
	}
	if s == 0 {
		h := fnv.New32a()
		h.Write([]byte(physical))
		s = segmentLocal | Segment(h.Sum32())&uplinkMask | Segment(tag)
	}
	return s
}

// InterfaceSegment is the segment of a frame from an unbound interface of br-int, as long as no port is
// known for it: the interface's VLAN on all uplinks.
func InterfaceSegment(uplinks []string, i model.UnboundInterface) Segment {
	s := providerSegment(uplinks, uplinks, "", i.Tag)
	if !i.Anonymous() {
		s |= segmentNamed
	}
	return s
}

// IsTunnel reports whether s is a tunnel network.
func (s Segment) IsTunnel() bool { return s&segmentTunnel != 0 }

// Tag is the VLAN id that frames of s carry on an uplink; 0: none.
func (s Segment) Tag() uint16 {
	if s.IsTunnel() {
		return 0
	}
	return uint16(s & tagMask)
}

// HasUplink reports whether frames of s use the node's uplink of that index.
func (s Segment) HasUplink(index int) bool {
	return s&segmentKind == 0 && s&UplinkSegment(index, 0) != 0
}

// Overlaps reports whether frames of one segment reach ports of the other.
func (s Segment) Overlaps(o Segment) bool {
	if (s|o)&segmentKind != 0 {
		return s&^segmentNamed == o&^segmentNamed
	}
	return s.Tag() == o.Tag() && s&o&uplinkMask != 0
}

// Load is the action that puts a frame into s.
func (s Segment) Load() flow.Action { return reg.Segment.Is(uint32(s)).Load() }

// Exactly matches the frames of s.
func (s Segment) Exactly() flow.Registers { return reg.Segment.Is(uint32(s)).Match() }

// masked matches the frames whose segment has the bits of s under a mask.
func (s Segment) masked(mask Segment) flow.Registers {
	return reg.Segment.Bits(uint32(s), uint32(mask)).Match()
}

// Overlapping returns matches that together take the frames of all segments that overlap s.
func (s Segment) Overlapping() (out []flow.Registers) {
	if s&segmentKind != 0 {
		return []flow.Registers{s.masked(^segmentNamed)}
	}
	for i := range MaxUplinks {
		if s.HasUplink(i) {
			out = append(out, UplinkSegment(i, s.Tag()).masked(segmentKind|UplinkSegment(i, tagMask)))
		}
	}
	return out
}

// InVLAN matches the frames of all segments with a VLAN id, or without one for 0, but tunnel networks.
func InVLAN(tag uint16) flow.Registers {
	return Segment(tag).masked(segmentTunnel | tagMask)
}

var (
	// InTunnelNetwork matches the frames of all tunnel networks.
	InTunnelNetwork = segmentTunnel.masked(segmentTunnel)
	// InProviderNetwork matches the frames of all other networks.
	InProviderNetwork = Segment(0).masked(segmentTunnel)
	// FromAnonymousTrunk matches frames from unbound interfaces of br-int that have no tag and name nobody.
	FromAnonymousTrunk = Segment(0).masked(segmentTunnel | segmentNamed | tagMask)

	// LoadFrameTag puts a frame's own VLAN id into its segment.
	LoadFrameTag flow.Action = flow.Move{From: flow.FieldVLANTCI, Bits: tagBits, To: reg.Segment.Field()}
)

// Registers don't cross a patch port, so a tunnel segment travels between br-int and br-tun in the
// packet mark. The receiver clears the mark, because the host's firewall and other CNIs read it.

// SegmentAcross is the action that sends a frame of a tunnel network through a patch port.
func SegmentAcross(patch string) flow.Action {
	return flow.Clone{
		flow.Load{Field: flow.FieldPktMark},
		flow.Move{From: reg.Segment.Field(), Bits: tunnelIDBits, To: flow.FieldPktMark},
		flow.Output{Port: flow.NamedPort(patch)},
	}
}

// SegmentFromAcross is the rule that classifies what SegmentAcross has sent to a patch port.
func SegmentFromAcross(sw model.DPID, patch string) flow.Rule {
	return flow.Rule{
		Switch: sw, Table: flow.TableClassify, Priority: flow.PrioritySpecific, Match: flow.Match{InPort: flow.NamedPort(patch)},
		Actions: []flow.Action{
			segmentTunnel.Load(),
			flow.Move{From: flow.FieldPktMark, Bits: tunnelIDBits, To: reg.Segment.Field()},
			flow.Load{Field: flow.FieldPktMark},
		},
		Goto: flow.TableForward,
	}
}

// SegmentOn returns the segment of a network on a worker. If it has none, missing says why.
func SegmentOn(db state.View, hostname, network string) (s Segment, missing *model.Problem) {
	if t := TunnelOf(db, network); t != (Tunnel{}) {
		return TunnelSegment(t.Segment), t.Problem
	}
	tag, missing := VLANTag(db, network)
	if missing != nil {
		return 0, missing
	}
	u := UplinksOf(db, hostname, network)
	return providerSegment(PhysicalNetworksOf(db, hostname), u.Names, NetworkOf(db, network).PhysicalNetwork, tag), u.Problem
}
