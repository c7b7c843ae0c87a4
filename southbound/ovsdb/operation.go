package ovsdb

import (
	"encoding/json"
	"fmt"

	printable "kvnet/internal/quote"
)

// Row holds columns to write, by their names.
type Row map[string]Value

// Condition selects rows: a column, a function and a value.
type Condition struct {
	Column   string
	Function string // "==", "!=", "includes", "excludes", …
	Value    Value
}

// MarshalJSON implements json.Marshaler.
func (c Condition) MarshalJSON() ([]byte, error) {
	return json.Marshal([]any{c.Column, c.Function, c.Value})
}

// IsRow selects the row with that UUID.
func IsRow(id UUID) Condition { return Condition{"_uuid", "==", Of(id)} }

// Mutation changes a column relative to its present value.
type Mutation struct {
	Column  string
	Mutator string // "insert", "delete", "+=", …
	Value   Value
}

// MarshalJSON implements json.Marshaler.
func (m Mutation) MarshalJSON() ([]byte, error) {
	return json.Marshal([]any{m.Column, m.Mutator, m.Value})
}

// Operation is a part of a transaction (RFC 7047, section 5.2).
type Operation struct{ fields map[string]any }

// MarshalJSON implements json.Marshaler.
func (o Operation) MarshalJSON() ([]byte, error) { return json.Marshal(o.fields) }

// String names the operation and its table in errors.
func (o Operation) String() string {
	if o.fields["table"] == nil {
		return fmt.Sprint(o.fields["op"])
	}
	return fmt.Sprintf("%v in table %v", o.fields["op"], o.fields["table"])
}

// Insert adds a row. Other operations of the transaction refer to it as
// Named(name), which consists of letters, digits and underscores. Columns that are
// not in the row get their default.
func Insert(table, name string, row Row) Operation {
	f := map[string]any{"op": "insert", "table": table, "row": row}
	if name != "" {
		f["uuid-name"] = name
	}
	return Operation{f}
}

// Update writes columns of the selected rows.
func Update(table string, row Row, where ...Condition) Operation {
	return Operation{map[string]any{"op": "update", "table": table, "row": row, "where": all(where)}}
}

// Mutate changes columns of the selected rows relative to their present values, one
// after the other.
func Mutate(table string, mutations []Mutation, where ...Condition) Operation {
	return Operation{map[string]any{"op": "mutate", "table": table, "mutations": mutations, "where": all(where)}}
}

// Delete deletes the selected rows. Tables other than the root's lose a row by
// themselves when nothing refers to it any more.
func Delete(table string, where ...Condition) Operation {
	return Operation{map[string]any{"op": "delete", "table": table, "where": all(where)}}
}

// WaitForAny makes the transaction fail, at once and as a whole, unless a row is
// selected. See RefusedError.Waited.
func WaitForAny(table string, where ...Condition) Operation {
	return Operation{map[string]any{
		"op": "wait", "table": table, "where": all(where), "timeout": 0,
		// The selected rows must not be the empty set. One column has to be named.
		"columns": []string{"_uuid"}, "until": "!=", "rows": []any{},
	}}
}

// Comment leaves a text in the log of the database.
func Comment(text string) Operation {
	return Operation{map[string]any{"op": "comment", "comment": text}}
}

// all writes an empty list, not null, if every row is meant.
func all(where []Condition) []Condition {
	if where == nil {
		return []Condition{}
	}
	return where
}

// Result is the answer to an operation.
type Result struct {
	// UUID is that of an inserted row.
	UUID UUID
	// Count is how many rows were updated, mutated or deleted.
	Count int64
}

// RefusedError says that the server refused a transaction. Nothing of it is in
// force.
type RefusedError struct {
	// Index is the place of the operation that failed. It is the number of operations
	// if they all went well but what they led to is not allowed.
	Index int
	// Operation is that operation in words.
	Operation string
	// Code and Details are the server's.
	Code, Details string
}

// Error implements error.
func (e *RefusedError) Error() string {
	text := fmt.Sprintf("the database refused %s: %s", e.Operation, e.Code)
	if e.Details != "" {
		text += ": " + e.Details
	}
	return text
}

// Waited reports whether the condition of a wait operation wasn't met.
func (e *RefusedError) Waited() bool { return e.Code == "timed out" }

// decodeResults reads the answer to a transaction.
func decodeResults(b json.RawMessage, ops []Operation) ([]Result, error) {
	var raw []*struct {
		UUID    json.RawMessage
		Count   int64
		Error   string
		Details string
	}
	if err := json.Unmarshal(b, &raw); err != nil {
		return nil, fmt.Errorf("the answer to a transaction is %s", quote(b))
	}
	for i, r := range raw {
		if r == nil || r.Error == "" {
			continue
		}
		operation := "the result of the transaction"
		if i < len(ops) {
			operation = ops[i].String()
		}
		return nil, &RefusedError{Index: i, Operation: operation, Code: clip(r.Error), Details: clip(r.Details)}
	}
	if len(raw) != len(ops) {
		return nil, fmt.Errorf("%d answers to a transaction of %d operations", len(raw), len(ops))
	}
	out := make([]Result, len(raw))
	for i, r := range raw {
		if r == nil {
			return nil, fmt.Errorf("the answer to %s is missing", ops[i])
		}
		out[i].Count = r.Count
		if len(r.UUID) > 0 {
			id, err := decodeUUID(r.UUID)
			if err != nil {
				return nil, fmt.Errorf("the answer to %s: %w", ops[i], err)
			}
			out[i].UUID = id.(UUID)
		}
	}
	return out, nil
}

// clip shortens a text that the server may have made as long as it likes.
func clip(text string) string { return printable.Truncate(text, 500) }
