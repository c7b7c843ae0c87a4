package openflow_test

import (
	"strings"
	"testing"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
)

func TestFlushedZoneForgetsItsConnectionsAndNoOthers(t *testing.T) {
	t.Parallel()
	ovs, _, s := real(t)
	commit := func(zone uint16) {
		t.Helper()
		// UDP from 10.0.0.1:1 to 10.0.0.2:2, without payload.
		frame := append(make([]byte, 12), 0x08, 0, 0x45, 0, 0, 28, 0, 0, 0, 0, 64, flow.ProtoUDP, 0x66, 0xcf, 10, 0, 0, 1, 10, 0, 0, 2, 0, 1, 0, 2, 0, 8, 0, 0)
		m, err := openflow.PacketThrough([]flow.Action{flow.CT{Commit: true, Zone: zone}}, frame)
		if err == nil {
			err = s.SendAll(until(t), []openflow.Message{m})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	commit(7)
	commit(8)
	known := func() string { return ovs.Appctl("dpctl/dump-conntrack") }
	if got := known(); !strings.Contains(got, "zone=7") || !strings.Contains(got, "zone=8") {
		t.Fatalf("connections before: %q", got)
	}
	if err := s.SendAll(until(t), []openflow.Message{openflow.FlushZone(7)}); err != nil {
		t.Fatal(err)
	}
	if got := known(); strings.Contains(got, "zone=7") || !strings.Contains(got, "zone=8") {
		t.Errorf("connections after zone 7 was emptied: %q", got)
	}
}
