// Package tickers finds the tickers of a library that reads its intervals only when it starts. A server
// without peers slows those of Raft and gossip, which would wake it 60 times a second for nothing.
//
// The fields are unexported, so each caller has a test that fails if an update of the library moves them.
package tickers

import (
	"reflect"
	"time"
)

// In returns the ticker, or the slice of tickers, at a path of fields in the struct that owner points to.
// The library must not assign to those fields meanwhile. It returns nil if there is no such field.
func In(owner any, path ...string) []*time.Ticker {
	v := reflect.ValueOf(owner).Elem()
	for _, name := range path {
		if v.Kind() != reflect.Struct {
			return nil
		}
		if v = v.FieldByName(name); !v.IsValid() {
			return nil
		}
	}
	switch found := reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem().Interface().(type) {
	case *time.Ticker:
		return []*time.Ticker{found}
	case []*time.Ticker:
		return found
	}
	return nil
}
