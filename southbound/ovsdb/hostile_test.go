package ovsdb

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const (
	smallSchema = `{"name":"Open_vSwitch","version":"8.3.1","tables":{"Bridge":{"columns":{
		"name":{"type":"string"},"ports":{"type":{"key":{"type":"uuid","refTable":"Port"},"min":0,"max":"unlimited"}},
		"tag":{"type":{"key":"integer","min":0,"max":1}},"ids":{"type":{"key":"string","value":"string","min":0,"max":"unlimited"}},
		"load":{"type":"real"},"up":{"type":"boolean"}}}}}`
	row1 = "00000000-0000-0000-0000-000000000001"
)

// fake runs a server that answers get_schema, and then whatever answer says to a
// request. It returns where the server listens.
func fake(t *testing.T, answer func(w io.Writer, method string, id json.RawMessage)) Remote {
	t.Helper()
	r := Remote{"unix", filepath.Join(t.TempDir(), "s")}
	ln, err := net.Listen("unix", r.Address)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	t.Cleanup(func() { ln.Close(); <-done })
	go func() {
		defer close(done)
		conn, err := ln.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		requests := json.NewDecoder(bufio.NewReader(conn))
		for {
			var m struct {
				Method string
				ID     json.RawMessage
			}
			if requests.Decode(&m) != nil {
				return
			}
			if m.Method == "get_schema" {
				fmt.Fprintf(conn, `{"id":%s,"result":%s,"error":null}`, m.ID, smallSchema)
				continue
			}
			answer(conn, m.Method, m.ID)
		}
	}()
	return r
}

var bridgeColumns = map[string][]string{"Bridge": {"name", "ports", "tag", "ids", "load", "up"}}

func TestNonsenseEndsTheSessionWithTheReason(t *testing.T) {
	initial := func(row string) string {
		return `{"id":$ID,"error":null,"result":{"Bridge":{"` + row1 + `":{"initial":` + row + `}}}}`
	}
	update := func(row string) string {
		return initial(`{"name":"br0"}`) + `{"id":null,"method":"update2","params":["0",{"Bridge":` + row + `}]}`
	}
	for _, c := range []struct{ name, sent, reason string }{
		{"another protocol", "SSH-2.0-OpenSSH_9.2\r\n", `doesn't speak JSON-RPC: it sends "SSH-2.0`},
		{"an array", `[1,2]`, "doesn't speak JSON-RPC"},
		{"not JSON", `{"id":$ID,"result":}`, "doesn't speak JSON-RPC"},
		{"deep nesting", `{"a":` + strings.Repeat("[", 1000), "nested more than 32 deep"},
		{"an endless string", `{"a":"` + strings.Repeat("x", 100_000), "more than 65536 bytes"},
		{"endless blanks", strings.Repeat(" ", 100_000), "more than 65536 bytes"},
		{"a method of a wrong type", `{"method":7}`, "doesn't speak JSON-RPC"},
		{"a result of a wrong type", `{"id":$ID,"result":7,"error":null}`, "its update"},
		{"a row of a wrong type", initial(`["name"]`), "its update"},
		{"a name that is a number", initial(`{"name":7}`), "column name: \"7\" is not of type string"},
		{"a number that is a name", initial(`{"tag":"7"}`), "column tag"},
		{"a number that is too large", initial(`{"tag":99999999999999999999}`), "column tag"},
		{"a boolean that is null", initial(`{"up":null}`), "column up"},
		{"two elements where one is allowed", initial(`{"tag":["set",[1,2]]}`), "2 elements where one is allowed"},
		{"a set that is a map", initial(`{"ports":["map",[]]}`), "column ports"},
		{"a map that is a set", initial(`{"ids":["set",[]]}`), "is not a map"},
		{"a pair of three", initial(`{"ids":["map",[["a","b","c"]]]}`), "is not an array of two elements"},
		{"a reference to nowhere", initial(`{"ports":["uuid","x"]}`), "is not a UUID"},
		{"a column that wasn't asked for", initial(`{"mtu":1}`), `column "mtu" was not asked for`},
		{"a table that wasn't asked for", `{"id":$ID,"result":{"Port":{}},"error":null}`, `table "Port", which was not asked for`},
		{"a replica that wasn't asked for", `{"id":null,"method":"update2","params":["7",{}]}`, "was not asked for"},
		{"a change of a missing row", update(`{"00000000-0000-0000-0000-000000000002":{"modify":{}}}`), "changes a row that isn't there"},
		{"a deletion of a missing row", update(`{"00000000-0000-0000-0000-000000000002":{"delete":null}}`), "deletes a row that isn't there"},
		{"a row without a UUID", update(`{"x":{"insert":{}}}`), "that is not a UUID"},
		{"an empty change", update(`{"` + row1 + `":{}}`), "the update is empty"},
		{"an end in the middle", `{"id":`, "unexpected EOF"},
		{"echo requests whose answers aren't read", strings.Repeat(`{"id":1,"method":"echo","params":[]}`, 100_000), "doesn't read the answers"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := fake(t, func(w io.Writer, method string, id json.RawMessage) {
				_, _ = io.WriteString(w, strings.ReplaceAll(c.sent, "$ID", string(id))) // the client may end it
				if strings.Contains(c.reason, "EOF") {
					w.(net.Conn).Close()
				}
			})
			s, err := Dial(t.Context(), r, Config{MaxMessage: 64 << 10})
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			_, err = s.Monitor(t.Context(), bridgeColumns)
			if err == nil { // it comes after the answer
				select {
				case <-s.Done():
					err = s.Err()
				case <-time.After(30 * time.Second):
					t.Fatal("the session goes on")
				}
			}
			if err == nil || !strings.Contains(err.Error(), c.reason) || !strings.HasPrefix(err.Error(), "ovsdb at "+r.Address) {
				t.Errorf("error %v, want %s", err, c.reason)
			}
		})
	}
}

func TestReplicaIsBounded(t *testing.T) {
	r := fake(t, func(w io.Writer, method string, id json.RawMessage) {
		fmt.Fprintf(w, `{"id":%s,"result":{},"error":null}`, id)
		for i := range 100_000 {
			if _, err := fmt.Fprintf(w, `{"id":null,"method":"update2","params":["0",{"Bridge":{"00000000-0000-0000-0000-%012x":{"insert":{"name":"%d"}}}}]}`, i, i); err != nil {
				return
			}
		}
	})
	s, err := Dial(t.Context(), r, Config{MaxReplica: 100_000})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if _, err := s.Monitor(t.Context(), bridgeColumns); err != nil && s.Err() == nil {
		t.Fatal(err)
	}
	select {
	case <-s.Done():
	case <-time.After(60 * time.Second):
		t.Fatal("the session goes on")
	}
	if err := s.Err(); !strings.Contains(err.Error(), "its tables take more than 100000 bytes") {
		t.Errorf("error %v", err)
	}
}

func TestSilentServerIsAskedAndThenGivenUp(t *testing.T) {
	asked := make(chan string, 10)
	r := fake(t, func(_ io.Writer, method string, _ json.RawMessage) { asked <- method })
	s, err := Dial(t.Context(), r, Config{ProbeInterval: 50 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	select {
	case <-s.Done():
	case <-time.After(30 * time.Second):
		t.Fatal("the session goes on")
	}
	if !strings.Contains(s.Err().Error(), "doesn't answer echo requests") || <-asked != "echo" {
		t.Errorf("error %v", s.Err())
	}
}

func TestServerThatAnswersEchosIsKept(t *testing.T) {
	echos := make(chan struct{}, 100)
	r := fake(t, func(w io.Writer, method string, id json.RawMessage) {
		fmt.Fprintf(w, `{"id":%s,"result":[],"error":null}`, id)
		echos <- struct{}{}
	})
	// Long enough for a slow machine, since an answer that comes late ends the session.
	s, err := Dial(t.Context(), r, Config{ProbeInterval: 500 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for range 4 {
		select {
		case <-echos:
		case <-s.Done():
			t.Fatal(s.Err())
		}
	}
}

func TestServersEchoIsAnswered(t *testing.T) {
	answered := make(chan string, 1)
	r := Remote{"unix", filepath.Join(t.TempDir(), "s")}
	ln, err := net.Listen("unix", r.Address)
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	go func() {
		conn, err := ln.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		fmt.Fprint(conn, `{"id":"echo","method":"echo","params":["a",1]}`)
		d := json.NewDecoder(conn)
		for {
			var m map[string]json.RawMessage
			if d.Decode(&m) != nil {
				return
			}
			if m["method"] == nil {
				answered <- fmt.Sprintf("%s %s %s", m["id"], m["result"], m["error"])
				return
			}
		}
	}()
	if _, err := Dial(t.Context(), r, Config{}); err == nil {
		t.Fatal("a server without a schema was accepted")
	}
	if got := <-answered; got != `"echo" ["a",1] null` {
		t.Errorf("answer %s", got)
	}
}

func TestRemotesAreReadAndWritten(t *testing.T) {
	for _, s := range []string{"tcp:192.0.2.1:6640", "ssl:[2001:db8::1]:6640", "unix:/run/openvswitch/db.sock"} {
		if r, err := ParseRemote(s); err != nil || r.String() != s {
			t.Errorf("%s: %v, %v", s, r, err)
		}
	}
	for _, s := range []string{"", "tcp", "tcp:", "tcp:host:1", "tcp:192.0.2.1", "tcp:192.0.2.1:0", "tcp:2001:db8::1:1", "udp:192.0.2.1:1", "unix:"} {
		if r, err := ParseRemote(s); err == nil {
			t.Errorf("%q was accepted as %v", s, r)
		}
	}
}
