package backend

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net"
)

// database is an OVSDB database (RFC 7047) behind a Unix socket. The benchmark writes to OVN
// directly, as Neutron does: ovn-nbctl would add its start-up and a download of the database to
// every change.
type database struct{ name, socket string }

// transaction is a list of operations. A row's UUID is derived from its table and a key, so that
// references need no lookup.
type transaction []object

func uuid(table, key string) string {
	h := sha256.Sum256([]byte(table + "/" + key))
	return fmt.Sprintf("%x-%x-%x-%x-%x", h[:4], h[4:6], h[6:8], h[8:10], h[10:16])
}

func ref(table, key string) []any { return []any{"uuid", uuid(table, key)} }

func where(column string, value any) [][]any { return [][]any{{column, "==", value}} }

func set(values ...any) []any { return []any{"set", values} }

// stringMap makes a map from alternating keys and values.
func stringMap(pairs ...string) []any {
	var entries [][]string
	for i := 0; i < len(pairs); i += 2 {
		entries = append(entries, pairs[i:i+2])
	}
	return []any{"map", entries}
}

// insert adds a row and returns a reference to it.
func (t *transaction) insert(table, key string, row object) []any {
	*t = append(*t, object{"op": "insert", "table": table, "uuid": uuid(table, key), "row": row})
	return ref(table, key)
}

func (t *transaction) update(table string, where [][]any, row object) {
	*t = append(*t, object{"op": "update", "table": table, "where": where, "row": row})
}

// add adds a value to a set in a row.
func (t *transaction) add(table, key, column string, value any) {
	*t = append(*t, object{
		"op": "mutate", "table": table, "where": where("_uuid", ref(table, key)), "mutations": [][]any{{column, "insert", set(value)}},
	})
}

// waitRow blocks the transaction until the table has a matching row.
func (t *transaction) waitRow(table string, where [][]any) {
	*t = append(*t, object{"op": "wait", "table": table, "where": where, "columns": []string{"_uuid"}, "until": "!=", "rows": []object{}})
}

// result is the outcome of an operation.
type result struct {
	Error, Details string
	Count          *int
	Rows           []map[string]json.RawMessage
}

// commit runs a transaction. It fails if an update or mutation matches no row.
func (d database) commit(ctx context.Context, t transaction) error {
	_, err := d.transact(ctx, t)
	return err
}

// read returns a column of the only matching row.
func (d database) read(ctx context.Context, table string, where [][]any, column string) (json.RawMessage, error) {
	results, err := d.transact(ctx, transaction{{"op": "select", "table": table, "where": where, "columns": []string{column}}})
	if err != nil {
		return nil, err
	}
	if len(results) != 1 || len(results[0].Rows) != 1 {
		return nil, fmt.Errorf("read %s: not one row of %s matches %v", d.name, table, where)
	}
	return results[0].Rows[0][column], nil
}

func (d database) transact(ctx context.Context, t transaction) ([]result, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", d.socket)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", d.name, err)
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()

	params := []any{d.name}
	for _, operation := range t {
		params = append(params, operation)
	}
	if err := json.NewEncoder(conn).Encode(object{"id": 0, "method": "transact", "params": params}); err != nil {
		return nil, fmt.Errorf("write to %s: %w", d.name, err)
	}
	var response struct {
		Error  any
		Result []result
	}
	if err := json.NewDecoder(conn).Decode(&response); err != nil {
		return nil, fmt.Errorf("read from %s: %w", d.name, err)
	}
	if response.Error != nil {
		return nil, fmt.Errorf("write to %s: %v", d.name, response.Error)
	}
	for i, r := range response.Result {
		if r.Error != "" {
			return nil, fmt.Errorf("write to %s: %s: %s", d.name, r.Error, r.Details)
		}
		if r.Count != nil && *r.Count == 0 {
			return nil, fmt.Errorf("write to %s: no row matches %v", d.name, t[i])
		}
	}
	return response.Result, nil
}
