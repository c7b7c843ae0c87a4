package api

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"iter"
	"sync"
)

// maxElements bounds the lists of a body.
const maxElements = 100_000

// errTooMany says that a list has more than maxElements elements.
var errTooMany = errors.New("too many elements")

// members calls f for the members of an object, in the order in which they stand
// there. raw must be a valid object, as everything that firstValue has let pass.
func members(raw json.RawMessage, f func(name string, value json.RawMessage)) {
	var name json.RawMessage
	for part := range parts(raw) {
		if name == nil {
			name = part
			continue
		}
		f(unquote(name), part)
		name = nil
	}
}

// elements returns the elements of a valid array.
func elements(raw json.RawMessage) ([]json.RawMessage, error) {
	var out []json.RawMessage
	for part := range parts(raw) {
		if len(out) == maxElements {
			return nil, errTooMany
		}
		out = append(out, part)
	}
	return out, nil
}

// unquote is the text that a JSON text stands for.
func unquote(raw json.RawMessage) string {
	text, _ := jsontext.AppendUnquote(make([]byte, 0, 64), raw) // it replaces a lone surrogate, and reports that
	return string(text)
}

var (
	// likeONOS lets a body repeat a name, and escape half of a surrogate pair.
	likeONOS = []jsontext.Options{jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)}
	// decoders saves the allocation of one for each object and list of a body.
	decoders = sync.Pool{New: func() any { return new(jsontext.Decoder) }}
)

// parts iterates over the elements of a valid array, or over the names and values of a valid object. They are slices of raw.
func parts(raw json.RawMessage) iter.Seq[json.RawMessage] {
	return func(yield func(json.RawMessage) bool) {
		d := decoders.Get().(*jsontext.Decoder)
		defer decoders.Put(d)
		d.Reset(bytes.NewBuffer(raw), likeONOS...) // it reads a Buffer in place
		_, _ = d.ReadToken()                       // the bracket
		for d.PeekKind() != jsontext.KindEndArray && d.PeekKind() != jsontext.KindEndObject {
			value, err := d.ReadValue()
			if end := int(d.InputOffset()); err != nil || !yield(raw[end-len(value):end:end]) {
				return
			}
		}
	}
}
