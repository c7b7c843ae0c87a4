package kubernetes

import (
	"fmt"
	"testing"

	"kvnet/northbound/kubernetes/internal/team"
)

func TestARemovedMTUReturnsToItsDefault(t *testing.T) {
	for _, c := range []struct {
		kind                     team.Kind
		namespace, id, spec, mtu string
	}{
		{team.KindNetwork, "blue", "blue/n", "cidr: 10.10.0.0/24", "1450"},
		{team.KindNetwork, "blue", "blue/n", "plain: true", "1446"},
		{team.KindProviderNetwork, "", "kvnet.io/n", "physicalNetwork: lan, cidr: 192.0.2.0/24, ipv4Mode: External, namespaceSelector: {}", "1500"},
	} {
		for _, storeIsLost := range []bool{false, true} {
			t.Run(fmt.Sprint(c.spec, " ", storeIsLost), func(t *testing.T) {
				l := newRestoreLab(t)
				l.inputs.PlainNetworks = true
				l.apply(c.namespace, teamYAML(c.kind, "n", "{mtu: 8950, "+c.spec+"}"))
				l.converge()
				if storeIsLost {
					l.replaceStore(nil)
					l.converge()
				}
				wantEqual(t, "the MTU", l.db.Snapshot().Network(c.id).MTU, "8950")
				l.apply(c.namespace, teamYAML(c.kind, "n", "{"+c.spec+"}"))
				wantEqual(t, "the MTU without the field", l.db.Snapshot().Network(c.id).MTU, c.mtu)
			})
		}
	}
}
