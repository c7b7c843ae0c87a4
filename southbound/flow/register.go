package flow

import (
	"strconv"
	"unique"
)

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
func (r Registers) String() string {
	var w fieldWriter
	w.registers(r)
	return w.String()
}

func (w *fieldWriter) registers(r Registers) {
	for n, m := range r.All() {
		if m.Mask != 0 {
			w.add(registerName(n), m.text())
		}
	}
}

func registerName(n int) string { return "reg" + strconv.Itoa(n) }

// overlaps reports whether a packet may match both r and o.
func (r Registers) overlaps(o Registers) bool {
	theirs := o.All()
	for n, m := range r.All() {
		if !meet(m.Value, m.Mask, theirs[n].Value, theirs[n].Mask) {
			return false
		}
	}
	return true
}

// valid reports whether no value has bits outside of its mask.
func (r Registers) valid() bool {
	for _, m := range r.All() {
		if m.Value&^m.Mask != 0 {
			return false
		}
	}
	return true
}
