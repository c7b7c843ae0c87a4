package flow

import "unique"

// Registers says what registers of a packet hold. A packet has eight of them, reg0 to
// reg7, with 32 bits each. They hold 0 until Load and Move write them. The zero value matches
// any.
//
// Few rules match registers. So the values are kept outside of Match.
type Registers struct{ values unique.Handle[[8]Masked32] }

// Register matches packets whose register n, from 0 to 7, holds value.
func Register(n int, value uint32) Registers { return Registers{}.And(n, value, 1<<32-1) }

// And is r with a value under a mask for register n as well.
func (r Registers) And(n int, value, mask uint32) Registers {
	all := r.All()
	all[n] = Masked32{value, mask}
	if all == [8]Masked32{} {
		return Registers{}
	}
	return Registers{unique.Make(all)}
}

// All is what r says of each register.
func (r Registers) All() (all [8]Masked32) {
	if r != (Registers{}) {
		all = r.values.Value()
	}
	return all
}

// String writes r as ovs-ofctl does.
func (r Registers) String() string { return Match{Registers: r}.String() }
