package kubernetes

import (
	"strings"
	"testing"

	"kvnet/northbound/kubernetes/internal/team"
)

func TestAFloatingIPShowsItsDistributionWhileItsProviderNetworkHasTheField(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	l.wantStatus(team.KindFloatingIP, "blue/web-1", `"distribution":null`)
	l.apply("", example(t, "provider-network.yaml")+"  distributedFloatingIps: true\n")
	l.wantStatus(team.KindFloatingIP, "blue/web-1", `"distribution":{"node":`)
	l.apply("", example(t, "provider-network.yaml"))
	l.wantStatus(team.KindFloatingIP, "blue/web-1", `"distribution":null`)
}

func TestDistributedFloatingIPsAreRefusedWhereVMsHaveNoFloatingIPs(t *testing.T) {
	l := newTeamLab(t)
	for name, c := range map[string]struct{ from, to, want string }{
		"lan":    {"external: true", "external: false", "distributedFloatingIps needs external: true"},
		"egress": {"physicalNetwork: outside", "physicalNetwork: kvnet-egress", "distributedFloatingIps is not for the node egress"},
	} {
		manifest := strings.NewReplacer("name: outside", "name: "+name, c.from, c.to).Replace(example(t, "provider-network.yaml"))
		l.apply("", manifest+"  distributedFloatingIps: true\n")
		l.wantStatus(team.KindProviderNetwork, name, c.want)
		if l.db.Snapshot().Network(name) != nil {
			t.Errorf("network %s is stored", name)
		}
	}
}
