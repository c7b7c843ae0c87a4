package flow

import (
	"fmt"
	"math"
	"net/netip"
	"reflect"
	"unsafe"

	"kvnet/model"
)

// slot locates a member of Match, and reads and writes it as a value under a mask.
//
// It holds an offset instead of an accessor function because a *Match that is passed to a
// function value escapes to the heap, and encoding and auditing must not allocate per rule.
// slotOf derives offset and kind from one typed pointer, so they can't disagree.
type slot struct {
	offset, size uint16
	kind         slotKind
	register     uint8
}

// slotKind is the Go type of a member.
type slotKind uint8

const (
	slotNone slotKind = iota
	slotPort
	slotMAC
	slotUint8
	slotUint16
	slotUint32
	slotOptUint8
	slotOptUint64
	slotOptMAC
	slotAddress // a quarter of it
	slotPrefix  // this kind and the following ones have masks
	slotMasked16
	slotMasked32
	slotMasked64
	slotRegister
)

var slotKinds = map[reflect.Type]slotKind{
	reflect.TypeFor[Port]():         slotPort,
	reflect.TypeFor[model.MAC]():    slotMAC,
	reflect.TypeFor[uint8]():        slotUint8,
	reflect.TypeFor[Fragment]():     slotUint8,
	reflect.TypeFor[uint16]():       slotUint16,
	reflect.TypeFor[VLAN]():         slotUint16,
	reflect.TypeFor[uint32]():       slotUint32,
	reflect.TypeFor[OptUint8]():     slotOptUint8,
	reflect.TypeFor[OptUint64]():    slotOptUint64,
	reflect.TypeFor[OptMAC]():       slotOptMAC,
	reflect.TypeFor[netip.Addr]():   slotAddress,
	reflect.TypeFor[netip.Prefix](): slotPrefix,
	reflect.TypeFor[Masked16]():     slotMasked16,
	reflect.TypeFor[Masked32]():     slotMasked32,
	reflect.TypeFor[Masked64]():     slotMasked64,
	reflect.TypeFor[Registers]():    slotRegister,
}

// layout exists for the addresses of its members.
var layout Match

// slotOf returns the slot of a member of layout.
func slotOf[T any](p *T) slot {
	offset := uintptr(unsafe.Pointer(p)) - uintptr(unsafe.Pointer(&layout))
	kind := slotKinds[reflect.TypeFor[T]()]
	if kind == slotNone || offset >= unsafe.Sizeof(layout) {
		panic(fmt.Sprintf("flow: %T is not in slotKinds or does not point into layout", p))
	}
	return slot{offset: uint16(offset), size: uint16(unsafe.Sizeof(*p)), kind: kind}
}

// member returns the member of m at s. T must be the type of s.kind.
func member[T any](m *Match, s slot) *T { return (*T)(unsafe.Add(unsafe.Pointer(m), s.offset)) }

func (s slot) maskable() bool { return s.kind >= slotPrefix }

// load returns the member's value, and whether it is set. It preserves invalid values for
// validation to reject.
func (s slot) load(m *Match) (v Masked64, set bool) {
	switch s.kind {
	case slotPort:
		p := member[Port](m, s)
		return Masked64{uint64(p.Number), math.MaxUint32}, !p.IsZero()
	case slotMAC:
		n := macBits(*member[model.MAC](m, s))
		return Masked64{n, 1<<48 - 1}, n != 0
	case slotUint8:
		return exactBits(*member[uint8](m, s))
	case slotUint16:
		return exactBits(*member[uint16](m, s))
	case slotUint32:
		return exactBits(*member[uint32](m, s))
	case slotOptUint8:
		o := member[OptUint8](m, s)
		v = optionalBits(o.Value, o.Set)
	case slotOptUint64:
		o := member[OptUint64](m, s)
		v = optionalBits(o.Value, o.Set)
	case slotOptMAC:
		o := member[OptMAC](m, s)
		if v.Value = macBits(o.Value); o.Set {
			v.Mask = 1<<48 - 1
		}
	case slotAddress:
		ip := *member[netip.Addr](m, s)
		b := ip.As16()
		return Masked64{uint64(be.Uint32(b[4*s.register:])), math.MaxUint32}, ip.IsValid()
	case slotPrefix:
		p := *member[netip.Prefix](m, s)
		return prefixBits(p), p != netip.Prefix{}
	case slotMasked16:
		x := member[Masked16](m, s)
		v = Masked64{uint64(x.Value), uint64(x.Mask)}
	case slotMasked32:
		v = member[Masked32](m, s).widen()
	case slotMasked64:
		v = *member[Masked64](m, s)
	case slotRegister:
		v = member[Registers](m, s).All()[s.register].widen()
	}
	return v, v != Masked64{}
}

// store is the inverse of load. It leaves the name of a port alone.
func (s slot) store(m *Match, v Masked64) {
	switch s.kind {
	case slotPort:
		member[Port](m, s).Number = uint32(v.Value)
	case slotMAC:
		*member[model.MAC](m, s) = macFromBits(v.Value)
	case slotUint8:
		*member[uint8](m, s) = uint8(v.Value)
	case slotUint16:
		*member[uint16](m, s) = uint16(v.Value)
	case slotUint32:
		*member[uint32](m, s) = uint32(v.Value)
	case slotOptUint8:
		*member[OptUint8](m, s) = OptUint8{uint8(v.Value), v.Mask != 0}
	case slotOptUint64:
		*member[OptUint64](m, s) = OptUint64{v.Value, v.Mask != 0}
	case slotOptMAC:
		*member[OptMAC](m, s) = OptMAC{macFromBits(v.Value), v.Mask != 0}
	case slotAddress:
		ip := member[netip.Addr](m, s)
		b := ip.As16()
		be.PutUint32(b[4*s.register:], uint32(v.Value))
		*ip = netip.AddrFrom16(b)
	case slotPrefix:
		*member[netip.Prefix](m, s) = prefixFromBits(v)
	case slotMasked16:
		*member[Masked16](m, s) = Masked16{uint16(v.Value), uint16(v.Mask)}
	case slotMasked32:
		*member[Masked32](m, s) = Masked32{uint32(v.Value), uint32(v.Mask)}
	case slotMasked64:
		*member[Masked64](m, s) = v
	case slotRegister:
		r := member[Registers](m, s)
		*r = r.And(int(s.register), uint32(v.Value), uint32(v.Mask))
	}
}

const wordSize = unsafe.Sizeof(uintptr(0))

// wordOwners lists the fields that are stored in each machine word of a Match.
var wordOwners [unsafe.Sizeof(layout) / wordSize]fieldSet

func (s slot) markOwner(f fieldSet) {
	for i := range s.size {
		wordOwners[uintptr(s.offset+i)/wordSize] |= f
	}
}

// candidates returns a superset of the fields that m sets. Most of a Match is zero, so this
// is much cheaper than loading every field.
func (m *Match) candidates() (set fieldSet) {
	for i, word := range (*[len(wordOwners)]uintptr)(unsafe.Pointer(m)) {
		if word != 0 {
			set |= wordOwners[i]
		}
	}
	return set
}
