package claim

import (
	"fmt"
	"net/netip"
	"testing"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/sourcetest"
	"kvnet/northbound/kubernetes/internal/team"
)

// claimant is a VM whose annotation has the address 10.0.0.7, and was written in a namespace.
func claimant(name, namespace string) string {
	return fmt.Sprintf(`{kind: VirtualMachineInstance, spec: {domain: {devices: {interfaces: [{name: lan}]}}}, metadata: {namespace: blue, name: %s, annotations: {
		kvnet.io/allocated: '{"kind":"VirtualMachineInstance","namespace":%q,"name":%[1]q,"interfaces":{"lan":{"network":"lan","address":"10.0.0.7"}}}'}}}`, name, namespace)
}

func TestWhatTheLeaderHasSeenOutranksAnAnnotation(t *testing.T) {
	c := sourcetest.New(t)
	ledger := NewLedger(&c.Inputs, nil, nil)
	value := team.Claim{Network: "lan", Address: netip.MustParseAddr("10.0.0.7")}
	holder := c.Apply(claimant("holder", "blue"))
	forger := c.Apply(claimant("forger", "blue"))
	copied := c.Apply(claimant("copied", "red"))
	expect := func(want string) {
		t.Helper()
		v := ledger.At(c.Latest())
		if got := fmt.Sprint(v.IsOutranked(holder, value), v.IsOutranked(forger, value), v.IsOutranked(copied, value)); got != want {
			t.Errorf("outranked: %s, want %s", got, want)
		}
	}
	expect("false false true")

	p := &model.Port{VMName: "holder", NetworkID: "lan", MAC: model.MAC{2}, IP: value.Address}
	holder.Adopt(p)
	p.Origin.Part = "lan"
	c.Store(p)
	ledger.Observe(c.Latest(), holder)
	c.Remove(p)
	ledger.Observe(c.Latest(), holder)
	expect("false true true")

	ledger.Forget(holder.Kind, holder.Path())
	expect("false false true")
}
