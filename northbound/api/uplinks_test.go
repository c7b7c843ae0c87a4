package api

import (
	"fmt"
	"testing"
)

// Comparing each entry with all earlier ones would outlast the test's timeout.
func TestALongListOfUplinksLosesItsDuplicatesInLinearTime(t *testing.T) {
	const distinct = 500_000
	n := Node{Hostname: new("w"), Type: new("WORKER"), ManagementIP: new("192.0.2.1")}
	for i := range distinct + 1 {
		n.PhysIntfs = append(n.PhysIntfs, PhysicalInterface{Network: new(fmt.Sprint("lan", i%distinct)), Intf: new("eth1"), PhysBridge: new("of:0000000000000001")})
	}
	if got := len(n.Model().PhysIntfs); got != distinct {
		t.Errorf("%d uplinks, want %d", got, distinct)
	}
}
