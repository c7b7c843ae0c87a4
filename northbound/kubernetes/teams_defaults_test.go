package kubernetes

import (
	"fmt"
	"strings"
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

func lanYAML(fields string) string {
	return teamYAML(team.KindProviderNetwork, "lan", "{physicalNetwork: lan, namespaceSelector: {}, "+fields+"}")
}

func TestAProviderNetworkHasNoDefaultPool(t *testing.T) {
	l := newRestoreLab(t)
	wantPool := func(when, want string) {
		t.Helper()
		l.converge()
		wantEqual(t, "the pool "+when, l.db.Snapshot().Network("kvnet.io/lan").IPPool, want)
	}
	wantRefusal := func() {
		t.Helper()
		l.wantStatus(team.KindProviderNetwork, "lan", `"reason":"Invalid"`, "pool is required")
		l.refused(l.events(), "pool is required")
	}
	l.apply("", lanYAML("cidr: 192.0.2.0/25"))
	l.apply("blue", guest{name: "vm", network: "lan"}.machine())
	wantRefusal()
	l.wantIdentity("without a pool", "blue", "vm", "no port")

	l.apply("", lanYAML("cidr: 192.0.2.0/25, ipv4Mode: External"))
	l.apply("", lanYAML("cidr: 192.0.2.0/25"))
	wantRefusal()
	l.apply("red", guest{name: "vm", network: "lan"}.machine())
	l.wantIdentity("while the stored mode is still External", "red", "vm", "no port")

	const pool = "{192.0.2.50 192.0.2.59}"
	l.apply("", lanYAML("cidr: 192.0.2.0/25, pool: {start: 192.0.2.50, end: 192.0.2.59}"))
	wantPool("of the spec", pool)
	l.refused(l.identity("red", "vm"), "192.0.2.5")
	l.apply("", lanYAML("cidr: 192.0.2.0/24"))
	wantPool("without the field, and with a wider cidr", pool)
	l.replaceStore(nil)
	wantPool("after the loss of the store", pool)
}

func TestAProviderNetworkFromABackupHasItsPool(t *testing.T) {
	for recorded, want := range map[string]string{
		`"mtu":1500`: "{192.0.2.2 192.0.2.254}", // v0.10.0
		`"mtu":1500,"pool":{"start":"192.0.2.50","end":"192.0.2.59"}`: "{192.0.2.50 192.0.2.59}",
	} {
		t.Run(want, func(t *testing.T) {
			l := newTeamLab(t)
			annotation := `annotations: {kvnet.io/allocated: '{"kind":"ProviderNetwork","name":"lan",` + recorded + `}'}`
			l.apply("", strings.Replace(lanYAML("cidr: 192.0.2.0/24"), `name: "lan"`, "name: lan, "+annotation, 1))
			wantEqual(t, "the pool", l.db.Snapshot().Network("kvnet.io/lan").IPPool, want)
		})
	}
}
