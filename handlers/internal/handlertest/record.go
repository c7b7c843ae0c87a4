package handlertest

import (
	"encoding/hex"
	"reflect"
	"strings"
	"testing"

	"kvnet/handlers/internal/offload"
	"kvnet/internal/test/testsample"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// Record returns the record that an owner's rules send to the agent, or nil.
func (l *Lab) Record(owner flow.Owner, h desired.Handler) []byte {
	for _, r := range l.Set(owner, h).Rules {
		for _, a := range r.Actions {
			if send, ok := a.(flow.ToControllerWithData); ok {
				return []byte(send.Data)
			}
		}
	}
	return nil
}

// WantStoredRecord checks that a hexadecimal sample has every field and opens, and that servers still write it for older agents.
func WantStoredRecord[R offload.Record](t *testing.T, path string, want R) {
	t.Helper()
	testsample.RequireAllFields(t, want)
	stored, err := hex.DecodeString(strings.TrimSpace(string(testsample.Read(t, path))))
	if err != nil {
		t.Fatal(err)
	}
	if got, ok := offload.Decode[R](stored); !ok || !reflect.DeepEqual(got, want) {
		t.Errorf("%s has %+v, want %+v", path, got, want)
	}
	if written := offload.Send(1, want).(flow.ToControllerWithData).Data; written != string(stored) {
		t.Errorf("%s is now written as %x", path, written)
	}
}
