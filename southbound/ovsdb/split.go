package ovsdb

import (
	"bytes"
	"encoding/json"
	"unicode/utf8"
)

// These functions cut up JSON that is known to be valid. json.Unmarshal would check and copy it again at every level.

// appendElements appends the elements of an array, which alias it. ok is false for other values.
func appendElements(out []json.RawMessage, b []byte) (_ []json.RawMessage, ok bool) {
	if b = bytes.TrimSpace(b); len(b) == 0 || b[0] != '[' {
		return nil, false
	}
	depth := 0
	start := 1
	for i := start; i < len(b); i++ {
		switch c := b[i]; {
		case c == '"':
			i = closingQuote(b, i)
		case c == '[' || c == '{':
			depth++
		case depth == 0 && (c == ',' || c == ']'):
			if element := bytes.TrimSpace(b[start:i]); len(element) > 0 {
				out = append(out, element)
			}
			start = i + 1
		case c == ']' || c == '}':
			depth--
		}
	}
	return out, true
}

func closingQuote(b []byte, opening int) int {
	i := opening + 1
	for ; i < len(b) && b[i] != '"'; i++ {
		if b[i] == '\\' {
			i++
		}
	}
	return i
}

// decodeString decodes a value without blanks around it. ok is false if it is no string.
func decodeString(b []byte) (_ string, ok bool) {
	if len(b) < 2 || b[0] != '"' {
		return "", false
	}
	if bytes.IndexByte(b, '\\') < 0 && utf8.Valid(b) {
		return string(b[1 : len(b)-1]), true
	}
	var s string
	err := json.Unmarshal(b, &s)
	return s, err == nil
}
