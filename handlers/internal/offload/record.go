package offload

import (
	"github.com/fxamacker/cbor/v2"

	"kvnet/southbound/flow"
)

// A record is a version byte, and a CBOR map with integer keys. The leader has one for each port, so it is kept small.
//
// An agent forwards a packet to the leader if it does not know the version or a key. So a new field that is omitted while
// it is zero needs no new version, and no agent responds without it.
const version = 1

var decoder, _ = cbor.DecOptions{ExtraReturnErrors: cbor.ExtraDecErrorUnknownField}.DecMode() // the options are valid

// Record is a struct with CBOR tags.
type Record interface {
	// Valid reports whether it has all that a response needs.
	Valid() bool
}

// Send returns the action that sends a packet and a record to the agent's connection with an id.
func Send(id uint16, r Record) flow.Action {
	data, _ := cbor.Marshal(r) // it fails only for types that no record has
	return flow.ToControllerWithData{ID: id, Data: string(rune(version)) + string(data)}
}

// Decode reads a record. ok is false if this release cannot use it.
func Decode[R Record](data []byte) (r R, ok bool) {
	if len(data) == 0 || data[0] != version || decoder.Unmarshal(data[1:], &r) != nil {
		return r, false
	}
	return r, r.Valid()
}
