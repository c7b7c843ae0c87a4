package kubernetes

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

func wantEqual(t testing.TB, what string, got any, want string) {
	t.Helper()
	if fmt.Sprint(got) != want {
		t.Errorf("%s: got %v, want %s", what, got, want)
	}
}

func TestDefinitionsFollowTheSwitchsRunDirectory(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	l.inputs.OVSRunDir = "/run/other/"
	l.restart()
	wantEqual(t, "definition", l.latest().At(source.NetworkDefinitions, "blue/app").Plugin.Text,
		`{"cniVersion":"1.0.0","name":"app","type":"kvnet","mtu":1450,"ovsdb":"unix:/run/other/db.sock"}`)
	wantEqual(t, "writes after another restart", l.restart(), "0")
}

func TestTwoTeamsApplyTheSameFile(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	l.populate("red", 2)
	wantEqual(t, "events", l.events(), "<nil>")
	db, chosen := l.db.Snapshot(), map[any]bool{}
	for _, ns := range []string{"blue", "red"} {
		app, router, lb := db.Network(ns+"/app"), db.Router(ns+"/edge"), db.LoadBalancer(ns+"/web")
		floating, service := db.FloatingIP(ns+"/web-1"), db.FloatingIP(ns+"/web:service")
		web1, web2 := l.port(ns, "web-1"), l.port(ns, "web-2")
		for _, x := range []any{app.SegmentID, db.Network(ns + "/db").SegmentID, router.MAC, router.SNATIP(), floating.FloatingIP, service.FloatingIP} {
			chosen[x] = true
		}
		wantEqual(t, "router", fmt.Sprint(router.Internal, router.Peer.IP), fmt.Sprintf("[%s/app %[1]s/db] 203.0.113.1", ns))
		wantEqual(t, "groups of web-1", web1.SecurityGroups, fmt.Sprintf("[%s/app:egress %[1]s/web]", ns))
		wantEqual(t, "groups of db-1", l.port(ns, "db-1").SecurityGroups, fmt.Sprintf("[%s/db:egress %[1]s/db:ingress]", ns))
		wantEqual(t, "default ingress", db.SecurityGroup(ns+"/db:ingress").Lists(), "[ingress/10.20.0.0/24]")
		wantEqual(t, "members", lb.Members, fmt.Sprint(slices.SortedFunc(slices.Values([]netip.Addr{web1.IP, web2.IP}), netip.Addr.Compare)))
		if db.PortOfFloatingIP(floating) != web1 || !floating.UseGatewayMAC || service.FixedIP != lb.VIP || *lb.Rules[0].TargetPort != 8080 || db.SecurityGroup(ns+"/web").Salt == "" {
			t.Errorf("%+v\n%+v\n%+v", floating, service, lb)
		}
		wantEqual(t, "definition", l.latest().At(source.NetworkDefinitions, ns+"/app").Plugin.Text, `{"cniVersion":"1.0.0","name":"app","type":"kvnet","mtu":1450}`)
		l.wantStatus(team.KindNetwork, ns+"/app", `"status":"True"`, `"observedGeneration"`, `"segmentID":`+app.SegmentID, `"gateway":"10.10.0.1"`)
		l.wantStatus(team.KindRouter, ns+"/edge", `"status":"False"`, "waits for a gateway node", router.SNATIP().String(), router.MAC.String())
		l.wantStatus(team.KindFloatingIP, ns+"/web-1", floating.FloatingIP.String(), web1.IP.String(), `"router":"edge"`)
		l.wantStatus(team.KindService, ns+"/web", fmt.Sprintf(`[{"ip":"%s","ipMode":"Proxy"}]`, service.FloatingIP))
	}
	wantEqual(t, "different values", len(chosen), "12")
	wantEqual(t, "writes of a new leader", l.restart(), "0")

	l.empty("blue")
	wantEqual(t, "left of blue", l.dump("blue"), "map[]")
	wantEqual(t, "definitions", len(l.latest().All(source.NetworkDefinitions)), "2")
}

func TestAFloatingIPKeepsItsAddressWithoutVMAndRouter(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	address := l.db.Snapshot().FloatingIP("blue/web-1").FloatingIP
	l.delete(source.Instances, "blue/web-1")
	l.wantStatus(team.KindFloatingIP, "blue/web-1", address.String(), `"address":null`, "waits for a VM web-1 with an address")
	l.delete(source.TeamKinds[team.KindRouter], "blue/edge")
	l.has(model.KindRouter)
	l.apply("red", example(t, "team.yaml"), teamYAML(team.KindFloatingIP, "grab", fmt.Sprintf("{vm: x, externalAddress: %s}", address)))
	l.wantStatus(team.KindFloatingIP, "red/grab", "AddressUnavailable", `"externalAddress":null`)
	l.populate("blue", 3)
	if f := l.db.Snapshot().FloatingIP("blue/web-1"); f.FloatingIP != address || f.FixedIP != l.port("blue", "web-1").IP {
		t.Errorf("%+v, want %s", f, address)
	}
}

func TestASecondFloatingIPWaitsForTheFirstWhateverItsName(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	vm, vip := l.port("blue", "web-1").IP, l.db.Snapshot().LoadBalancer("blue/web").VIP
	l.apply("blue", teamYAML(team.KindFloatingIP, "a", "{vm: web-1}"), teamYAML(team.KindFloatingIP, "b", fmt.Sprintf("{network: app, address: %s}", vip)))
	l.wantStatus(team.KindFloatingIP, "blue/a", "Conflict", "blue/web-1", `"address":null`)
	l.wantStatus(team.KindFloatingIP, "blue/b", "Conflict", "blue/web:service", `"address":null`)
	wantEqual(t, "the first", l.db.Snapshot().FloatingIP("blue/web-1").FixedIP, vm.String())
	l.delete(source.TeamKinds[team.KindFloatingIP], "blue/web-1")
	wantEqual(t, "the second, without the first", l.db.Snapshot().FloatingIP("blue/a").FixedIP, vm.String())
}

func TestAnEmptyPoolIsAConditionAndRecovers(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", strings.Replace(example(t, "provider-network.yaml"), "113.199", "113.102", 1))
	l.populate("blue", 1)
	l.populate("red", 2)
	l.wantStatus(team.KindRouter, "red/edge", "PoolExhausted", "203.0.113.100 to 203.0.113.102")
	wantEqual(t, "networks of the router meanwhile", l.db.Snapshot().Router("red/edge").Internal, "[red/app red/db]")
	l.wantStatus(team.KindService, "red/web", `"ingress":null`)
	l.empty("blue")
	l.has(model.KindFloatingIP, "red/web-1", "red/web:service")
	wantEqual(t, "events", l.events(), "<nil>")
}

func TestAnEventHasTheReasonOfTheCondition(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", strings.Replace(example(t, "provider-network.yaml"), "113.199", "113.102", 1))
	l.populate("blue", 1)
	l.populate("red", 2)
	var reasons []string
	for _, r := range source.Findings(l.errs[teamSubject(team.Ref{Kind: team.KindRouter, Namespace: "red", Name: "edge"})]) {
		reasons = append(reasons, refusalReason(r))
	}
	wantEqual(t, "reasons", reasons, "[PoolExhausted]")
	l.apply("red", teamYAML(team.KindNetwork, "bad", "{cidr: nonsense}"))
	wantEqual(t, "reason of an invalid object", complaintReason(l.latest().At(source.TeamKinds[team.KindNetwork], "red/bad")), "Invalid")
}

func TestTheLoadBalancerOfAServiceHasTheSharedOrigin(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	wantEqual(t, "origin", l.db.Snapshot().LoadBalancer("blue/web").Origin.Kind, defaults.ServiceOrigin)
}

func TestAVMIsReconciledWithoutItsNamesakes(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	l.populate("red", 2)
	clear(l.errs)
	l.delete(source.Instances, "red/web-1")
	for x := range l.errs {
		if x.Tenant() == "blue" {
			t.Errorf("%s is reconciled", x)
		}
	}
	if l.port("red", "web-1") != nil || l.port("blue", "web-1") == nil {
		t.Error("deleting red/web-1 must delete its port, and no other")
	}
}

func TestARouterLeavesOutNetworksThatOverlapOrAreTaken(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	l.apply("blue", teamYAML(team.KindNetwork, "a", "{cidr: 10.10.0.0/16}"), teamYAML(team.KindNetwork, "b", "{cidr: 203.0.113.128/25}"),
		teamYAML(team.KindRouter, "edge", `{networks: [a, app, b, db], external: outside,
		  routes: [{destination: 10.9.0.0/16, nextHop: 10.20.0.9}, {destination: 10.8.0.0/16, nextHop: 203.0.113.7}]}`),
		teamYAML(team.KindRouter, "another", "{networks: [app]}"))
	edge := l.db.Snapshot().Router("blue/edge")
	wantEqual(t, "edge", fmt.Sprint(edge.Internal, edge.Routes), "[blue/app blue/db] [{10.9.0.0/16 10.20.0.9 false}]")
	l.wantStatus(team.KindRouter, "blue/edge", "Conflict", "overlaps 10.10.0.0/24 of network blue/app", "overlaps 203.0.113.0/24", "routes[1]")
	l.wantStatus(team.KindRouter, "blue/another", "belongs to router blue/edge")
	l.delete(source.TeamKinds[team.KindRouter], "blue/edge")
	wantEqual(t, "another", l.db.Snapshot().Router("blue/another").Internal, "[blue/app]")
	l.wantStatus(team.KindService, "blue/web", fmt.Sprintf(`"ip":"%s"`, l.db.Snapshot().LoadBalancer("blue/web").VIP))
}

func TestOnlyANamespaceSelectorSharesANetwork(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	l.apply("red", instanceYAML("guest", "blue/app", "02:00:00:00:02:01", true, webLabel))
	hasPort := func(step string, want bool) {
		t.Helper()
		if p := l.port("red", "guest"); (p != nil) != want {
			t.Fatalf("%s: %+v\n%s", step, p, l.events())
		}
	}
	hasPort("not shared", false)
	l.refused(l.events(), "does not select namespace red")
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24, namespaceSelector: {matchLabels: {team: red}}}"))
	hasPort("shared", true)
	guest := l.port("red", "guest")
	wantEqual(t, "groups of the guest", guest.SecurityGroups, "[blue/app:egress blue/app:ingress]")
	wantEqual(t, "members", len(l.db.Snapshot().LoadBalancer("blue/web").Members), "2")
	l.apply("blue", teamYAML(team.KindFloatingIP, "theirs", fmt.Sprintf("{network: app, address: %s}", guest.IP)))
	l.wantStatus(team.KindFloatingIP, "blue/theirs", `"address":null`)
	l.apply("", namespaceYAML("red", "{}"))
	hasPort("the label is gone", false)
}

func TestAProviderNetworkServesOnlyTheNamespacesThatItSelects(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", teamYAML(team.KindProviderNetwork, "lan", "{physicalNetwork: lan, vlan: 7, cidr: 192.168.7.0/24, pool: {start: 192.168.7.2, end: 192.168.7.254}, namespaceSelector: {matchLabels: {team: blue}}}"))
	for i, ns := range []string{"blue", "red"} {
		l.populate(ns, i)
		l.apply(ns, instanceYAML("printer", "lan", fmt.Sprintf("02:00:00:00:09:0%d", i), true, "labels: {}"),
			instanceYAML("exposed", "outside", fmt.Sprintf("02:00:00:00:08:0%d", i), true, "labels: {}"))
	}
	if p := l.port("blue", "printer"); p == nil || p.NetworkID != "kvnet.io/lan" || l.port("red", "printer") != nil || l.port("blue", "exposed") != nil {
		t.Errorf("ports: %v", l.db.Snapshot().Keys(model.KindPort))
	}
	wantEqual(t, "definitions", l.paths(source.NetworkDefinitions), "[blue/app blue/db blue/lan red/app red/db]")

	l.apply("", strings.Replace(example(t, "provider-network.yaml"), "namespaceSelector: {}", "namespaceSelector: {matchLabels: {team: blue}}", 1))
	l.has(model.KindFloatingIP, "blue/web-1", "blue/web:service")
	l.wantStatus(team.KindRouter, "red/edge", "NotAllowed", `"externalAddress":null`)
	l.delete(source.TeamKinds[team.KindProviderNetwork], "lan")
	if l.port("blue", "printer") != nil || l.latest().At(source.NetworkDefinitions, "blue/lan") != nil {
		t.Error("a port or a definition outlives its network")
	}
}

func TestEachDirectionKeepsItsDefaultUntilAGroupListsIt(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	l.apply("blue", teamYAML(team.KindSecurityGroup, "db", `{vmSelector: {matchExpressions: [{key: app, operator: DoesNotExist}]}, egress: [],
	  ingress: [{securityGroup: web, protocol: TCP, port: 5432, endPort: 5433}, {network: later}]}`))
	wantEqual(t, "groups", l.port("blue", "db-1").SecurityGroups, "[blue/db]")
	wantEqual(t, "lists", l.db.Snapshot().SecurityGroup("blue/db").Lists(), "[ingress/group/blue/web]")
	l.wantStatus(team.KindSecurityGroup, "blue/db", "ingress[1] waits for Network blue/later")
	l.apply("blue", teamYAML(team.KindNetwork, "later", "{cidr: 10.30.0.0/24}"))
	wantEqual(t, "lists", l.db.Snapshot().SecurityGroup("blue/db").Lists(), "[ingress/10.30.0.0/24 ingress/group/blue/web]")
	l.delete(source.TeamKinds[team.KindSecurityGroup], "blue/db")
	wantEqual(t, "groups", l.port("blue", "db-1").SecurityGroups, "[blue/db:egress blue/db:ingress]")
}

func TestAServiceFollowsLabelsAndReadiness(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	members := func() int { return len(l.db.Snapshot().LoadBalancer("blue/web").Members) }
	address := l.db.Snapshot().FloatingIP("blue/web:service").FloatingIP
	l.apply("blue", instanceYAML("web-2", "app", "02:00:00:00:01:02", false, webLabel))
	wantEqual(t, "one is not ready", members(), "1")
	l.apply("blue", instanceYAML("web-1", "app", "02:00:00:00:01:01", true, "labels: {}"))
	wantEqual(t, "one has lost its label", members(), "0")
	l.wantStatus(team.KindService, "blue/web", "waits for a ready VM")

	l.apply("blue", serviceYAML("web", "kvnet.io/network: db", "selector: {app: web}, ports: [{port: 80}]"), instanceYAML("db-1", "db", "02:00:00:00:01:03", true, webLabel))
	lb, f := l.db.Snapshot().LoadBalancer("blue/web"), l.db.Snapshot().FloatingIP("blue/web:service")
	if lb.NetworkID != "blue/db" || len(lb.Members) != 1 || f.FixedIP != lb.VIP || f.FloatingIP != address {
		t.Errorf("%+v\n%+v", lb, f)
	}
	l.refused(l.events(), "VM web-2 is selected, but is not in Network blue/db")

	l.apply("blue", "{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: LoadBalancer, selector: {app: web}, ports: [{port: 80}]}}")
	l.has(model.KindLoadBalancer)
	wantEqual(t, "the status of a Service of another class", l.status(team.KindService, "blue/web"), "null")
}

func TestAServiceSaysWhatIsNotHonoured(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	const selector = "selector: {app: web}, "
	l.apply("blue", serviceYAML("web", "", selector+`ports: [{port: 53, protocol: UDP}, {port: 80, targetPort: http}, {port: 9, protocol: SCTP}],
	  sessionAffinity: ClientIP, sessionAffinityConfig: {clientIP: {timeoutSeconds: 86400}}, loadBalancerIP: 203.0.113.250,
	  loadBalancerSourceRanges: ["198.51.100.7/24", "fd00::/8"]`))
	lb := l.db.Snapshot().LoadBalancer("blue/web")
	wantEqual(t, "the balancer", fmt.Sprint(len(lb.Rules), lb.SessionAffinity, lb.SourceRanges), "1 65535 [198.51.100.0/24]")
	l.refused(l.events(), `targetPort "http"`, "SCTP", "65535 seconds", "fd00::/8 admits nobody", "203.0.113.250 is outside the pool")
	l.has(model.KindFloatingIP, "blue/web-1", "blue/web:service")

	l.apply("blue", serviceYAML("web", `kvnet.io/internal: "true"`, selector+`ports: [{port: 80}], loadBalancerIP: 10.10.0.2, loadBalancerSourceRanges: ["fd00::/8"]`))
	lb = l.db.Snapshot().LoadBalancer("blue/web")
	wantEqual(t, "with ranges that admit nobody", fmt.Sprint(len(lb.Rules), lb.VIP), "0 10.10.0.2")
	l.has(model.KindFloatingIP, "blue/web-1")
}

func TestAnEditedDefinitionIsRestoredAndAForeignOneStays(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	want := l.latest().At(source.NetworkDefinitions, "blue/app").Plugin.Text
	l.apply("blue", `{kind: NetworkAttachmentDefinition, metadata: {name: app, labels: {kvnet.io/managed: "true"}}, spec: {config: '{"type":"ovs"}'}}`)
	wantEqual(t, "edited", l.latest().At(source.NetworkDefinitions, "blue/app").Plugin.Text, want)
	l.delete(source.NetworkDefinitions, "blue/app")
	wantEqual(t, "deleted", l.latest().At(source.NetworkDefinitions, "blue/app").Plugin.Text, want)
	l.apply("blue", `{kind: NetworkAttachmentDefinition, metadata: {name: mine}, spec: {config: '{"type":"macvlan"}'}}`, teamYAML(team.KindNetwork, "mine", "{cidr: 10.9.0.0/24}"))
	wantEqual(t, "foreign", l.latest().At(source.NetworkDefinitions, "blue/mine").Plugin.Type, "macvlan")
	l.wantStatus(team.KindNetwork, "blue/mine", "Conflict", "was not created by kvnet")
}

func TestWhatRESTHasWrittenIsNotTaken(t *testing.T) {
	l := newTeamLab(t)
	l.byREST(&model.Router{Name: "blue/edge"})
	l.populate("blue", 1)
	l.wantStatus(team.KindRouter, "blue/edge", "Conflict", `"mac":null`)
	l.empty("blue")
	l.has(model.KindRouter, "blue/edge")
}

func TestDeletingTheCustomResourceDefinitionsChangesNothing(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	before := l.dump("blue")
	for name, k := range source.TeamKinds {
		if name != team.KindService {
			l.gone[k] = errors.New("its definition is gone")
			for _, o := range l.latest().All(k) {
				l.delete(k, o.Path())
			}
		}
	}
	if l.restart(); !maps.Equal(l.dump("blue"), before) {
		t.Errorf("got %v\nwant %v", l.dump("blue"), before)
	}
}

func TestTheWorkForAChangeDoesNotGrowWithOtherObjects(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	cost := func() int {
		before := l.looks
		l.apply("blue", instanceYAML("new", "app", "02:00:00:00:01:09", true, webLabel), teamYAML(team.KindFloatingIP, "new", "{vm: new}"))
		l.delete(source.Instances, "blue/new")
		l.delete(source.TeamKinds[team.KindFloatingIP], "blue/new")
		return l.looks - before
	}
	alone := cost()
	l.populate("red", 2)
	for i := range 5 {
		l.apply("blue", instanceYAML(fmt.Sprint("other-", i), "app", fmt.Sprint("02:00:00:00:03:0", i), true, "labels: {}"),
			teamYAML(team.KindFloatingIP, fmt.Sprint("other-", i), fmt.Sprintf("{vm: other-%d}", i)))
	}
	if crowded := cost(); crowded > alone {
		t.Errorf("%d reconciliations, and %d without the other objects", crowded, alone)
	}
}

func TestANetworksMTUFitsTheNodesAndIsKept(t *testing.T) {
	l := newTeamLab(t)
	l.byREST(&model.Node{Hostname: "w1"})
	report := func(mtu int) {
		agent := model.AgentReport{DataInterface: "eth0", MTUs: []model.InterfaceMTU{{Name: "eth0", MTU: mtu}}}
		l.db.HostsObserved([]state.Observation{{Hostname: "w1", Host: &model.Host{Hostname: "w1", Agent: agent}}})
	}
	defer l.db.HostsObserved([]state.Observation{{Hostname: "w1"}})
	report(1400)
	l.apply("blue", teamYAML(team.KindNetwork, "a", "{cidr: 10.1.0.0/24}"))
	report(9000)
	l.apply("blue", teamYAML(team.KindNetwork, "b", "{cidr: 10.2.0.0/24}"))
	l.restart()
	l.wantStatus(team.KindNetwork, "blue/a", `"mtu":1350`)
	l.wantStatus(team.KindNetwork, "blue/b", `"mtu":1450`)
	l.apply("blue", teamYAML(team.KindNetwork, "b", "{cidr: 10.2.0.0/24, mtu: 9000}"))
	l.refused(l.told(), "mtu 9000 is more than the 8950")
}
