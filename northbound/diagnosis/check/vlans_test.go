package check

import (
	"strings"
	"testing"

	"kvnet/model/uplinks"
)

func TestTheRemedyForADroppedVLANFitsItsCause(t *testing.T) {
	set := func(ids ...uint16) uplinks.VLANs { return uplinks.VLANsOf(ids) }
	nic := []string{"eth1"}
	for name, c := range map[string]struct {
		port   uplinks.VLANs
		filter uplinks.VLANFilter
		want   string // the end of the remedy
	}{
		"it passes":                 {set(7), uplinks.VLANFilter{NICs: nic, OfNICs: set(7)}, ""},
		"two NICs lack it":          {set(5), uplinks.VLANFilter{NICs: []string{"a", "b;"}}, "w1: bridge vlan add dev a vid 7 && bridge vlan add dev 'b;' vid 7"},
		"the NIC has it untagged":   {set(5), uplinks.VLANFilter{NICs: nic, OfNICs: set(7)}, "w1: bridge vlan add dev kvv1-br0 vid 7"},
		"the port has it untagged":  {set(5), uplinks.VLANFilter{NICs: nic, OfNICs: set(7), Untagged: set(7)}, "another VLAN id"},
		"only a manual port has it": {set(7), uplinks.VLANFilter{NICs: nic, Manual: true}, "w1: bridge vlan add dev eth1 vid 7"},
	} {
		if got := vlanRemedy("w1", "br0", 7, c.port, c.filter); !strings.HasSuffix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: the remedy is %q, want it to end in %q", name, got, c.want)
		}
	}
}
