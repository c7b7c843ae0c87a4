package ruleset

import "encoding/binary"

var be = binary.BigEndian

// record begins with an encoded rule, and may go on with others. The format is for memory only.
// A header with the lengths is followed by:
//
//	key:          table, priority, OpenFlow match, and the name of the input port
//	instructions: as in OpenFlow
//	references:   kind, length and value of each port, group, zone and meter that the actions use
//	exceptions:   the datapath ids of the switches that do not get a shared rule
type record string

// The offsets in the header.
const (
	atFlags           = 4 // after the hash of the key
	atKeyLen          = 5
	atInstructionsLen = 7
	atExceptionCount  = 9
	atRefsLen         = 11
	headerLen         = 15
)

// atMatch is the offset of the match in a key.
const atMatch = 3

type flags uint8

const (
	flagShared flags = 1 << iota
	flagConjunction
	flagController
	flagSourceNAT
	flagConntrack
	flagAnnouncement
	flagFrameInCookie
	flagInvalid // the rule is in extras, and its text replaces match and instructions
)

type refKind uint8

const (
	refPort32 refKind = iota // the offset of a port number in the instructions, and the port's name
	refPort16                // likewise
	refGroup
	refZone
	refMeter     // id and rate
	refCopyMeter // likewise, of the connection log
)

func uint16At[S ~string](s S, i int) int { return int(s[i])<<8 | int(s[i+1]) }

func uint32At[S ~string](s S, i int) uint32 {
	return uint32(s[i+3]) | uint32(s[i+2])<<8 | uint32(s[i+1])<<16 | uint32(s[i])<<24
}

func (r record) hash() uint32     { return uint32At(r, 0) }
func (r record) has(f flags) bool { return flags(r[atFlags])&f != 0 }

func (r record) keyEnd() int          { return headerLen + uint16At(r, atKeyLen) }
func (r record) instructionsEnd() int { return r.keyEnd() + uint16At(r, atInstructionsLen) }
func (r record) refsEnd() int         { return r.instructionsEnd() + int(uint32At(r, atRefsLen)) }
func (r record) end() int             { return r.refsEnd() + 8*uint16At(r, atExceptionCount) }

func (r record) key() string          { return string(r[headerLen:r.keyEnd()]) }
func (r record) instructions() string { return string(r[r.keyEnd():r.instructionsEnd()]) }
func (r record) effect() string       { return string(r[r.keyEnd():r.refsEnd()]) }
func (r record) exceptions() string   { return string(r[r.refsEnd():r.end()]) }
func (r record) priority() uint16     { return uint16(uint16At(r.key(), 1)) }

// match returns the OpenFlow match, and the name of the input port if it has one.
func (r record) match() (match, inPort string) {
	rest := r.key()[atMatch:]
	if r.has(flagInvalid) {
		return rest, ""
	}
	padded := (uint16At(rest, 2) + 7) &^ 7
	return rest[:padded], rest[padded:]
}

func (r record) eachRef(yield func(refKind, string) bool) {
	for refs := string(r[r.instructionsEnd():r.refsEnd()]); refs != ""; {
		end := 3 + uint16At(refs, 1)
		if !yield(refKind(refs[0]), refs[3:end]) {
			return
		}
		refs = refs[end:]
	}
}

// beginRef appends the header of a reference whose value has n bytes.
func beginRef(b []byte, kind refKind, n int) []byte {
	return be.AppendUint16(append(b, byte(kind)), uint16(n))
}
