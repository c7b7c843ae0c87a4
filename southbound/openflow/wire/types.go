package wire

import (
	"time"

	"kvnet/southbound/flow"
)

// FlowEntry is a rule as a switch reports it.
type FlowEntry struct {
	Table          uint8
	Priority       uint16
	Cookie         uint64
	Flags          uint16
	Idle, Hard     uint16 // timeouts in seconds; 0: none
	Duration       time.Duration
	Packets, Bytes uint64
	// MatchBytes (with its header and padding) and InstructionBytes are as
	// received. Open vSwitch gives instructions back byte by byte, but the fields
	// of a match in an order of its own.
	MatchBytes, InstructionBytes []byte
	// Rule is the decoded rule. Its ports are numbers, its switch is not set.
	Rule flow.Rule
	// DecodeErr is set if the rule uses something that flow can't say. Rule
	// has only its table and priority then.
	DecodeErr error
}

// FlowStats is a rule as a switch reports it, with its match and instructions as
// bytes.
type FlowStats struct {
	Table          uint8
	Priority       uint16
	Cookie         uint64
	Flags          uint16
	Idle, Hard     uint16 // timeouts in seconds; 0: none
	Duration       time.Duration
	Packets, Bytes uint64
	// MatchBytes and InstructionBytes are those of FlowEntry.
	MatchBytes, InstructionBytes []byte
}

// Stats is f without what was decoded.
func (f *FlowEntry) Stats() FlowStats {
	return FlowStats{Table: f.Table, Priority: f.Priority, Cookie: f.Cookie, Flags: f.Flags, Idle: f.Idle, Hard: f.Hard,
		Duration: f.Duration, Packets: f.Packets, Bytes: f.Bytes, MatchBytes: f.MatchBytes, InstructionBytes: f.InstructionBytes}
}

// GroupEntry is a group as a switch reports it.
type GroupEntry struct {
	Group flow.Group
	// DecodeErr is set if the group uses something that flow can't say. Group
	// has only its id then.
	DecodeErr error
}

// PacketIn is a packet that a switch hands to the controller.
type PacketIn struct {
	InPort        uint32
	Table, Reason uint8
	Cookie        uint64
	TotalLen      uint16
	Data          []byte
	// Address is what flow.FieldAddress held.
	Address [16]byte
	// Metadata, Registers and CTState are those of the packet when the rule sent it.
	Metadata  uint64
	Registers [8]uint32
	CTState   uint32
	// Userdata is the data of flow.ToControllerWithData.
	Userdata []byte
}

// FlowRemoved says that a rule is gone.
type FlowRemoved struct {
	Table    uint8
	Priority uint16
	Cookie   uint64
	Reason   uint8
	// Rule has the table, the priority and the match; its switch is not set.
	Rule flow.Rule
	// DecodeErr is set if the match uses something that flow can't say.
	DecodeErr error
}
