package kubernetes

import (
	"testing"

	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

func TestNoVMGetsTheAddressOfItsRouter(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	l.apply("blue", flatYAML("flat", 100, 103))
	l.apply("", `{apiVersion: kubevirt.io/v1, kind: VirtualRouter, metadata: {name: r},
  spec: {name: r, mac: "fa:00:00:00:00:01", internal: [flat]}}`)
	for network, gateway := range map[string]string{"app": "10.10.0.1", "flat": "203.0.113.1"} {
		l.apply("blue", vmYAML("vm", network, 99, asksFor(gateway)))
		l.refused(l.events(), "its address "+gateway+" is reserved for a gateway, and kvnet responds for it, so the interface has no port")
		wantEqual(t, "the port is absent", l.port("blue", "vm") == nil, "true")

		l.apply("blue", vmYAML("vm", network, 99, `"allowedAddresses":["`+gateway+`"]`))
		l.refused(l.events(), "allowedAddresses: "+gateway+" is refused: it is reserved for a gateway")
		wantEqual(t, "allowed addresses", l.port("blue", "vm").AllowedAddresses, "[]")
		l.delete(source.Instances, "blue/vm")
	}
}

func TestAVMKeepsAnAddressThatBecomesItsRoutersAndGetsAnEvent(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	l.apply("blue", vmYAML("vm", "app", 99, asksFor("10.10.0.9")))
	l.unset(l.latest().At(source.TeamKinds[team.KindNetwork], "blue/app"))
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24, gateway: 10.10.0.9}"))
	l.refused(l.events(), "its address 10.10.0.9 is reserved for a gateway, and kvnet responds for it; give the VM another address")
	wantEqual(t, "writes of a new leader", l.restart(), "0")
	wantEqual(t, "the address", l.port("blue", "vm").IP, "10.10.0.9")
}

func TestAVMIsTheGatewayUntilARouterHasItsNetwork(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}"), vmYAML("vm", "app", 99, asksFor("10.10.0.1")))
	wantEqual(t, "events", l.events(), "<nil>")
	l.apply("blue", teamYAML(team.KindRouter, "edge", "{networks: [app]}"))
	l.refused(l.events(), "its address 10.10.0.1 is reserved for a gateway")
	wantEqual(t, "the address", l.port("blue", "vm").IP, "10.10.0.1")
}
