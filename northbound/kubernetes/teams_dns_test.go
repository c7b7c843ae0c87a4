package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/handlers/dhcp"
	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

func (l *teamLab) dnsOf(network string) string {
	n := l.db.Snapshot().Network(network)
	return fmt.Sprintf("%q %v", n.DNSDomain, n.DNSServers4())
}

func (l *teamLab) offerDNS(servers string) {
	l.apply("", strings.Replace(example(l.t, "provider-network.yaml"), "external: true", "external: true\n  dnsServers: "+servers, 1))
}

func TestANewNetworkHasNamesAndTheAdministratorsDNSServers(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	wantEqual(t, "at first", l.dnsOf("blue/app"), `"internal" [8.8.8.8 8.8.4.4]`)
	l.offerDNS("[10.96.0.10, '2001:db8::53']")
	wantEqual(t, "with the administrator's", l.dnsOf("blue/app"), `"internal" [10.96.0.10]`)
	l.wantStatus(team.KindNetwork, "blue/app", `"dnsDomain":"internal"`, `"dnsServers":["10.96.0.10"]`)

	l.apply("blue", teamYAML(team.KindNetwork, "db", `{cidr: 10.20.0.0/24, dnsDomain: "", dnsServers: [10.20.0.53]}`))
	wantEqual(t, "with its own", l.dnsOf("blue/db"), `"" [10.20.0.53]`)
	wantEqual(t, "writes of a new leader", l.restart(), "0")
	l.loseStore()
	wantEqual(t, "after the loss of the store", l.dnsOf("blue/app"), `"internal" [10.96.0.10]`)

	l.delete(source.TeamKinds[team.KindRouter], "blue/edge")
	wantEqual(t, "without the router", l.dnsOf("blue/app"), `"internal" [8.8.8.8 8.8.4.4]`)
}

// applyWithEarlierDefaults creates a Network whose record of defaults predates host names and DNS domains.
func (l *teamLab) applyWithEarlierDefaults(namespace, name, spec string) {
	l.apply(namespace, fmt.Sprintf(`{apiVersion: kvnet.io/v1alpha1, kind: Network, spec: {%s}, metadata: {name: %s, annotations: {
		kvnet.io/allocated: '{"kind":"Network","namespace":%q,"name":%[2]q,"mtu":1450}'}}}`, spec, name, namespace))
}

func TestAnOlderNetworkKeepsItsDNSUntilItAsks(t *testing.T) {
	l := newTeamLab(t)
	l.offerDNS("[10.96.0.10]")
	l.applyWithEarlierDefaults("blue", "app", "cidr: 10.10.0.0/24")
	l.populate("blue", 1)
	wantEqual(t, "after the upgrade", l.dnsOf("blue/app"), `"" [8.8.8.8 8.8.4.4]`)
	l.loseStore()
	wantEqual(t, "after the loss of the store", l.dnsOf("blue/app"), `"" [8.8.8.8 8.8.4.4]`)
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24, dnsDomain: lab.example.org}"))
	wantEqual(t, "with the field", l.dnsOf("blue/app"), `"lab.example.org" [8.8.8.8 8.8.4.4]`)
}

func TestVMsOfAnotherNamespaceHaveItInTheirNames(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24, namespaceSelector: {}}"), vmYAML("db", "app", 1, ""))
	l.apply("red", vmYAML("db", "blue/app", 2, ""))
	for namespace, want := range map[string][2]string{"blue": {"db.internal", "internal"}, "red": {"db.red.internal", "red.internal internal"}} {
		db, p := l.db.Snapshot().View, l.port(namespace, "db")
		wantEqual(t, "name", team.VMPort(db, p).DNSName, want[0])
		lease := dhcp.DescribeIn(db.In(model.IPv4), p.MAC)
		wantEqual(t, "lease", lease[len(lease)-1], "search domains "+want[1])
	}
}
