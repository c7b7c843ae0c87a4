package vswitch

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"kvnet/internal/test/testenv"
	"kvnet/internal/test/testseed"
	"kvnet/southbound/ovsdb"
)

// hostile is a database server that says whatever is well-formed: rows that refer to
// others or to nothing, names that are there twice, any answer to a transaction.
type hostile struct {
	schema json.RawMessage
	r      *rand.Rand
	names  []string
}

func (h *hostile) serve(conn net.Conn) {
	defer conn.Close()
	for d := json.NewDecoder(conn); ; {
		var m struct {
			Method string
			Params []json.RawMessage
			ID     json.RawMessage
		}
		// A client that has nothing to say gets other rows.
		if conn.SetReadDeadline(time.Now().Add(10*time.Millisecond)) != nil || d.Decode(&m) != nil {
			return
		}
		var result any
		switch m.Method {
		case "get_schema":
			result = h.schema
		case "monitor_cond":
			result = h.tables()
		case "transact":
			if h.r.IntN(4) == 0 {
				return
			}
			result = h.results(len(m.Params) - 1)
		}
		b, err := json.Marshal(map[string]any{"id": m.ID, "result": result, "error": nil})
		if err != nil {
			panic(err)
		}
		if _, err := conn.Write(b); err != nil {
			return
		}
		if m.Method == "transact" && h.r.IntN(2) == 0 {
			return // the next connection finds other rows
		}
	}
}

func (h *hostile) results(n int) []any {
	out := make([]any, n)
	for i := range out {
		out[i] = map[string]any{"count": 1}
	}
	if h.r.IntN(3) == 0 {
		out[h.r.IntN(n)] = map[string]any{"error": []string{"timed out", "constraint violation"}[h.r.IntN(2)]}
	}
	return out
}

func (h *hostile) id() string { return fmt.Sprintf("00000000-0000-0000-0000-%012d", h.r.IntN(12)) }

func (h *hostile) name() string { return h.names[h.r.IntN(len(h.names))] }

func (h *hostile) references() any {
	list := []any{}
	for range h.r.IntN(5) {
		list = append(list, []string{"uuid", h.id()})
	}
	return []any{"set", list}
}

func (h *hostile) ids() any {
	pairs := [][2]string{}
	for _, p := range [][2]string{{"kvnet", "c1"}, {"kvnet-adopted", h.name()}, {"kvnet-term", "7"}, {"datapath-id", "a1"}} {
		if h.r.IntN(2) == 0 {
			pairs = append(pairs, p)
		}
	}
	return []any{"map", pairs}
}

func (h *hostile) tables() any {
	rows := func(row func() map[string]any) any {
		out := map[string]any{}
		for range h.r.IntN(10) {
			out[h.id()] = map[string]any{"initial": row()}
		}
		return out
	}
	return map[string]any{
		tableRoot: rows(func() map[string]any { return map[string]any{"bridges": h.references(), "external_ids": h.ids()} }),
		tableBridge: rows(func() map[string]any {
			return map[string]any{"name": h.name(), "ports": h.references(), "controller": h.references(), "other_config": h.ids(), "external_ids": h.ids()}
		}),
		tablePort: rows(func() map[string]any {
			return map[string]any{"name": h.name(), "interfaces": h.references(), "external_ids": h.ids()}
		}),
		tableInterface:  rows(func() map[string]any { return map[string]any{"name": h.name(), "external_ids": h.ids()} }),
		tableController: rows(func() map[string]any { return map[string]any{"target": servers[0], "external_ids": h.ids()} }),
	}
}

func TestKeeperSurvivesAnyDatabase(t *testing.T) {
	testenv.NeedSwitch(t)
	t.Parallel()
	schema, err := os.ReadFile("/usr/share/openvswitch/vswitch.ovsschema")
	if err != nil {
		t.Fatal(err)
	}
	all := want(t, worker(), vxlan("1000"))
	seed := testseed.Get(t)
	h := &hostile{schema: schema, names: []string{"", `{"fail_mode":[{}]}`}}
	for _, b := range all {
		h.names = append(h.names, b.Name)
		for _, p := range b.Ports {
			h.names = append(h.names, p.Name)
		}
	}
	socket := filepath.Join(t.TempDir(), "s")
	ln, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	var served atomic.Int64
	done, enough := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			// How much a connection draws depends on when it ends, so each has its own stream.
			h.r = rand.New(rand.NewPCG(seed, uint64(served.Load())))
			h.serve(conn)
			if served.Add(1) == 200 {
				close(enough)
			}
		}
	}()
	k := start(t, ovsdb.Remote{Method: "unix", Address: socket}, 7, func(c *Config) { c.RetryMin, c.RetryMax = 1, 1 })
	k.Want(all)
	<-enough
	k.stop()
	ln.Close()
	<-done
}
