package api

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// TestPartsAreThoseOfTheStandardLibrary takes JSON apart and compares with what
// encoding/json finds in it.
func TestPartsAreThoseOfTheStandardLibrary(t *testing.T) {
	same := func(a, b json.RawMessage) bool { return bytes.Equal(a, b) }
	for _, text := range []string{
		`{}`, ` { } `, `{"a":1}`, "{\r\n\t\"a\" : -1.5e3 , \"b\" : null }", `{"a":1,"a":{"a":2}}`,
		`{"a":"}\",{[","b\\":[1,[2,{"c":"]"}],"\\"],"\u00e4\"":true,"":false}`, `{"x":{"y":{}},"z":[]}`, `{"\ud800":"\udc00","b":1}`,
		`[]`, ` [ ] `, `[1]`, `[ 1 , "a,]" , [ [ ] , 2 ] , { "a" : [ "}" ] } , null ,true]`, `["\\","\"","\\\""]`,
	} {
		raw := json.RawMessage(text)
		if bytes.TrimSpace(raw)[0] == '[' {
			var want []json.RawMessage
			if err := json.Unmarshal(raw, &want); err != nil {
				t.Fatal(err)
			}
			got, err := elements(raw)
			if err != nil || !slices.EqualFunc(got, want, same) {
				t.Errorf("%s: %q, want %q, %v", text, got, want, err)
			}
			continue
		}
		var want map[string]json.RawMessage
		if err := json.Unmarshal(raw, &want); err != nil {
			t.Fatal(err)
		}
		got := map[string]json.RawMessage{}
		members(raw, func(name string, value json.RawMessage) { got[name] = value })
		if !maps.EqualFunc(got, want, same) {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
}

func BenchmarkRead(b *testing.B) {
	for _, rules := range []int{1, 100} {
		var list []string
		for i := range rules {
			list = append(list, fmt.Sprintf(`{"id":"r%d","securityGroupId":"g","direction":"ingress","protocol":"TCP","portRangeMin":80,"portRangeMax":80}`, i))
		}
		body := []byte(`{"id":"g","name":"web","rules":[` + strings.Join(list, ",") + "]}")
		b.Run(fmt.Sprint(rules), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := Decode[SecurityGroup](body); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
