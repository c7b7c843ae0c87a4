package ovsdb

import (
	"bytes"
	"encoding/json"
	"math"
	"slices"
	"strings"
	"testing"
)

func TestARowReturnsWhatWasPacked(t *testing.T) {
	values := map[string]Value{
		"empty set": Set{}, "empty map": Map{}, "references": Of(UUID(row1)), "booleans": Of(true, false),
		"integers": Of[int64](math.MinInt64, 0, math.MaxInt64), "reals": Of(0.1, -1e300),
		"strings": Of("", row1, strings.Repeat("a", 127), strings.Repeat("b", 128), strings.Repeat("\xff", 1<<14)),
		"ids":     Map{"a": "b", "b": "", "n": int64(1), int64(7): "x"},
	}
	var b []byte
	for name, v := range values {
		b = appendColumn(b, name, v)
	}
	r := &Record{columns: packed(b)}
	for name, v := range values {
		if got := r.Value(name); !v.Equal(got) {
			t.Errorf("column %s is %v, want %v", name, got, v)
		}
	}
	for key, want := range map[string]bool{"a": true, "b": true, "n": false, "7": false, "x": false} {
		if got, ok := r.Key("ids", key); ok != want || ok && got != values["ids"].(Map)[key] {
			t.Errorf("key %s is %q, %t", key, got, ok)
		}
	}
	if r.Value("absent") != nil || Atom[string](r, "references") != "" || Atom[string](r, "ids") != "" || r.Refers("strings", row1) {
		t.Error("a value of another type or column was returned")
	}
	if n := testing.AllocsPerRun(10, func() {
		if _, ok := r.Key("ids", "a"); !ok || Atom[UUID](r, "references") != row1 || !r.Refers("references", row1) {
			t.Error("a value is missing")
		}
	}); n != 0 {
		t.Errorf("reading allocates %v times", n)
	}
}

// FuzzSplit compares the shortcuts with encoding/json.
func FuzzSplit(f *testing.F) {
	for _, s := range []string{`[]`, `[ ]`, `[ 1 , "a,]" ,[[],2],{"b":[1,"}"]}]`, `["\\","\"]"]`, `"a"`, `"\u00e9\n"`, "\"\xff\"", `{}`, `7`} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if b = bytes.TrimSpace(b); !json.Valid(b) || string(b) == "null" {
			return
		}
		var elements []json.RawMessage
		err := json.Unmarshal(b, &elements)
		same := func(x, y json.RawMessage) bool { return bytes.Equal(x, y) }
		if got, ok := appendElements(nil, b); ok != (err == nil) || !slices.EqualFunc(got, elements, same) {
			t.Errorf("%s has the elements %s, want %s", b, got, elements)
		}
		var text string
		err = json.Unmarshal(b, &text)
		if got, ok := decodeString(b); ok != (err == nil) || got != text {
			t.Errorf("%s is the string %q, want %q", b, got, text)
		}
	})
}
