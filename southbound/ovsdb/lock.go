package ovsdb

import (
	"context"
	"encoding/json"
)

// Lock requests a lock, and reports whether it was free (RFC 7047, 4.1.8). If it was not, the session gets it
// after those that asked before. It keeps the lock until it ends.
func (s *Session) Lock(ctx context.Context, name string) (wasFree bool, err error) {
	var result struct{ Locked bool }
	if err := s.call(ctx, "lock", []any{name}, func(b json.RawMessage) error { return json.Unmarshal(b, &result) }); err != nil {
		return false, err
	}
	return result.Locked, nil
}
