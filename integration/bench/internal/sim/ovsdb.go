package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	"kvnet/southbound/ovsdb"
)

// client is an OVSDB connection of a host, whose lock guards it.
type client struct {
	sender
	monitorID  json.RawMessage
	monitored  map[string][1]struct{ Columns []string } // by table
	hasWritten bool
}

type request struct {
	ID     json.RawMessage
	Method string
	Params []json.RawMessage
}

func (h *Host) serve(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	c := &client{conn: conn}
	h.update(func() { h.clients[c] = true })
	defer h.update(func() { delete(h.clients, c) })
	for decoder := json.NewDecoder(conn); ; {
		var r request
		if decoder.Decode(&r) != nil {
			return
		}
		h.update(func() {
			result, err := h.handle(c, r)
			if err != nil {
				h.err = fmt.Errorf("OVSDB of %s: %s: %w", h.address, r.Method, err)
			}
			h.send(c, object{"id": r.ID, "result": result, "error": nil})
		})
	}
}

func (h *Host) send(c *client, message object) {
	text, err := json.Marshal(message)
	if err != nil {
		h.err = fmt.Errorf("OVSDB of %s: %w", h.address, err)
	}
	c.queue(text)
}

func (h *Host) handle(c *client, r request) (any, error) {
	switch {
	case r.Method == "echo":
		return r.Params, nil
	case r.Method == "get_schema":
		return json.RawMessage(h.schema.text), nil
	case r.Method == "monitor_cond" && c.monitored == nil:
		c.monitorID = r.Params[1]
		err := json.Unmarshal(r.Params[2], &c.monitored)
		return h.changes(c, nil), err
	case r.Method == "transact":
		return h.transact(c, r.Params[1:])
	}
	return nil, errors.ErrUnsupported
}

func (h *Host) transact(c *client, operations []json.RawMessage) (results []object, err error) {
	t := transaction{maps.Clone(h.db), map[string]ovsdb.UUID{}}
	for _, text := range operations {
		var op operation
		if err := json.Unmarshal(text, &op); err != nil {
			return nil, err
		}
		result, err := t.execute(op)
		if errors.Is(err, errTimedOut) {
			return append(results, object{"error": err.Error()}), nil
		}
		if err != nil {
			return nil, err
		}
		results = append(results, result)
	}
	if !c.hasWritten {
		c.hasWritten, h.claimed = true, time.Now()
	}
	h.commit(t.database)
	h.notify()
	return results, nil
}

// commit replaces the database, drops rows without a reference, and updates the monitors.
func (h *Host) commit(next database) {
	old := h.db
	h.db = make(database, len(next))
	next.copyReachable(h.db, h.root)
	for c := range h.clients {
		if changes := h.changes(c, old); len(changes) > 0 {
			h.send(c, object{"id": nil, "method": "update2", "params": []any{c.monitorID, changes}})
		}
	}
}

// changes returns what a client monitors of the difference to an older database, in the notation of update2.
func (h *Host) changes(c *client, old database) map[string]object {
	tables := map[string]object{}
	add := func(id ovsdb.UUID, kind string, before, after *row) {
		monitor, ok := c.monitored[after.table]
		if !ok {
			return
		}
		if tables[after.table] == nil {
			tables[after.table] = object{}
		}
		tables[after.table][string(id)] = object{kind: h.schema.difference(monitor[0].Columns, before, after)}
	}
	for id, r := range h.db {
		switch {
		case old == nil:
			add(id, "initial", &row{}, r)
		case old[id] == nil:
			add(id, "insert", &row{}, r)
		case old[id] != r:
			add(id, "modify", old[id], r)
		}
	}
	for id, r := range old {
		if h.db[id] == nil {
			add(id, "delete", r, r)
		}
	}
	return tables
}

func (s *Schema) difference(names []string, before, after *row) object {
	changed := object{}
	for _, name := range names {
		old, d := before.columns[name], after.columns[name]
		if slices.Equal(old, d) {
			continue
		}
		isMap, several := s.shape(after.table, name)
		if several {
			d = d.without(old).with(old.without(d))
		}
		changed[name] = d.encode(isMap)
	}
	return changed
}
