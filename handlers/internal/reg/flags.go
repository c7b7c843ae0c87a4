package reg

// RouterFlag is a bit of RouterFlags.
type RouterFlag uint32

// The flags.
const (
	TooLarge      RouterFlag = 1 << iota // where flow.CheckLength writes
	LengthChecked                        // the packet fits the next network
	StaticRoute                          // a static route leads into an internal network
	Punt                                 // the packet goes to the controller, by the router's slow meter
	PuntBulk                             // likewise, by its meter for packets that are to be fragmented
	ForceSNAT                            // it passes SNAT although its router has routeExternal
	Unheld                               // it goes to the controller because no port holds its destination
)

// Set matches the packets with the flag.
func (f RouterFlag) Set() Value { return RouterFlags.Bits(uint32(f), uint32(f)) }

// Unset matches the packets without the flag.
func (f RouterFlag) Unset() Value { return RouterFlags.Bits(0, uint32(f)) }

// Only is the flag without any other.
func (f RouterFlag) Only() Value { return RouterFlags.Is(uint32(f)) }
