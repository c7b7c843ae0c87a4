package tenant_test

import (
	"fmt"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/network"
	"kvnet/handlers/tenant"
	"kvnet/model"
)

func TestATunnelNetworkCostsRulesOnlyWhereItHasPorts(t *testing.T) {
	l := handlertest.NewCloud(t, tenant.New(), network.New())
	count := func() int { return len(l.Lines("tenant/network/net1")) + len(l.Lines("network/r1/net1")) }
	before := count()
	for n := byte(3); n < 10; n++ {
		l.Put(handlertest.Node(model.NodeWorker, fmt.Sprint("w", n), n))
	}
	if got := count(); got != before {
		t.Errorf("with 7 more workers the network has %d rules, want %d as before", got, before)
	}
	l.Put(handlertest.Port(0x13, "net1", "10.10.0.13", "c3"))
	for _, vm := range []string{vmA, vmB, vmC} {
		if got := l.Lines("tenant/port/" + vm); len(got) != 3 {
			t.Errorf("%s has %q, want one rule on each of 3 workers", vm, got)
		}
	}
}
