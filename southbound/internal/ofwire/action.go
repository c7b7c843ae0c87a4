package ofwire

// Experimenter IDs.
const (
	ExperimenterONF    uint32 = 0x4f4e4600
	ExperimenterNicira uint32 = 0x00002320
)

// Types of actions (OpenFlow 1.3.5, section 7.2.5).
const (
	ActionOutput       uint16 = 0
	ActionPushVLAN     uint16 = 17
	ActionPopVLAN      uint16 = 18
	ActionDecTTL       uint16 = 24
	ActionGroup        uint16 = 22
	ActionSetField     uint16 = 25
	ActionExperimenter uint16 = 0xffff
)

// Subtypes of Nicira's actions and flags of ct and nat.
const (
	NiciraMove     uint16 = 6
	NiciraLoad     uint16 = 7
	NiciraResubmit uint16 = 14 // with a table
	NiciraLearn    uint16 = 16
	NiciraConj     uint16 = 34
	NiciraCT       uint16 = 35
	NiciraNAT      uint16 = 36
	NiciraClone    uint16 = 42
	NiciraCTClear  uint16 = 43
	NiciraLearn2   uint16 = 45 // with a limit

	NiciraController  uint16 = 20
	NiciraController2 uint16 = 37 // with properties
	NiciraMultipath   uint16 = 10
	NiciraCheckLength uint16 = 49

	CTCommit   uint16 = 1
	CTForce    uint16 = 2
	CTNoTable  uint8  = 0xff
	NATFlagSrc uint16 = 1
	NATFlagDst uint16 = 2

	NATIPv4Min uint16 = 1 << 0
	NATIPv4Max uint16 = 1 << 1
	NATIPv6Min uint16 = 1 << 2
	NATIPv6Max uint16 = 1 << 3
	NATPortMin uint16 = 1 << 4
	NATPortMax uint16 = 1 << 5
)

// SamePort is OFPP_IN_PORT with the 16 bits that Nicira's actions have for a port: a
// resubmitted packet keeps the port by which it came.
const SamePort uint16 = 0xfff8

// WholeZone are the 16 bits of the field from which ct takes its zone.
const WholeZone uint16 = 15

// Parts of a learned rule (NXAST_LEARN in Open vSwitch's nicira-ext.h): the header of each says
// where a value comes from, what it is for, and how many bits it has.
const (
	LearnReport uint16 = 1 // flag: the switch reports the end of the rule
	LearnDelete uint16 = 2 // flag: the rule ends with the one that has learned it

	LearnValue  uint16 = 1 << 13 // the value follows; without it a field of the packet
	LearnLoad   uint16 = 1 << 11 // the rule writes the value; without it it matches it
	LearnOutput uint16 = 2 << 11 // the rule sends packets to the port with that number
)

// LearnEthType is the field eth_type by Nicira's number.
var LearnEthType = Field{ClassNXM0, 3, 2}
