package flowsave

import (
	"encoding/base64"
	"hash/crc32"
	"slices"
	"testing"

	"kvnet/southbound/openflow/ovstest"
	"kvnet/southbound/openflow/wire"
)

// FuzzUnmarshalText gives any messages with a correct checksum.
func FuzzUnmarshalText(f *testing.F) {
	f.Add(slices.Concat(message(wire.TypeMeterMod, make([]byte, 8)), message(wire.TypeGroupMod, make([]byte, 8)), message(wire.TypeFlowMod, make([]byte, 48))))
	f.Add([]byte{wire.Version, wire.TypeFlowMod, 0, 0, 0, 0, 0, 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		var r Rules
		if r.UnmarshalText(base64.StdEncoding.AppendEncode(nil, be.AppendUint32(slices.Clip(b), crc32.ChecksumIEEE(b)))) != nil {
			return
		}
		if got := len(slices.Concat(r.Without(1, 0).messages()...)); got != len(b) {
			t.Errorf("%d of %d bytes are kept", got, len(b))
		}
	})
}

func TestEveryGenerationCanBeReset(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	ovs.AddBridge("br0", 1)
	c := dial(t, ovs, "br0")
	for _, steps := range [][]uint64{{}, {1<<32 + 1}, {1 << 62}, {1<<63 - 1}, {1 << 62, 1 << 63}, {1<<63 - 1, 1<<64 - 2}} {
		for _, g := range steps {
			if _, err := c.requestRole(wire.RoleMaster, g); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.ResetGeneration(); err != nil {
			t.Fatalf("from %#x: %v", steps, err)
		}
		if _, err := dial(t, ovs, "br0").requestRole(wire.RoleMaster, 0); err != nil {
			t.Errorf("from %#x: %v", steps, err)
		}
	}
}
