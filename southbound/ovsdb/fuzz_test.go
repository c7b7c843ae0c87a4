package ovsdb

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"testing"
	"testing/iotest"

	"github.com/cilium/statedb/part"
)

// FuzzFramer cuts any bytes into messages: the same ones however they arrive, each of
// a limited size, and together what was sent.
func FuzzFramer(f *testing.F) {
	for _, s := range []string{
		`{"a":1} {"b":["}\"{",{}]}`, `{"a":"\\"}{}`, `{"a":"`, `[`, `x`, "\n{}\n", `{"a":]}`, `{{{{{{{{{{{{{{{{{{{{{{{{{{{{{{{{{{{{{`,
	} {
		f.Add([]byte(s))
	}
	cut := func(r io.Reader) (all [][]byte, err error) {
		fr := &framer{r: r, max: 1000}
		for {
			m, err := fr.read()
			if err != nil {
				return all, err
			}
			all = append(all, bytes.Clone(m))
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		all, err := cut(bytes.NewReader(b))
		slowly, slowErr := cut(iotest.OneByteReader(bytes.NewReader(b)))
		if !reflect.DeepEqual(all, slowly) || errors.Is(err, io.EOF) != errors.Is(slowErr, io.EOF) {
			t.Fatalf("%q (%v), but byte by byte %q (%v)", all, err, slowly, slowErr)
		}
		if joined := bytes.Join(all, nil); !bytes.HasPrefix(b, joined) {
			t.Fatalf("%q became %q", b, all)
		}
		for _, m := range all {
			if len(m) > 1001 {
				t.Fatalf("a message of %d bytes", len(m))
			}
		}
	})
}

// FuzzUpdate applies any updates to a replica. What was accepted can be written and
// read again, and its size is accounted for.
func FuzzUpdate(f *testing.F) {
	for _, s := range []string{
		`{"Bridge":{"` + row1 + `":{"initial":{"name":"br0","ids":["map",[["a","1"]]],"ports":["uuid","` + row1 + `"],"load":0.5,"up":true,"tag":["set",[]]}}}}`,
		`{"Bridge":{"` + row1 + `":{"modify":{"name":"br1","ids":["map",[["a","1"],["b","2"]]],"ports":["set",[["uuid","` + row1 + `"]]],"tag":7}}}}`,
		`{"Bridge":{"` + row1 + `":{"delete":null}}}`,
		`{"Bridge":null}`, `null`, `{"Bridge":{"` + row1 + `":null}}`,
	} {
		f.Add([]byte(s), []byte(s))
	}
	var types schema
	if err := json.Unmarshal([]byte(smallSchema), &types); err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, first, second []byte) {
		r := &Replica{changed: make(chan struct{}, 1), types: types, max: 1 << 20}
		r.tables.Store(&Tables{rows: map[string]part.Tree[*Record]{"Bridge": part.New[*Record](part.RootOnlyWatch)}})
		for _, b := range [][]byte{first, second} {
			before := r.Tables()
			if err := r.apply(b); err != nil && r.Tables() != before {
				t.Fatalf("half an update is in force: %v", err)
			}
		}
		size := 0
		for row := range r.Tables().All("Bridge") {
			size += row.size
			for name := range row.columns.pairs {
				c := name.text
				v := row.Value(c)
				b, err := json.Marshal(v)
				if err != nil {
					t.Fatalf("%s: %v", c, err)
				}
				if again, err := types["Bridge"][c].decode(b); err != nil || !again.Equal(v) {
					t.Fatalf("%s: %v became %s, then %v (%v)", c, v, b, again, err)
				}
			}
		}
		if size != r.Tables().size {
			t.Fatalf("the rows take %d bytes, and %d are counted", size, r.Tables().size)
		}
	})
}

// FuzzHandle gives any message to a session.
func FuzzHandle(f *testing.F) {
	for _, s := range []string{
		`{"id":1,"result":[{"uuid":["uuid","` + row1 + `"]},{"count":1}],"error":null}`,
		`{"id":1,"result":[{"error":"timed out","details":"x"},null],"error":null}`,
		`{"id":1,"result":[null,null]}`, `{"id":1,"result":[{},{},{"error":"constraint violation"}]}`,
		`{"id":1,"result":null,"error":"unknown database"}`, `{"id":1,"error":{"error":"x","details":"y"}}`,
		`{"id":"echo","method":"echo","params":[]}`, `{"method":"update2","params":["0",{}]}`,
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		s := &Session{echos: make(chan []byte, 1), waiting: map[int64]*call{}, replicas: map[string]*Replica{}}
		c := &call{done: make(chan error, 1), take: func(b json.RawMessage) error {
			results, err := decodeResults(b, []Operation{Insert("Bridge", "a", nil), Comment("b")})
			if err == nil && len(results) != 2 {
				t.Fatalf("%d results", len(results))
			}
			return err
		}}
		s.waiting[1] = c
		if s.handle(b) == nil && s.waiting[1] == nil && len(c.done) == 0 {
			t.Fatal("the caller waits for ever")
		}
	})
}
