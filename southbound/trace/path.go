package trace

// Network says where the ports of bridges lead.
type Network interface {
	// Follow returns what becomes of a packet that leaves a bridge by a port.
	Follow(b *Bridge, out Port, p Packet) Hop
}

// Hop is where a packet comes to after it has left a bridge.
type Hop struct {
	Bridge *Bridge // nil: its way ends
	In     Port
	Packet Packet
	Lost   bool   // the way ends, and nobody gets the packet
	Stray  bool   // it is lost on a link where the receiver is not
	Text   string // the hop in words
	Via    string // the name of the link to Bridge
}

// Step is a lookup in a table, or a hop.
type Step struct {
	Bridge *Bridge
	In     Port   // by which the packet has come to the bridge
	Packet Packet // before the step
	Table  uint8
	Rule   *Rule // nil: no rule matches, or the step is a hop
	Tied   *Rule // matches too, with the same priority and another effect
	Hop    *Hop
}

// Path is the way of one copy of a packet.
type Path struct {
	Steps  []Step // never empty
	End    End
	Port   Port   // that End is about
	Packet Packet // at the end
}

// Last returns the last step.
func (p Path) Last() Step { return p.Steps[len(p.Steps)-1] }

// End says how a path ends.
type End int

// The ends of a path.
const (
	Dropped    End = iota // the rules send the packet nowhere
	Arrived               // somebody beyond the bridges gets it
	Lost                  // nobody does
	Controller            // a rule hands it to the controller
	NoPort                // a rule sends it to a port that the bridge lacks
	OtherVLAN             // it has to pass an access port of another VLAN
	Loop                  // it has taken more steps than any pipeline has
)
