package ovsdb

import (
	"encoding/binary"
	"strconv"
)

// packed is a sequence of items, each with a tag, a length and a text. The format is for memory only: a leader keeps
// two rows for each VM, and as sets and maps they would take several times the room.
//
// A row has two items for each column: its name, and its packed atoms. Those of a map are keys and values in turn.
type packed string

type item struct {
	tag  itemTag
	text string
}

type itemTag byte

const (
	tagSet itemTag = iota
	tagMap
	tagString
	tagUUID
	tagInteger
	tagReal
	tagBoolean
)

func appendItem[S string | []byte](b []byte, tag itemTag, text S) []byte {
	b = append(b, byte(tag))
	b = binary.AppendUvarint(b, uint64(len(text)))
	return append(b, text...)
}

// next cuts off the first item.
func (p *packed) next() item {
	s := string(*p)
	length := int(s[1] & 0x7f)
	start := 2
	for ; s[start-1] > 0x7f; start++ { // binary.Uvarint takes no string
		length |= int(s[start]&0x7f) << (7 * (start - 1))
	}
	*p = packed(s[start+length:])
	return item{itemTag(s[0]), s[start : start+length]}
}

func (p packed) pairs(yield func(key, value item) bool) {
	for p != "" {
		key := p.next()
		if !yield(key, p.next()) {
			return
		}
	}
}

func appendColumn(b []byte, name string, v Value) []byte {
	b = appendItem(b, tagString, name)
	atoms := make([]byte, 0, 512)
	if m, isMap := v.(Map); isMap {
		for key, value := range m {
			atoms = appendAtom(appendAtom(atoms, key), value)
		}
		return appendItem(b, tagMap, atoms)
	}
	for _, a := range v.(Set) {
		atoms = appendAtom(atoms, a)
	}
	return appendItem(b, tagSet, atoms)
}

// appendAtom appends a result of kind.decode.
func appendAtom(b []byte, atom any) []byte {
	switch a := atom.(type) {
	case UUID:
		return appendItem(b, tagUUID, string(a))
	case int64:
		return appendItem(b, tagInteger, strconv.FormatInt(a, 10))
	case float64:
		return appendItem(b, tagReal, strconv.FormatFloat(a, 'g', -1, 64))
	case bool:
		return appendItem(b, tagBoolean, strconv.FormatBool(a))
	}
	return appendItem(b, tagString, atom.(string))
}

// atom reverses appendAtom, whose numbers always parse.
func (i item) atom() any {
	switch i.tag {
	case tagUUID:
		return UUID(i.text)
	case tagInteger:
		n, _ := strconv.ParseInt(i.text, 10, 64)
		return n
	case tagReal:
		x, _ := strconv.ParseFloat(i.text, 64)
		return x
	case tagBoolean:
		return i.text == "true"
	}
	return i.text
}

// atomAs returns an atom if it has type A. It allocates nothing for the most common types.
func atomAs[A any](i item) (a A, ok bool) {
	if s, isString := any(&a).(*string); isString && i.tag == tagString {
		*s = i.text
		return a, true
	}
	if id, isID := any(&a).(*UUID); isID && i.tag == tagUUID {
		*id = UUID(i.text)
		return a, true
	}
	a, ok = i.atom().(A)
	return a, ok
}
