package openflow

import "encoding/binary"

import ofp "github.com/contiv/libOpenflow/openflow13"

// value is the bytes of a field, for the library.
type value []byte

// Len implements the library's util.Message.
func (v value) Len() uint16 { return uint16(len(v)) }

// MarshalBinary implements the library's util.Message.
func (v value) MarshalBinary() ([]byte, error) { return v, nil }

// UnmarshalBinary implements the library's util.Message.
func (v value) UnmarshalBinary([]byte) error { return errDecode }

// encoded is a list of actions as bytes, which the library takes for one action.
type encoded struct{ value }

// Header implements the library's Action.
func (encoded) Header() *ofp.ActionHeader { return nil }

func u16(n uint16) value { return binary.BigEndian.AppendUint16(nil, n) }
func u32(n uint32) value { return binary.BigEndian.AppendUint32(nil, n) }
