package kubernetes

import (
	"testing"

	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

func TestGrantedAddressesOfAnExternalNetworkCanBeRequested(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", providerYAML("outside", "outside", 100, 109, "external: true, grantedAddresses: [203.0.113.0/29]"))
	l.populate("blue", 1)
	l.populate("red", 2)
	request := func(namespace, address string) {
		l.apply(namespace, teamYAML(team.KindFloatingIP, "web-1", "{vm: web-1, externalAddress: "+address+"}"))
	}
	request("blue", "203.0.113.2")
	l.apply("blue", teamYAML(team.KindRouter, "edge", "{networks: [app, db], external: outside, externalAddress: 203.0.113.3}"),
		sharingYAML("web", "", 80, "loadBalancerIP: 203.0.113.4"))
	l.wantStatus(team.KindFloatingIP, "blue/web-1", `"externalAddress":"203.0.113.2"`)
	l.wantStatus(team.KindRouter, "blue/edge", `"externalAddress":"203.0.113.3"`)
	l.wantStatus(team.KindService, "blue/web", `"ip":"203.0.113.4"`)

	for _, address := range []string{"203.0.113.0", "203.0.113.1", "203.0.113.8"} {
		request("red", address)
		l.wantStatus(team.KindFloatingIP, "red/web-1", "AddressUnavailable", "is outside the pool", "grantedAddresses")
	}
	request("red", "203.0.113.2")
	l.wantStatus(team.KindFloatingIP, "red/web-1", "AddressUnavailable", "is in use")
	l.delete(source.TeamKinds[team.KindFloatingIP], "blue/web-1")
	l.wantStatus(team.KindFloatingIP, "red/web-1", `"externalAddress":"203.0.113.2"`)

	l.apply("", providerYAML("outside", "outside", 100, 109, "external: true, grantedAddresses: [198.18.0.0/29]"))
	l.wantStatus(team.KindProviderNetwork, "outside", "grantedAddresses[0] must be within cidr or floatingPool")
	l.wantStatus(team.KindRouter, "blue/edge", `"externalAddress":"203.0.113.3"`)
}

func TestNobodyGetsAGrantedAddressUnasked(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", providerYAML("outside", "outside", 96, 112,
		"external: true, floatingPool: {start: 198.18.0.16, end: 198.18.0.33}, grantedAddresses: [203.0.113.96/28, 198.18.0.16/28]"))
	l.populate("blue", 1)
	l.wantStatus(team.KindRouter, "blue/edge", `"externalAddress":"203.0.113.112"`)
	l.apply("blue", teamYAML(team.KindRouter, "second", "{external: outside}"), teamYAML(team.KindFloatingIP, "web-2", "{vm: web-2}"))
	l.wantStatus(team.KindRouter, "blue/second", "PoolExhausted")
	l.wantStatus(team.KindFloatingIP, "blue/web-2", "PoolExhausted")

	l.apply("blue", teamYAML(team.KindRouter, "second", "{external: outside, externalAddress: 203.0.113.97}"),
		teamYAML(team.KindFloatingIP, "web-2", "{vm: web-2, externalAddress: 198.18.0.17}"))
	l.wantStatus(team.KindRouter, "blue/second", `"externalAddress":"203.0.113.97"`)
	l.wantStatus(team.KindFloatingIP, "blue/web-2", `"externalAddress":"198.18.0.17"`)
}
