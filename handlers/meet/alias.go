// Package meet holds aliases for internal/meet.
package meet

import (
	"kvnet/handlers"
	"kvnet/internal/meet"
	"kvnet/model/state"
)

// Pair is [meet.Pair].
type Pair = meet.Pair

// Find calls [meet.Find].
func Find(db state.View, hs ...handlers.Handler) (unknown, accepted []Pair) {
	return meet.Find(db, hs...)
}
