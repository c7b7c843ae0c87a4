package kubernetes

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// asker is a form of object that asks for a value. Objects and values are numbered from 0 to 3.
type asker struct {
	manifests func(object, value int) []string
	has       func(db state.Snapshot, object, value int) bool
}

func objectName(n int) string { return fmt.Sprint("o", n) }

func machineYAML(name, network, mac, asks string) string {
	return fmt.Sprintf(`{kind: VirtualMachine, metadata: {name: %s}, spec: {template: {
  metadata: {annotations: {interfaces: '[{"network":%q%s}]'}},
  spec: {domain: {devices: {interfaces: [{name: net, macAddress: %q}]}}, networks: [{name: net, multus: {networkName: %[2]q}}]}}}}`, name, network, asks, mac)
}

func portOfObject(db state.Snapshot, object int) *model.Port {
	for p := range db.PortsByQualifiedVM("blue/" + objectName(object)) {
		return p
	}
	return &model.Port{}
}

func askers() map[string]asker {
	outside := func(value int) string { return external(200 + value).String() }
	inside := func(value int) string { return fmt.Sprint("10.10.0.", 200+value) }
	id := func(object int) string { return "blue/" + objectName(object) }
	hasFloatingIP := func(db state.Snapshot, id string, value int) bool {
		return db.FloatingIP(id) != nil && db.FloatingIP(id).FloatingIP.String() == outside(value)
	}
	hasAddress := func(db state.Snapshot, o, v int) bool { return portOfObject(db, o).IP.String() == inside(v) }
	hasSNAT := func(db state.Snapshot, o, v int) bool { return db.Router(id(o)).SNATIP().String() == outside(v) }
	router := func(o, v int) string {
		return teamYAML(team.KindRouter, objectName(o), fmt.Sprintf("{networks: [n%d], external: outside, externalAddress: %s}", o, outside(v)))
	}
	return map[string]asker{
		"FloatingIP externalAddress": {
			func(o, v int) []string {
				return []string{teamYAML(team.KindFloatingIP, objectName(o), fmt.Sprintf("{vm: vm%d, externalAddress: %s}", o, outside(v)))}
			},
			func(db state.Snapshot, o, v int) bool { return hasFloatingIP(db, id(o), v) },
		},
		"FloatingIP vm": {
			func(o, v int) []string {
				return []string{teamYAML(team.KindFloatingIP, objectName(o), fmt.Sprintf("{vm: vm%d}", v))}
			},
			func(db state.Snapshot, o, v int) bool {
				name := db.FloatingIP(id(o)).VMName
				return name != nil && *name == fmt.Sprint("vm", v)
			},
		},
		"Router externalAddress": {func(o, v int) []string { return []string{router(o, v)} }, hasSNAT},
		"Router externalAddress with a Service on it": {
			func(o, v int) []string {
				return []string{router(o, v), serviceYAML(objectName(o), fmt.Sprint("kvnet.io/share-address: router, kvnet.io/network: n", o), "ports: [{port: 80}]")}
			},
			func(db state.Snapshot, o, v int) bool {
				return hasSNAT(db, o, v) && hasFloatingIP(db, id(o)+":service", v)
			},
		},
		"Router networks": {
			func(o, v int) []string {
				return []string{teamYAML(team.KindRouter, objectName(o), fmt.Sprintf("{networks: [n%d]}", v))}
			},
			func(db state.Snapshot, o, v int) bool {
				return slices.Contains(db.Router(id(o)).Internal, fmt.Sprint("blue/n", v))
			},
		},
		"Service loadBalancerIP": {
			func(o, v int) []string {
				return []string{sharingYAML(objectName(o), "", 80, "loadBalancerIP: "+outside(v))}
			},
			func(db state.Snapshot, o, v int) bool { return hasFloatingIP(db, id(o)+":service", v) },
		},
		"Service loadBalancerIP that another shares": {
			func(o, v int) []string {
				name := objectName(o)
				return []string{sharingYAML(name, name, 80, "loadBalancerIP: "+outside(v)), sharingYAML(name+"-follower", name, 81, "")}
			},
			func(db state.Snapshot, o, v int) bool {
				return hasFloatingIP(db, id(o)+":service", v) && hasFloatingIP(db, id(o)+"-follower:service", v)
			},
		},
		"Service VIP": {
			func(o, v int) []string {
				return []string{serviceYAML(objectName(o), `kvnet.io/internal: "true"`, "selector: {app: web}, ports: [{port: 80}], loadBalancerIP: "+inside(v))}
			},
			func(db state.Snapshot, o, v int) bool {
				return db.LoadBalancer(id(o)) != nil && db.LoadBalancer(id(o)).VIP.String() == inside(v)
			},
		},
		"Service port": {
			func(o, v int) []string { return []string{sharingYAML(objectName(o), "one", 8000+v, "")} },
			func(db state.Snapshot, o, v int) bool {
				rules := db.LoadBalancer(id(o)).Rules
				return len(rules) == 1 && int(*rules[0].PortRangeMin) == 8000+v
			},
		},
		"VM ipAddress": {
			func(o, v int) []string {
				return []string{machineYAML(objectName(o), "app", macOf(50+o), ","+asksFor(inside(v)))}
			}, hasAddress,
		},
		"instance ipAddress": {
			func(o, v int) []string { return []string{vmYAML(objectName(o), "app", 50+o, asksFor(inside(v)))} }, hasAddress,
		},
		"VM macAddress": {
			func(o, v int) []string {
				return []string{machineYAML(objectName(o), "app", macOf(50+v), `,"bandwidth":{"egress":"1M"}`)}
			},
			func(db state.Snapshot, o, v int) bool {
				return strings.EqualFold(portOfObject(db, o).MAC.String(), macOf(50+v))
			},
		},
		"ONOS's FloatingIP": {
			func(o, v int) []string {
				return []string{floatingIPYAML(objectName(o), []string{outsideID, "flat"}[o%2], outside(v))}
			},
			func(db state.Snapshot, o, v int) bool { return hasFloatingIP(db, objectName(o), v) },
		},
	}
}

// swapLab has four objects, of which each has the value with its own number.
type swapLab struct {
	*teamLab
	askers []asker
}

func newSwapLab(t *testing.T, askers ...asker) *swapLab {
	l := &swapLab{newTeamLab(t), askers}
	l.apply("", providerYAML("outside", "outside", 100, 109, "external: true, grantedAddresses: [203.0.113.200/30]"))
	l.apply("blue", flatYAML("flat", 100, 109), teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24, pool: {start: 10.10.0.10, end: 10.10.0.203}}"),
		teamYAML(team.KindRouter, "edge", "{networks: [app], external: outside}"))
	for n := range 4 {
		l.apply("blue", teamYAML(team.KindNetwork, fmt.Sprint("n", n), fmt.Sprintf("{cidr: 10.3%d.0.0/24}", n)),
			vmYAML(fmt.Sprint("vm", n), "app", n, asksFor(fmt.Sprint("10.10.0.", 10+n))))
	}
	for n := range 4 {
		l.apply("blue", l.ask(n, n)...)
	}
	return l
}

func (l *swapLab) ask(object, value int) []string {
	return l.askers[object%len(l.askers)].manifests(object, value)
}

func (l *swapLab) has(db state.Snapshot, object, value int) bool {
	return l.askers[object%len(l.askers)].has(db, object, value)
}

// want checks the values of the objects 1 to 3.
func (l *swapLab) want(when string, values ...int) {
	l.t.Helper()
	for i, value := range values {
		if !l.has(l.db.Snapshot(), i+1, value) {
			l.t.Fatalf("%s, object %d lacks the value %d: %s", when, i+1, value, l.events())
		}
	}
}

func TestObjectsSwapTheirValues(t *testing.T) {
	all := askers()
	cases := map[string][]asker{
		"several kinds": {all["FloatingIP externalAddress"], all["Router externalAddress"], all["Service loadBalancerIP"]},
		"VMs and VIPs":  {all["VM ipAddress"], all["Service VIP"]},
	}
	for name, a := range all {
		cases[name] = []asker{a}
	}
	for name, askers := range cases {
		t.Run(name, func(t *testing.T) {
			l := newSwapLab(t, askers...)
			l.want("at first", 1, 2, 3)
			if !strings.HasPrefix(name, "ONOS") { // whose objects may collide within one network
				l.apply("blue", l.ask(0, 1)...)
				l.want("after a request of the oldest object", 1, 2, 3)
			}
			step := func(when string, values ...int) {
				t.Helper()
				before := l.db.Snapshot().Revision()
				l.apply("blue", slices.Concat(l.ask(1, values[0]), l.ask(2, values[1]), l.ask(3, values[2]))...)
				l.want(when, values...)
				if l.has(l.db.Snapshot(), 0, 1) {
					t.Errorf("%s, the object that was waiting has the value", when)
				}
				wantEqual(t, "transactions "+when, l.db.Snapshot().Revision()-before, "1")
			}
			step("after a swap", 2, 1, 3)
			step("after a cycle of three", 1, 3, 2)
			wantEqual(t, "a new leader's writes", l.restart(), "0")
		})
	}
}

func TestAnObjectKeepsItsAddressUntilTheOtherEditOfASwapArrives(t *testing.T) {
	for _, name := range []string{"FloatingIP externalAddress", "Router externalAddress", "Service VIP", "VM ipAddress", "VM macAddress"} {
		t.Run(name, func(t *testing.T) {
			l := newSwapLab(t, askers()[name])
			l.apply("blue", l.ask(0, 1)...)
			l.apply("blue", l.ask(1, 2)...)
			l.want("after the first edit", 1, 2, 3)
			l.refused(l.events(), "in use")
			l.apply("blue", l.ask(2, 1)...)
			l.want("after the second edit", 2, 1, 3)
		})
	}
}

func TestASwapGivesNoAddressThatCouldNotBeRequested(t *testing.T) {
	l := newSwapLab(t, askers()["Router externalAddress"])
	l.apply("", providerYAML("outside", "outside", 100, 109, "external: true, grantedAddresses: [203.0.113.201/32]"))
	l.apply("blue", slices.Concat(l.ask(1, 2), l.ask(2, 1))...)
	l.want("after the edits", 1, 2, 3)
	l.wantStatus(team.KindRouter, "blue/o1", "is outside the pool")
}

func TestAVMThatStartsWithATakenAddressHasNoPort(t *testing.T) {
	l := newSwapLab(t, askers()["VM ipAddress"])
	l.apply("blue", l.ask(1, 2)...)
	l.refused(l.events(), "the interface has no port after the next start")
	l.apply("blue", vmYAML("o1", "app", 51, asksFor("10.10.0.202")))
	wantEqual(t, "its port", l.port("blue", "o1"), "<nil>")
	l.delete(source.Machines, "blue/o2")
	l.want("once the address is free", 2)
}

func TestAVMKeepsItsFloatingIPWhenItGetsAnotherAddress(t *testing.T) {
	for _, names := range [][2]string{{"a", "b"}, {"b", "a"}} {
		holder, waiting := names[0], names[1]
		l := newTeamLab(t)
		l.populate("blue", 1)
		l.apply("blue", machineYAML("vm", "app", "02:00:00:00:09:01", ""), teamYAML(team.KindFloatingIP, holder, "{vm: vm}"))
		l.apply("blue", teamYAML(team.KindFloatingIP, waiting, "{vm: vm}"))
		for host := range 8 {
			address := fmt.Sprint("10.10.0.", 200+host)
			l.apply("blue", machineYAML("vm", "app", "02:00:00:00:09:01", fmt.Sprintf(`,"ipAddress":%q`, address)))
			wantEqual(t, "the target of "+holder, l.db.Snapshot().FloatingIP("blue/"+holder).FixedIP.String(), address)
			l.wantStatus(team.KindFloatingIP, "blue/"+waiting, "can have only one")
		}
	}
}

func TestFloatingIPsFollowVMsThatSwapTheirAddresses(t *testing.T) {
	l := newSwapLab(t, askers()["VM ipAddress"])
	l.apply("blue", l.ask(0, 1)...) // which cannot be met
	// The second FloatingIP of a VM waits for the first.
	for _, suffix := range []string{"", "-second"} {
		for n := 1; n <= 3; n++ {
			l.apply("blue", teamYAML(team.KindFloatingIP, objectName(n)+suffix, fmt.Sprintf("{vm: %s}", objectName(n))))
		}
	}
	for _, values := range [][]int{{2, 1, 3}, {1, 3, 2}, {3, 2, 1}, {1, 2, 3}} {
		before := l.db.Snapshot()
		l.apply("blue", slices.Concat(l.ask(1, values[0]), l.ask(2, values[1]), l.ask(3, values[2]))...)
		l.want("after the edits", values...)
		after := l.db.Snapshot()
		for n := 1; n <= 3; n++ {
			id := "blue/" + objectName(n)
			f := after.FloatingIP(id)
			if after.PortOfFloatingIP(f) != portOfObject(after, n) || f.FloatingIP != before.FloatingIP(id).FloatingIP {
				t.Fatalf("with the addresses %v, %s leads from %s to %s: %s", values, id, f.FloatingIP, f.FixedIP, l.events())
			}
		}
	}
}
