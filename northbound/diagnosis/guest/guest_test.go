package guest

import (
	"net/netip"
	"testing"

	"github.com/gopacket/gopacket"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/packet"
	"kvnet/southbound/tap"
)

func TestTheLauncherPodIsNotTakenForASilentGuest(t *testing.T) {
	other := model.MAC{2, 0, 0, 0, 0, 2}
	from := func(source string, protocol uint8) []byte {
		ip := netip.MustParseAddr(source)
		frame, err := packet.IP{Link: packet.Ethernet{Src: other, Dst: packet.Broadcast}, Src: ip, Dst: ip, Protocol: protocol, TTL: 1}.
			Frame(gopacket.Payload(make([]byte, 8)), nil)
		if err != nil {
			t.Fatal(err)
		}
		return frame
	}
	inPod := model.Origin{Kind: "VirtualMachine", Name: "web"}
	for name, c := range map[string]struct {
		origin   model.Origin
		frame    []byte
		mismatch bool
	}{
		"a router solicitation":        {inPod, from("fe80::2", 58), false},
		"a bridge's IGMP report":       {inPod, from("0.0.0.0", 2), false},
		"DHCP from another MAC":        {inPod, from("0.0.0.0", 17), true},
		"a static address":             {inPod, from("10.0.0.9", 17), true},
		"a solicitation without a pod": {model.Origin{}, from("fe80::2", 58), true},
	} {
		port := &model.Port{Origin: c.origin, VMName: "web", MAC: model.MAC{2, 0, 0, 0, 0, 1}}
		test := Test{db: state.New().Snapshot().View, port: port, drops: 1}
		if got := test.Mismatch(tap.Seen{0: nil, 1: {c.frame}}); (got != "") != c.mismatch {
			t.Errorf("%s: %q", name, got)
		}
	}
}
