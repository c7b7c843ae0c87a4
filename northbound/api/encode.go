package api

import (
	"bytes"
	"encoding/json"
	"net/netip"
	"strings"
	"sync"

	"kvnet/model"
)

// encoder writes JSON as Jackson does: compact, in the order of the fields, and
// without escaping what HTML would need escaped.
type encoder struct {
	buffer bytes.Buffer
	json   *json.Encoder
}

// maxKept is the size of a buffer that is kept for the next use. A short text must not
// hold the memory of a large one.
const maxKept = 64 << 10

var encoders = sync.Pool{New: func() any {
	e := &encoder{}
	e.json = json.NewEncoder(&e.buffer)
	e.json.SetEscapeHTML(false)
	return e
}}

// Encode calls use with the JSON of v, which is gone afterwards.
func Encode(v any, use func(text []byte)) error {
	e := encoders.Get().(*encoder)
	defer func() {
		if e.buffer.Cap() <= maxKept {
			e.buffer.Reset()
			encoders.Put(e)
		}
	}()
	if err := e.json.Encode(v); err != nil {
		return err
	}
	use(bytes.TrimSuffix(e.buffer.Bytes(), []byte("\n")))
	return nil
}

// Marshal returns the JSON of v.
func Marshal(v any) (text []byte, err error) {
	err = Encode(v, func(b []byte) { text = bytes.Clone(b) })
	return text, err
}

// upperMAC writes a MAC as ONOS does; nil for the absent one.
func upperMAC(m model.MAC) *string {
	if m.IsZero() {
		return nil
	}
	return new(strings.ToUpper(m.String()))
}

// addressText writes an address; nil for the absent one.
func addressText(a netip.Addr) *string {
	if !a.IsValid() {
		return nil
	}
	return new(a.String())
}

// textOrNil is nil for the empty text.
func textOrNil(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
