package cli

import (
	"testing"

	"kvnet/northbound/api"
)

func TestDescribeMarksAllCountersThatASwitchDidNotReport(t *testing.T) {
	var p page
	p.traffic(ports, api.Traffic{Unread: []string{"w2/br-int"}, Drops: []api.Drops{{Description: "no route", Packets: 1}}})
	want := `
Traffic (incomplete: no response from w2/br-int):
  received by the VM:   0B in 0 packets
  sent by the VM:       0B in 0 packets

Dropped (incomplete: no response from w2/br-int):
  no route:   1 packet
`
	if got := p.String(); got != want {
		t.Errorf("got%swant%s", got, want)
	}
}
