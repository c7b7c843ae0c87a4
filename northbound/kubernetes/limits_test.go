package kubernetes

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/types"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/kubeevent"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// repeat joins n entries. They are distinct, and in an order that is random but the same in each run.
func repeat(n int, entry func(int) string) string {
	var list []string
	for _, i := range rand.New(rand.NewPCG(1, uint64(n))).Perm(n) {
		list = append(list, entry(i))
	}
	return strings.Join(list, ",")
}

func address(i int) string { return fmt.Sprintf(`"10.77.%d.%d"`, i>>8, i&0xff) }
func prefix(i int) string  { return fmt.Sprintf(`"10.77.%d.%d/32"`, i>>8, i&0xff) }
func named(i int) string   { return fmt.Sprintf(`"n%d"`, i) }
func port(i int) string    { return fmt.Sprintf("{protocol: TCP, port: %d}", i+1) }
func nthMAC(i int) string  { return fmt.Sprintf("02:00:00:01:%02x:%02x", i>>8, i&0xff) }

// documents is repeat for a manifest.
func documents(n int, document func(int) string) string {
	return strings.ReplaceAll(repeat(n, func(i int) string { return document(i) + "\n---\n" }), "---\n,", "---\n") + namespaceYAML("red", "{}")
}

// wideVM has n interfaces in the Network app.
func wideVM(n int, annotations string) string {
	return fmt.Sprintf("{kind: VirtualMachineInstance, metadata: {name: v, annotations: {%s}}, spec: {domain: {devices: {interfaces: [%s]}}}}",
		annotations, repeat(n, func(i int) string { return fmt.Sprintf("{name: app-net%d, macAddress: %q}", i, nthMAC(i)) }))
}

func annotatedVM(network, annotations string) string {
	return instanceYAML("v", network, nthMAC(0), true, "annotations: {"+annotations+"}")
}

func allowedElement(n int) string {
	return `{"network":"app","allowedAddresses":[` + repeat(n, address) + `]}`
}

func onosYAML(kind, spec string) string {
	return fmt.Sprintf("{apiVersion: kubevirt.io/v1, kind: %s, metadata: { name: o}, spec: {%s}}", kind, spec)
}

func ruleYAML(i int) string {
	return fmt.Sprintf("{kind: SecurityGroupRule, metadata: { name: r%d}, spec: {id: r%[1]d, securityGroupId: o, direction: ingress}}", i)
}

// longest returns the length of the longest list of a name in the stored objects of a kind.
func longest(kind model.Kind, field string) func(state.Snapshot) int {
	return func(db state.Snapshot) (n int) {
		for o := range db.Objects(kind) {
			for _, s := range model.Sizes(o) {
				if s.Field == field && s.Unit == "entries" {
					n = max(n, s.Count)
				}
			}
		}
		return n
	}
}

// tenantList is a list that a tenant writes.
type tenantList struct {
	limit    int
	manifest func(n int) string
	// stored counts what has taken effect.
	stored func(state.Snapshot) int
	// refusal is in an event above the limit.
	refusal string
	// writes is how many store writes each entry may cause.
	writes int
}

func tenantLists() map[string]tenantList {
	const (
		service  = "selector: {app: web}, "
		balancer = "name: o, networkId: x, vip: 10.0.0.9, "
		router   = `name: o, mac: "fe:00:00:00:00:01", `
		perRange = 30 // port masks of 1 to 65534
	)
	allPorts := "ports: [" + repeat(64, port) + "]"
	route := func(i int) string { return `{"destination":` + prefix(i) + `,"nexthop":"10.10.0.7"}` }
	definition := func(field string, entry func(int) string) func(int) string {
		return func(n int) string {
			return definitionText("red", "old", 1, fmt.Sprintf(",%q:[%s]", field, repeat(n, entry)), "kvnet")
		}
	}
	of := func(manifest string, entry func(int) string) func(int) string {
		return func(n int) string { return strings.Replace(manifest, "LIST", "["+repeat(n, entry)+"]", 1) }
	}
	entries := func(field string, limit int) string {
		return fmt.Sprintf("%s has %d entries, but the limit is %d", field, 10*limit, limit)
	}
	list := func(kind model.Kind, field string, limit int, manifest func(int) string) tenantList {
		return tenantList{limit: limit, manifest: manifest, stored: longest(kind, field), refusal: entries(field, limit)}
	}
	saying := func(refusal string, l tenantList) tenantList { l.refusal = refusal; return l }
	writing := func(writes int, l tenantList) tenantList { l.writes = writes; return l }
	return map[string]tenantList{
		"VM allowedAddresses": list(model.KindPort, "allowedAddresses", model.MaxAllowedAddresses, func(n int) string {
			return annotatedVM("app", "interfaces: '["+allowedElement(n)+"]'")
		}),
		"VM allowedAddresses of all interfaces": {
			limit: source.MaxAllowedAddresses, refusal: entries("of all interfaces", source.MaxAllowedAddresses), writes: 1,
			manifest: func(n int) string {
				n /= model.MaxAllowedAddresses
				return wideVM(n, "interfaces: '["+repeat(n, func(int) string { return allowedElement(model.MaxAllowedAddresses) })+"]'")
			},
			stored: func(db state.Snapshot) (n int) {
				for p := range db.Ports() {
					n += len(p.AllowedAddresses)
				}
				return n
			},
		},
		"VM securityGroups": list(model.KindPort, "securityGroups", model.MaxPortSecurityGroups,
			of(definitionText("red", "old", 1, "", "kvnet")+"---\n"+annotatedVM("old", "securityGroups: 'LIST'"), named)),
		"VM interfaces": {
			limit: source.MaxInterfaces, refusal: entries("interfaces", source.MaxInterfaces), writes: 1,
			manifest: func(n int) string { return wideVM(n, "") }, stored: func(db state.Snapshot) int { return db.Len(model.KindPort) },
		},
		"VM pods": saying("but the limit is 64; delete the finished pods", list(model.KindPort, "interfaceIds", model.MaxInterfaceIDs, func(n int) string {
			pods := repeat(n, func(i int) string { return named(i) + ": w1" })
			return strings.Replace(annotatedVM("app", ""), "status: {", "status: {activePods: {"+pods+"}, ", 1)
		})),
		"groups of a VM": {
			limit: team.MaxGroups, refusal: "SecurityGroups select the VM, but the limit is 30", writes: 1,
			manifest: func(n int) string {
				return annotatedVM("app", "") + "\n---\n" + documents(n, func(i int) string {
					return teamYAML(team.KindSecurityGroup, fmt.Sprint("g", i), "{vmSelector: {}, ingress: [], egress: []}")
				})
			},
			stored: longest(model.KindPort, "securityGroups"),
		},
		"definition hostRoutes": list(model.KindNetwork, "hostRoutes", model.MaxHostRoutes, definition("hostRoutes", route)),
		"definition dnses":      list(model.KindNetwork, "dnses", model.MaxDNSServers, definition("dnses", address)),
		"Network dnsServers": saying(entries("dnsServers", model.MaxDNSServers), list(model.KindNetwork, "dnses", model.MaxDNSServers,
			of(teamYAML(team.KindNetwork, "n", "{cidr: 10.0.0.0/24, dnsServers: LIST}"), address))),
		"Router networks": writing(4, saying(entries("networks", model.MaxRouterNetworks),
			list(model.KindRouter, "internal", model.MaxRouterNetworks, func(n int) string {
				return documents(model.MaxRouterNetworks, func(i int) string {
					return teamYAML(team.KindNetwork, fmt.Sprint("n", i), fmt.Sprintf("{cidr: 10.99.%d.0/24}", i))
				}) + "\n---\n" + of(teamYAML(team.KindRouter, "r", "{networks: LIST}"), named)(n)
			}))),
		"Router routes": list(model.KindRouter, "routes", model.MaxRoutes,
			of(teamYAML(team.KindRouter, "r", "{networks: [app], routes: LIST}"), route)),
		"SecurityGroup rules": saying(entries("ingress plus egress", model.MaxSecurityGroupRules),
			list(model.KindSecurityGroup, "rules", model.MaxSecurityGroupRules,
				of(teamYAML(team.KindSecurityGroup, "g", "{vmSelector: {}, ingress: LIST}"), port))),
		"SecurityGroup port ranges": saying("ingress plus egress has", list(model.KindSecurityGroup, "rules",
			model.MaxSecurityGroupPortMasks/perRange, of(teamYAML(team.KindSecurityGroup, "g", "{vmSelector: {}, egress: LIST}"),
				func(i int) string { return "{protocol: TCP, port: 1, endPort: 65534, cidr: " + prefix(i) + "}" }))),
		"Service ports": saying("a Service may have 64 ports", list(model.KindLoadBalancer, "rules", 64,
			of(serviceYAML("s", "kvnet.io/network: app", service+"ports: LIST"), port))),
		"Service source ranges": saying("and later ones admit nobody", list(model.KindLoadBalancer, "sourceRanges",
			min(model.MaxSourceRanges, model.MaxSourceRangePortMasks/64),
			of(serviceYAML("s", "kvnet.io/network: app", service+allPorts+", loadBalancerSourceRanges: LIST"), prefix))),
		"Service members": writing(1, saying("of the selected VMs are members", list(model.KindLoadBalancer, "members",
			model.MaxMemberPortMasks/64, func(n int) string {
				return documents(n, func(i int) string { return instanceYAML(fmt.Sprint("v", i), "app", nthMAC(i), true, webLabel) }) +
					"\n---\n" + serviceYAML("s", "kvnet.io/network: app", service+allPorts)
			}))),
		"VirtualRouter internal": list(model.KindRouter, "internal", model.MaxRouterNetworks,
			of(onosYAML("VirtualRouter", router+"internal: LIST"), named)),
		"LoadBalancer members": saying("at most 1023", list(model.KindLoadBalancer, "members", model.MaxMembers,
			of(onosYAML("LoadBalancer", balancer+"members: LIST"), address))),
		"LoadBalancer sourceRanges": list(model.KindLoadBalancer, "sourceRanges", model.MaxSourceRanges,
			of(onosYAML("LoadBalancer", balancer+"sourceRanges: LIST"), prefix)),
		"LoadBalancer rules": list(model.KindLoadBalancer, "rules", model.MaxLoadBalancerRules,
			of(onosYAML("LoadBalancer", balancer+"rules: LIST"), func(i int) string {
				return fmt.Sprintf("{protocol: TCP, portRangeMin: %d, portRangeMax: %[1]d}", i+1)
			})),
		"ONOS's SecurityGroup rules": list(model.KindSecurityGroup, "rules", model.MaxSecurityGroupRules,
			of(onosYAML("SecurityGroup", "id: o, name: o, rules: LIST"), func(i int) string {
				return "{id: " + named(i) + ", securityGroupId: o, direction: ingress}"
			})),
		"SecurityGroupRules": list(model.KindSecurityGroup, "rules", model.MaxSecurityGroupRules, func(n int) string {
			return onosYAML("SecurityGroup", "id: o, name: o") + "\n---\n" + documents(n, ruleYAML)
		}),
	}
}

// output returns the events of the last reconciliations, and the size of the largest status.
func (l *teamLab) output() (events []kubeevent.Event, statusBytes int) {
	for s, err := range l.errs {
		l.conclude(s, err)
	}
	events = l.session.events.Queued()
	for _, k := range source.Kinds {
		for _, o := range l.latest().All(k) {
			if in := l.statusInput(o); k.Reports {
				if o.Err != nil {
					in.refusal = o.Err.Error()
				}
				patch := evaluate(o, in).patch
				raw, _ := json.Marshal(patch)
				statusBytes = max(statusBytes, len(raw))
			}
		}
	}
	return events, statusBytes
}

func TestEveryListWorksAtItsLimitAndIsRefusedAtTenTimesThat(t *testing.T) {
	for name, list := range tenantLists() {
		for _, n := range []int{list.limit, 10 * list.limit} {
			t.Run(fmt.Sprint(name, " ", n), func(t *testing.T) {
				if testing.Short() && n > list.limit && name == "Service members" {
					n = 2 * list.limit // each is a VM
				}
				l := newTeamLab(t)
				l.apply("red", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/16}"))
				before := l.writes
				l.apply("red", strings.ReplaceAll(list.manifest(n), "Namespace, metadata: {name", "Namespace, metadata: { name"))
				events, statusBytes := l.output()
				stored, writes := list.stored(l.db.Snapshot()), l.writes-before
				perObject, eventBytes := map[types.UID]int{}, 0
				for _, e := range events {
					perObject[e.UID]++
					eventBytes += len(e.Text)
					if perObject[e.UID] > source.MaxReasons+1 || len(e.Text) > kubeevent.MaxMessage {
						t.Fatalf("event %d of %s has %d bytes", perObject[e.UID], e.Name, len(e.Text))
					}
				}
				t.Logf("%d stored, %d writes, %d events of %d bytes, status of %d bytes", stored, writes, len(events), eventBytes, statusBytes)
				refused := slices.ContainsFunc(events, func(e kubeevent.Event) bool { return strings.Contains(e.Text, list.refusal) })
				if stored > list.limit || n == list.limit && stored != n || refused != (n > list.limit) {
					t.Errorf("%d are stored, and the refusal %q is in an event: %t\n%.2000s", stored, list.refusal, refused, l.events())
				}
				if writes > 4+list.writes*n || len(events) > kubeevent.MaxQueued || statusBytes > source.MaxMessage+1024 {
					t.Error("too much")
				}
				wantEqual(t, "writes of a new leader", l.restart(), "0")
			})
		}
	}
}

// storeAsEarlierRelease replaces a stored object by a changed copy that may exceed the limits.
func (c *cluster) storeAsEarlierRelease(o model.Object) {
	c.t.Helper()
	revision, err := engine.Put(c.t.Context(), []store.Write{{Old: o, New: o}})
	if err == nil {
		err = c.db.WaitRevision(c.t.Context(), revision)
	}
	if err != nil {
		c.t.Fatal(err)
	}
}

func TestAPortAboveTheLimitKeepsWorkingAndDoesNotGrow(t *testing.T) {
	const n = 10000
	l := newTeamLab(t)
	l.apply("", file(t, "nodes.yaml"))
	l.populate("blue", 1)
	vm := func(labels string, n int) string {
		return instanceYAML("web-1", "app", web1MAC, true, labels+", annotations: {interfaces: '["+allowedElement(n)+"]'}")
	}
	l.apply("blue", vm(webLabel, n))
	p := *l.port("blue", "web-1")
	wantEqual(t, "new addresses", len(p.AllowedAddresses), "0")
	p.AllowedAddresses = l.latest().At(source.Instances, "blue/web-1").VM.Addresses["app"][0].Allowed
	l.storeAsEarlierRelease(&p)
	wantEqual(t, "writes after an upgrade", l.restart(), "0")
	l.refused(fmt.Sprint(l.errs[subjectsOfStored(&p)[0]]), "<nil>")

	l.apply("blue", onW2(vm("labels: {}", n+1)))
	l.refused(l.events(), "allowedAddresses has 10001 entries, but the limit is 256")
	got := l.port("blue", "web-1")
	if len(got.AllowedAddresses) != n || got.Allows(netip.MustParseAddr(strings.Trim(address(n), `"`))) ||
		got.DeviceID != l.db.Snapshot().Node("w2").IntegrationBridge || slices.Contains(got.SecurityGroups, "blue/web") {
		t.Errorf("%d addresses on %s, in %v", len(got.AllowedAddresses), got.DeviceID, got.SecurityGroups)
	}

	l.apply("blue", strings.Replace(vm("labels: {}", n), web1MAC, nthMAC(0), 1))
	got = l.port("blue", "web-1")
	wantEqual(t, "with another MAC", fmt.Sprint(got.MAC, len(got.AllowedAddresses)), fmt.Sprint(nthMAC(0), " ", n))
}

func TestAPortWithTooManyGroupsKeepsThemAndLosesRevokedOnes(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	p := *l.port("blue", "web-1")
	for i := range 2 * model.MaxPortSecurityGroups {
		name := fmt.Sprint("g", i)
		l.apply("blue", teamYAML(team.KindSecurityGroup, name, "{vmSelector: {}, ingress: []}"))
		p.SecurityGroups = append(slices.Clone(p.SecurityGroups), "blue/"+name)
	}
	slices.Sort(p.SecurityGroups)
	p.Meta = l.port("blue", "web-1").Meta
	l.storeAsEarlierRelease(&p)
	wantEqual(t, "writes after an upgrade", l.restart(), "0")
	l.apply("blue", instanceYAML("web-1", "app", web1MAC, true, "labels: {}"))
	want := slices.DeleteFunc(slices.Clone(p.SecurityGroups), func(id string) bool { return id == "blue/web" })
	wantEqual(t, "groups", l.port("blue", "web-1").SecurityGroups, fmt.Sprint(want))
}

func TestARuleTooManyDoesNotFreezeItsGroup(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", onosYAML("SecurityGroup", "id: o, name: o"), documents(model.MaxSecurityGroupRules, ruleYAML))
	l.apply("", ruleYAML(8888), ruleYAML(9999), strings.Replace(ruleYAML(1), "ingress", "egress", 1))
	l.delete(source.SecurityGroupRules, "r0")
	directions := map[string]string{}
	for _, r := range l.db.Snapshot().SecurityGroup("o").Rules {
		directions[r.ID] = r.Direction
	}
	wantEqual(t, "rules", []string{directions["r0"], directions["r1"], directions["r8888"], directions["r9999"]}, "[ egress ingress ]")
	l.refused(l.events(), "SecurityGroupRule r9999: with its SecurityGroupRules, security group o is too large")
}
