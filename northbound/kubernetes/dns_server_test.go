package kubernetes

import (
	"testing"

	"kvnet/northbound/kubernetes/internal/team"
)

func TestADNSServersAddressIsGivenOnlyOnRequestAndWithAWarning(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", officeYAML("dnsServers: [198.51.100.100, 198.51.100.102]"))
	l.apply("blue", stoppedYAML("first", "office"))
	l.apply("blue", stoppedYAML("second", "office"))
	wantEqual(t, "the only free address", l.port("blue", "first").IP, "198.51.100.101")
	l.wantIdentity("in a full pool", "blue", "second", "no port")
	l.apply("blue", instanceYAML("dns", "office", macOf(1), true, addressAnnotation("office", "198.51.100.100")))
	l.wantIdentity("on request", "blue", "dns", macOf(1)+" 198.51.100.100")

	l.offerFloatingPool(10, 10, "  dnsServers: [198.18.0.10]\n")
	l.populate("red", 1)
	l.wantStatus(team.KindFloatingIP, "red/web-1", "PoolExhausted")
	l.apply("red", teamYAML(team.KindFloatingIP, "web-1", "{vm: web-1, externalAddress: 198.18.0.10}"))
	l.refused(l.events(), "198.51.100.100 is a DNS server", "198.18.0.10 is a DNS server")
}
