package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestChangesHaveOldAndNewValues(t *testing.T) {
	const many = `"10.0.0.1","10.0.0.2","10.0.0.3","10.0.0.4","10.0.0.5","10.0.0.6"`
	for _, c := range []struct {
		old, now string
		want     []FieldChange
	}{
		{`{"mtu":1400,"same":1}`, `{"mtu":10000000,"same":1,"dhcp":false}`, []FieldChange{{"dhcp", "", "false"}, {"mtu", "1400", "10000000"}}},
		{`{"peer":{"ip":"a","mac":"b"}}`, `{"peer":{"ip":"a"}}`, []FieldChange{{"peer.mac", "b", ""}}},
		{`{"groups":[]}`, `{"groups":["a","b"]}`, []FieldChange{{"groups", "[]", "[a, b]"}}},
		{`{"members":[` + many + `,"x"]}`, `{"members":["y",` + many + `]}`, []FieldChange{{"members", "x", "y"}}},
		{`{"rules":[{"id":"a","port":1},{"id":"b"}]}`, `{"rules":[{"id":"c","port":3},{"id":"a","port":2}]}`,
			[]FieldChange{{"rules[a].port", "1", "2"}, {"rules[b]", "{id: b}", ""}, {"rules[c]", "", "{id: c, port: 3}"}}},
		{`{"rules":[{"id":"a"}]}`, `{"rules":[{"id":"a"},{"id":"a"}]}`, []FieldChange{{"rules", "[{id: a}]", "[{id: a}, {id: a}]"}}},
		{``, `{"mtu":1}`, nil},
		{`{"mtu":1}`, `null`, nil},
	} {
		if got := ChangesBetween([]byte(c.old), []byte(c.now)); !slices.Equal(got, c.want) {
			t.Errorf("%s to %s:\n got %q\nwant %q", c.old, c.now, got, c.want)
		}
	}
}

func TestChangesAreBounded(t *testing.T) {
	var rules []string
	for i := range 1000 {
		rules = append(rules, fmt.Sprintf(`{"id":"%d%s"}`, i, strings.Repeat("é", 4096)))
	}
	got := ChangesBetween([]byte(`{"rules":[]}`), []byte(`{"rules":[`+strings.Join(rules, ",")+`]}`))
	if text := fmt.Sprint(got); len(got) != 21 || got[20].Field != "and 980 more" || len(text) > 10000 || !utf8.ValidString(text) {
		t.Errorf("%d changes in %d bytes, the last is %v", len(got), len(text), got[len(got)-1])
	}
}
