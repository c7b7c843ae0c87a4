package switching_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/southbound/packet"
)

func TestAPortIsAnnouncedOnItsOwnUplinkAndVLAN(t *testing.T) {
	l := cloud(t)
	expect := func(step string, last byte, want ...string) {
		t.Helper()
		var got []string
		for _, line := range l.Lines(fmt.Sprintf("switching/port/fa:16:3e:00:00:%x", last)) {
			if strings.Contains(line, " announces ") {
				got = append(got, line[:2]+line[strings.LastIndex(line, " on "):])
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: announcements %q, want %q", step, got, want)
		}
	}
	rarp := func(last byte, uplink string, tag uint16) string {
		return fmt.Sprintf("c1 on %q: %x", model.PatchPort(uplink), packet.Tagged(packet.RARPFrame(model.MAC{0xfa, 0x16, 0x3e, 0, 0, last}), tag))
	}
	expect("a tunnel network", 0x11)
	expect("a FLAT network", 0x33, rarp(0x33, "lan2", 0))
	expect("a VLAN network", 0x41, rarp(0x41, "lan1", 101))

	p := *l.DB.Snapshot().PortByKey(vmV)
	p.Origin = model.Origin{Kind: "VirtualMachine", UID: "1"}
	l.Put(&p)
	expect("a VM from Kubernetes", 0x41, rarp(0x41, "lan1", 101))
	l.Bind(vmV, "", "")
	expect("an unbound port", 0x41, rarp(0x41, "lan1", 101))
	anywhere := p
	anywhere.Origin = model.Origin{}
	anywhere.DeviceID = ""
	l.Put(&anywhere)
	l.Delete(model.KindPortStatus, vmV)
	expect("a port without a worker", 0x41)
}
