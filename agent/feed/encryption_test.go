package feed

import (
	"net/netip"
	"reflect"
	"testing"

	"kvnet/agentapi"
	"kvnet/model"
)

func TestAnOutdatedStoreChangesNoEncryption(t *testing.T) {
	at := func(enabled bool, step model.EncryptionStep, keys ...string) agentapi.Encryption {
		e := agentapi.Encryption{Enabled: enabled, Port: 8186, Step: step, Peers: map[netip.Addr]string{}}
		for i, key := range keys {
			e.Peers[netip.AddrFrom4([4]byte{192, 0, 2, byte(i)})] = key
		}
		return e
	}
	former := at(true, model.EncryptionSend, "a", "b")
	for name, c := range map[string]struct {
		received, want agentapi.Encryption
		provisional    bool
	}{
		"the next step":                  {received: at(true, model.EncryptionRequire, "a", "b"), want: at(true, model.EncryptionRequire, "a", "b")},
		"a step down":                    {received: at(false, model.EncryptionReceive, "a", "b"), want: at(false, model.EncryptionReceive, "a", "b")},
		"a new key and a deleted node":   {received: at(true, model.EncryptionSend, "c"), want: at(true, model.EncryptionSend, "c")},
		"a backup without encryption":    {received: at(true, model.EncryptionOff, "", ""), want: former},
		"a backup with it, and no flag":  {received: at(false, model.EncryptionRequire, "a", "b"), want: at(false, model.EncryptionSend, "a", "b")},
		"an unconfirmed store":           {received: at(true, model.EncryptionSend, "old"), provisional: true, want: former},
		"an empty store, without a flag": {provisional: true, want: at(false, model.EncryptionSend, "a", "b")},
		"an older server":                {},
	} {
		if got := keepEncryption(c.received, former, c.provisional); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}
