package kubernetes

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// sharingYAML is a Service for the web VMs. An empty key leaves the annotation out.
func sharingYAML(name, key string, port int, spec string) string {
	if key != "" {
		key = fmt.Sprintf("kvnet.io/share-address: %q", key)
	}
	return serviceYAML(name, key, fmt.Sprintf("selector: {app: web}, ports: [{port: %d, targetPort: 8080}], %s", port, spec))
}

func (l *teamLab) addressOf(service string) netip.Addr {
	if f := l.db.Snapshot().FloatingIP(service + ":service"); f != nil {
		return f.FloatingIP
	}
	return netip.Addr{}
}

// wantSharing checks which Services have one address. Each group is a list of them, and has an address of its own.
func (l *teamLab) wantSharing(when string, groups ...string) {
	l.t.Helper()
	taken := map[netip.Addr]bool{{}: true}
	for _, group := range groups {
		services := strings.Fields(group)
		address := l.addressOf(services[0])
		if taken[address] {
			l.t.Errorf("%s: %s has %s, want an address of its own", when, services[0], address)
		}
		taken[address] = true
		for _, s := range services {
			if got := l.addressOf(s); got != address {
				l.t.Errorf("%s: %s has %s, and %s has %s", when, s, got, services[0], address)
			}
		}
	}
	if writes := l.restart(); writes != 0 {
		l.t.Errorf("%s: a new leader writes %d times", when, writes)
	}
}

func TestServicesOfANamespaceShareAnAddressByKey(t *testing.T) {
	l := newTeamLab(t)
	for i, namespace := range []string{"blue", "red"} {
		l.populate(namespace, i+1)
		l.apply(namespace, sharingYAML("a", "one", 81, ""), sharingYAML("b", "one", 82, ""), sharingYAML("c", "two", 83, ""))
	}
	l.wantSharing("at first", "blue/a blue/b", "blue/c", "blue/web", "red/a red/b", "red/c")
	wantEqual(t, "events", l.events(), "<nil>")
	one := l.addressOf("blue/a")

	l.apply("blue", sharingYAML("web", "one", 80, ""))
	l.wantSharing("an older Service joins", "blue/a blue/b blue/web", "blue/c")
	l.apply("blue", sharingYAML("web", "", 80, ""), sharingYAML("a", "two", 81, ""))
	l.wantSharing("two leave", "blue/b", "blue/a blue/c", "blue/web")
	l.apply("blue", sharingYAML("b", "", 82, ""))
	wantEqual(t, "the address of the last one", l.addressOf("blue/b"), one.String())

	two := l.addressOf("blue/a")
	l.apply("blue", sharingYAML("a", "not valid", 81, ""))
	l.wantStatus(team.KindService, "blue/a", "Invalid", "annotation kvnet.io/share-address must be router, or a key", two.String())
	l.delete(source.TeamKinds[team.KindRouter], "blue/edge")
	l.apply("blue", sharingYAML("a", "two", 81, ""), teamYAML(team.KindRouter, "other", "{networks: [app], external: outside}"))
	l.wantSharing("behind another router", "blue/a blue/c")
	wantEqual(t, "their address", l.addressOf("blue/c"), two.String())

	l.apply("red", sharingYAML("grab", "three", 84, "loadBalancerIP: "+two.String()))
	l.wantStatus(team.KindService, "red/grab", "AddressUnavailable", `"ingress":null`)
}

func TestTheOldestServiceOfAKeyRequestsTheAddress(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	l.apply("blue", sharingYAML("a", "one", 81, "loadBalancerIP: 203.0.113.150"))
	l.apply("blue", sharingYAML("b", "one", 82, "loadBalancerIP: 203.0.113.151"))
	l.refused(l.events(), "loadBalancerIP 203.0.113.151 has no effect")
	l.apply("blue", sharingYAML("a", "one", 81, "loadBalancerIP: 203.0.113.152"))
	l.wantSharing("another request", "blue/a blue/b")
	wantEqual(t, "their address", l.addressOf("blue/b"), "203.0.113.152")
}

func TestOneExternalAddressServesARouterAndItsServices(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", strings.Replace(example(t, "provider-network.yaml"), "113.199", "113.100", 1))
	router := teamYAML(team.KindRouter, "edge", "{networks: [app], external: outside}")
	l.apply("blue", sharingYAML("a", "router", 81, ""), sharingYAML("b", "router", 82, ""), teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}"),
		instanceYAML("web-1", "app", "02:00:00:00:01:01", true, webLabel), router,
		teamYAML(team.KindSecurityGroup, "web", "{vmSelector: {}, ingress: [{protocol: TCP, port: 8080}]}"))
	l.wantSharing("at first", "blue/a blue/b")
	wantEqual(t, "their address", l.addressOf("blue/a"), l.db.Snapshot().Router("blue/edge").SNATIP().String())
	wantEqual(t, "events", l.events(), "<nil>")

	l.delete(source.TeamKinds[team.KindRouter], "blue/edge")
	l.has(model.KindFloatingIP)
	l.apply("blue", router)
	l.wantSharing("with a new router", "blue/a blue/b")

	l.apply("blue", sharingYAML("b", "", 82, ""))
	l.wantStatus(team.KindService, "blue/b", "PoolExhausted", l.addressOf("blue/a").String()) // until it gets its own
}

func TestAServiceThatWaitsShowsItsPortConflict(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	l.apply("blue", sharingYAML("a", "router", 81, ""))
	l.apply("blue", serviceYAML("b", "kvnet.io/share-address: router", "selector: {app: none}, ports: [{port: 81}]"))
	l.wantStatus(team.KindService, "blue/b", "TCP port 81 is not served: Service a has it")
}

// portsOf returns the ports that the stored load balancer of a Service has.
func (l *teamLab) portsOf(service string) (ports []int32) {
	for _, rule := range l.db.Snapshot().LoadBalancer(service).Rules {
		ports = append(ports, *rule.PortRangeMin)
	}
	return ports
}

func TestAServiceKeepsThePortThatItHas(t *testing.T) {
	both := func(name, key, spec string) string {
		return strings.Replace(sharingYAML(name, key, 81, spec), "ports: [", "ports: [{port: 82}, ", 1)
	}
	for name, c := range map[string]struct{ before, edit, keyOfHolder string }{
		"an edit of the ports":               {sharingYAML("taker", "one", 81, ""), both("taker", "one", ""), "one"},
		"on the router's address":            {sharingYAML("taker", "router", 81, ""), both("taker", "router", ""), "router"},
		"an edit of the key":                 {both("taker", "", ""), both("taker", "one", ""), "one"},
		"an edit of the ports and addresses": {sharingYAML("taker", "one", 81, ""), both("taker", "one", "loadBalancerIP: 203.0.113.150"), "one"},
	} {
		for _, takerIsOlder := range []bool{true, false} {
			t.Run(fmt.Sprint(name, ", the taker is older: ", takerIsOlder), func(t *testing.T) {
				l := newTeamLab(t)
				l.populate("blue", 1)
				services := []string{sharingYAML("holder", c.keyOfHolder, 82, ""), c.before}
				if takerIsOlder {
					slices.Reverse(services)
				}
				l.apply("blue", services[0])
				l.apply("blue", services[1])
				holder := l.db.Snapshot().LoadBalancer("blue/holder")

				l.apply("blue", c.edit)
				l.wantSharing("after the edit", "blue/holder blue/taker")
				wantEqual(t, "the taker's ports", l.portsOf("blue/taker"), "[81]")
				wantEqual(t, "the holder is unchanged", l.db.Snapshot().LoadBalancer("blue/holder") == holder, "true")
				l.wantStatus(team.KindService, "blue/taker", `"type":"Degraded","status":"True"`, "TCP port 82 is not served: Service holder has it")

				l.apply("blue", sharingYAML("holder", c.keyOfHolder, 83, ""))
				wantEqual(t, "the taker's ports once they are free", l.portsOf("blue/taker"), "[82 81]")
			})
		}
	}
}

func TestAServiceTakesNoPortFromALoadBalancerWithItsVIP(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	l.apply("blue", sharingYAML("a", "", 81, ""))
	service := l.db.Snapshot().LoadBalancer("blue/a")
	l.byREST(&model.LoadBalancer{
		Name: "range", NetworkID: service.NetworkID, VIP: service.VIP,
		Rules: []model.LoadBalancerRule{{Protocol: "tcp", PortRangeMin: new(int32(90)), PortRangeMax: new(int32(99))}},
	})
	l.apply("blue", sharingYAML("a", "", 95, ""))
	wantEqual(t, "its ports", l.portsOf("blue/a"), "[]")
	l.wantStatus(team.KindService, "blue/a", "Conflict", "TCP port 95 is not served: load balancer range has it")
}
