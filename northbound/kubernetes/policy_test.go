package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/connlog"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

const (
	everywhere = "namespaceSelector: {}"
	inBlue     = "namespaceSelector: {matchLabels: {team: blue}}"
	inRed      = "namespaceSelector: {matchLabels: {team: red}}"
	onWeb      = ", vmSelector: {matchLabels: {app: web}}"
	// badLabel passes the API server.
	badLabel = "namespaceSelector: {matchLabels: {'a b': c}}"
)

func denyYAML(name, selectors string, port int) string {
	return teamYAML(team.KindFirewallPolicy, name, fmt.Sprintf("{priority: 100, action: Deny, %s, egress: [{protocol: TCP, port: %d}]}", selectors, port))
}

func allowYAML(name, selectors string) string {
	return strings.Replace(denyYAML(name, selectors, 22), "Deny", "Allow", 1)
}

func (l *teamLab) wantPolicies(namespace, vm, want string) {
	l.t.Helper()
	p := l.port(namespace, vm)
	if p == nil {
		l.t.Fatalf("%s/%s has no port: %s", namespace, vm, l.events())
		return
	}
	wantEqual(l.t, "the policies of "+namespace+"/"+vm, p.FirewallPolicies, want)
}

// checkedStore looks at every port after each write.
type checkedStore struct {
	*store.Store
	check func(state.View, *model.Port)
}

func (s checkedStore) after(ctx context.Context, revision int64, err error) (int64, error) {
	if err == nil {
		err = engine.db.WaitRevision(ctx, revision)
	}
	db := engine.db.Snapshot().View
	for p := range db.Ports() {
		s.check(db, p)
	}
	return revision, err
}

func (s checkedStore) PutUnder(ctx context.Context, t store.Term, w []store.Write, a store.Allocation) (int64, error) {
	revision, err := s.Store.PutUnder(ctx, t, w, a)
	return s.after(ctx, revision, err)
}

func (s checkedStore) Allocate(ctx context.Context, t store.Term, w store.Write, a store.Allocation) (int64, error) {
	revision, err := s.Store.Allocate(ctx, t, w, a)
	return s.after(ctx, revision, err)
}

// deniedPorts requires that the ports of each namespace have one of some lists of denied TCP ports at all times.
func deniedPorts(t *testing.T, allowed map[string][]string) checkedStore {
	return checkedStore{engine.Store, func(db state.View, p *model.Port) {
		policies, missing := db.FirewallPoliciesOf(p)
		var denied []int32
		for _, policy := range policies {
			denied = append(denied, *policy.Rules[0].PortRangeMin)
		}
		if len(missing) > 0 || !slices.Contains(allowed[p.Origin.Namespace], fmt.Sprint(denied)) {
			t.Errorf("%s is denied %v, and lacks %v", p.QualifiedVMName(), denied, missing)
		}
	}}
}

func TestAPolicySelectsThePortsOfAVMInEveryKindOfNetwork(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", file(t, "networks.yaml"), teamYAML(team.KindProviderNetwork, "lan", "{physicalNetwork: lan, cidr: 198.51.100.0/24, pool: {start: 198.51.100.2, end: 198.51.100.254}, namespaceSelector: {}}"))
	l.apply("red", teamYAML(team.KindNetwork, "shared", "{cidr: 10.9.0.0/24, namespaceSelector: {}}"), vmYAML("owner", "shared", 1, ""))
	l.apply("blue", vmYAML("guest", "red/shared", 2, ""), vmYAML("onos", "default/office", 3, ""), instanceYAML("db", "lan", macOf(4), true, "labels: {}"))
	l.apply("", denyYAML("all", everywhere, 25), denyYAML("blue", inBlue, 26), allowYAML("web", inBlue+onWeb))
	l.wantPolicies("red", "owner", "[all]")
	l.wantPolicies("blue", "guest", "[all blue web]")
	l.wantPolicies("blue", "onos", "[all blue web]")
	l.wantPolicies("blue", "db", "[all blue]")
	l.byREST(&model.FirewallPolicy{Name: "site", Action: model.FirewallDeny, Rules: []model.FirewallRule{{Direction: "egress"}}})
	l.apply("", namespaceYAML("red", "{team: blue}"), namespaceYAML("blue", "{}"), denyYAML("site", everywhere, 27))
	l.wantPolicies("red", "owner", "[all blue web]")
	l.refused(string(l.latest().At(source.PortViews, "blue/db.net").RawStatus), `"firewallPolicies":["all","rest:site"]`)
	l.wantStatus(team.KindFirewallPolicy, "site", `"reason":"Conflict"`)
	wantEqual(t, "a new leader's writes", l.restart(), "0")
}

func TestNoStepOfAPolicyDeniesWhatNeitherVersionDenies(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	l.populate("red", 2)
	step := func(blue, red string) {
		l.writer.store = deniedPorts(t, map[string][]string{"blue": strings.Fields(blue), "red": strings.Fields(red)})
	}
	step("[] [25]", "[]")
	l.apply("", denyYAML("p", inBlue, 25))
	step("[25] [26]", "[] [26]")
	l.apply("", denyYAML("p", everywhere, 26))
	step("[26] []", "[26] [27]")
	l.apply("", denyYAML("p", inRed, 27))
	step("[] [28]", "[27] []")
	l.apply("", denyYAML("p", inBlue, 28))
	l.wantPolicies("blue", "db-1", "[p]")
	l.wantPolicies("red", "db-1", "[]")

	takenOver := *l.port("blue", "web-2")
	takenOver.Origin = model.Origin{}
	l.byREST(&takenOver)
	l.writer.store = deniedPorts(t, map[string][]string{"blue": {"[28]", "[]"}, "": {"[28]", "[]"}, "red": {"[]"}})
	l.delete(source.FirewallPolicies, "p")
	l.has(model.KindFirewallPolicy)
}

func TestANewPortNeverLacksItsPolicy(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", file(t, "networks.yaml"))
	l.apply("blue", example(t, "team.yaml"))
	l.writer.store = deniedPorts(t, map[string][]string{"blue": {"[25]"}})
	l.set(manifestIn(t, "blue", vmYAML("first", "app", 1, ""))[0]) // which is reconciled first
	l.apply("", denyYAML("p", inBlue, 25))
	l.wantPolicies("blue", "first", "[p]")

	l.apply("blue", strings.NewReplacer("interfaces: [", "interfaces: [{name: b, macAddress: '"+macOf(2)+"'}, ",
		"networks: [", "networks: [{name: b, multus: {networkName: db}}, ").Replace(vmYAML("first", "app", 1, "")))
	l.has(model.KindPort, macOf(1), macOf(2))

	for i, unread := range []*source.Kind{source.FirewallPolicies, source.Namespaces} {
		l.unsynced(unread)
		l.restart()
		l.apply("blue", vmYAML(fmt.Sprint("early-", i), "default/office", 3+i, ""))
		l.wantPolicies("blue", fmt.Sprint("early-", i), "[p]")
		l.relist()
	}

	l.apply("", denyYAML("p", badLabel, 26))
	l.apply("blue", vmYAML("invalid", "app", 5, ""))
	l.wantPolicies("blue", "invalid", "[p]")
	l.wantStatus(team.KindFirewallPolicy, "p", `"reason":"Invalid"`, "namespaceSelector: ", "stays in effect")

	l.gone[source.FirewallPolicies] = errors.New("its definition is gone")
	l.delete(source.FirewallPolicies, "p")
	l.apply("blue", vmYAML("undefined", "app", 6, ""))
	l.wantPolicies("blue", "undefined", "[p]")
}

func TestUnknownLabelsGiveNoAllowPolicyAndChangeNoPort(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", file(t, "networks.yaml"), allowYAML("allow", inBlue), denyYAML("deny", inRed, 25))
	l.apply("blue", vmYAML("old", "default/office", 1, ""))
	l.unsynced(source.Namespaces)
	l.apply("blue", vmYAML("new", "default/office", 2, ""))
	l.wantPolicies("blue", "old", "[allow]")
	l.wantPolicies("blue", "new", "[deny]")
	l.relist()
	l.drain()
	l.wantPolicies("blue", "new", "[allow]")
}

func TestAPortWhoseRequestIsRefusedGetsANewPolicy(t *testing.T) {
	for name, edit := range map[string]string{
		"a MAC in use":       vmYAML("vm", "app", 2, ""),
		"a missing network":  vmYAML("vm", "nowhere/none", 1, ""),
		"an unreadable spec": "{kind: VirtualMachineInstance, metadata: {name: vm}, spec: {networks: 7}}",
	} {
		t.Run(name, func(t *testing.T) {
			l := newTeamLab(t)
			l.apply("blue", example(t, "team.yaml"), guest{name: "vm", network: "app"}.instance(runningOn("w1", macOf(1))), vmYAML("other", "app", 2, ""))
			l.apply("blue", strings.Replace(edit, "nodeName: w1", "nodeName: w1, activePods: {pod: w1}", 1))
			l.apply("", denyYAML("p", inBlue, 25))
			l.wantPolicies("blue", "vm", "[p]")
		})
	}
}

func TestAGuestThatMigratesBetweenNamespacesHasEachDenyPolicy(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", file(t, "networks.yaml"), denyYAML("blue", inBlue, 25), denyYAML("red", inRed, 26), allowYAML("allow", inBlue))
	g := guest{name: "vm", network: "default/office"}
	l.apply("blue", g.instance(runningOn("w1", macOf(1))))
	g.iface = fmt.Sprintf("macAddress: %q", macOf(1))
	l.apply("red", g.instance("activePods: {target: w2}"))
	l.wantPolicies("blue", "vm", "[allow blue]")
	migration := fmt.Sprintf(", migrationState: {targetNode: w2, targetState: {virtualMachineInstanceUID: %q}", l.latest().VM("red/vm").UID)
	l.apply("blue", g.instance(runningOn("w1", macOf(1))+migration+"}"))
	l.wantPolicies("blue", "vm", "[blue red]")
	l.apply("blue", g.instance(runningOn("w1", macOf(1))+migration+", completed: true}"))
	l.wantPolicies("red", "vm", "[red]")
}

func TestAPolicyOutlivesTheStore(t *testing.T) {
	l := newRestoreLab(t)
	l.populate("blue", 1)
	l.populate("red", 2)
	l.apply("", denyYAML("edited", inRed, 1), denyYAML("deleted", everywhere, 2), denyYAML("invalid", inRed, 3))
	backup := l.backUp()
	l.delete(source.FirewallPolicies, "deleted")
	l.apply("", denyYAML("edited", inBlue, 25), denyYAML("invalid", inBlue, 26), denyYAML("new", inBlue, 27))
	l.apply("", denyYAML("invalid", badLabel, 4))
	l.converge()
	wanted := map[string][]string{"blue": {"[25 26 27]"}, "red": {"[]"}}

	l.openStore(backup)
	l.must(l.lead(engine.Store)) // the switches wait until here
	_, err := deniedPorts(t, wanted).after(t.Context(), 0, nil)
	l.must(err)
	l.has(model.KindFirewallPolicy, "edited", "invalid", "new")

	l.openStore(nil)
	l.must(l.lead(deniedPorts(t, wanted)))
	l.wantPolicies("blue", "db-1", "[edited invalid new]")
}

func TestOnlyALostPolicyMakesALeaderWaitForTheList(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	waits := func() bool {
		l.unsynced(source.FirewallPolicies)
		defer l.relist()
		ctx, cancel := context.WithTimeout(t.Context(), 4*restorePause)
		defer cancel()
		return l.restorer().awaitLostPolicies(ctx) != nil
	}
	wantEqual(t, "without a policy", waits(), "false")
	l.apply("", denyYAML("p", inBlue, 25))
	wantEqual(t, "with a stored one", waits(), "false")
	emptyStore(t)
	wantEqual(t, "with a lost one", waits(), "true")
}

func TestAPolicyThatCannotBeStoredHoldsUpNoVM(t *testing.T) {
	l := newRestoreLab(t)
	for i := range model.MaxFirewallPolicies {
		l.apply("", denyYAML(fmt.Sprint("p", i), inRed, 25))
	}
	l.apply("", denyYAML("more", inBlue, 25))
	l.populate("blue", 1)
	l.wantPolicies("blue", "db-1", "[]")
	l.wantStatus(team.KindFirewallPolicy, "more", `"reason":"Invalid"`, "64")
	l.delete(source.FirewallPolicies, "p0")
	l.wantPolicies("blue", "db-1", "[more]")

	l.storeDecision(&model.Policy{SecurityGroups: model.SecurityGroupsOff})
	l.delete(source.FirewallPolicies, "more")
	l.apply("", denyYAML("off", inBlue, 25))
	l.apply("blue", vmYAML("vm", "app", 9, ""))
	l.wantPolicies("blue", "vm", "[]")
	l.wantPolicies("blue", "db-1", "[]")
	l.wantStatus(team.KindFirewallPolicy, "off", `"reason":"NotAllowed"`, "--security-groups=false")
}

func TestAnInvalidPolicyNamesTheField(t *testing.T) {
	l := newTeamLab(t)
	const head = "priority: 1, action: Deny, namespaceSelector: {}, "
	for _, c := range []struct{ spec, want string }{
		{"action: Deny, namespaceSelector: {}, egress: [{}]", "priority is required"},
		{"priority: 1, action: Deny, egress: [{}]", "namespaceSelector is required"},
		{"priority: 1, action: Drop, namespaceSelector: {}, egress: [{}]", "is not one of Allow, Deny"},
		{head + "egress: [{cidrs: []}]", "egress[0].cidrs is empty"},
		{head + "egress: [{cidrs: [10.0.0.0/8, '']}]", "egress[0].cidrs[1] "},
		{head + "egress: [{cidrs: [10.0.0.1/8]}]", "write 10.0.0.1/32 for the address or 10.0.0.0/8"},
		{head + "egress: [{cidr: 10.0.0.0/8, cidrs: [11.0.0.0/8]}]", "cidrs excludes cidr"},
		{head + "egress: [{cidrs: [10.0.0.0]}]", "ends in 0, so it needs a length"},
		{head + "egress: [{cidrs: ['fe80::1%eth0']}]", "egress[0].cidrs[0] "},
		{head + "egress: [{cidrs: [10.0.0.1, '::ffff:10.0.0.1']}]", "is IPv4-mapped"},
		{head + "egress: [{cidrs: [198.51.100.256]}]", "is no IP address or prefix"},
		{head + "egress: [{cidrs: [10.0.0.0/8, 11.0.0.0/8], except: [11.0.0.1/8]}]", "egress[0].except[0] must be"},
		{head + "egress: [{cidrs: [10.0.0.0/8], except: [10.0.0.0/9, '']}]", "egress[0].except[1] must be"},
		{head + "egress: [{cidrs: [10.0.0.0/8, 10.0.0.1], except: [10.0.0.0/8]}]", "egress[0].except leaves no address"},
		{head + "egress: [{cidr: 11.0.0.0/8}, {cidrs: ['fd00::1'], except: ['fc00::/7']}]", "egress[1].except leaves no address"},
		{head + "egress: []", "set ingress or egress"},
		{head + "vmSelector: {matchLabels: {a: 'b c'}}, egress: [{}]", "vmSelector: "},
		{head + "ingress: [{}], egress: [{port: 25}]", "egress[0]: port needs the protocol"},
		{head + "ingress: [{}, {cidr: 10.0.0.0/8, except: [11.0.0.0/8]}]", "ingress[1].except[0] 11.0.0.0/8 is outside"},
		{head + "egress: [{except: ['1000::1/128', '3000::1/128', '5000::1/128', '7000::1/128', 'fd00::1/128']}]", "ingress plus egress"},
	} {
		l.apply("", teamYAML(team.KindFirewallPolicy, "bad", "{"+c.spec+"}"))
		l.wantStatus(team.KindFirewallPolicy, "bad", `"reason":"Invalid"`, c.want)
		l.has(model.KindFirewallPolicy)
	}
}

func TestTheStatusOfAPolicySaysWhatItDoesNotBind(t *testing.T) {
	l := newTeamLab(t)
	l.storeDecision(&model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true})
	l.populate("blue", 1)
	for i := range team.MaxUncoveredVMs + 1 {
		meta := webLabel + ", annotations: {kvnet.io/ignore-warnings: UncoveredInterface}"
		l.apply("blue", guest{name: fmt.Sprintf("both-%02d", i), network: "app", podNetwork: true, meta: meta}.machine())
	}
	l.set(manifest(t, denyYAML("p", inBlue+onWeb, 25))[0])
	l.must(l.reconcile(t.Context(), teamSubject(team.Ref{Kind: team.KindFirewallPolicy, Name: "p"})))
	l.wantStatus(team.KindFirewallPolicy, "p", `"status":"False"`)
	l.drain()
	l.wantStatus(team.KindFirewallPolicy, "p", `"reason":"Ready"`, `"ports":19`, `["blue/both-00",`, `"blue/both-15"]`, "17 of its VMs", "teams can change the labels")
	if strings.Contains(l.told(), "FirewallPolicy") {
		t.Errorf("the namespace default gets events:\n%s", l.told())
	}
}

func TestAPolicyQueuesOnlyTheVMsThatJoinOrLeave(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	l.populate("red", 2)
	l.apply("", denyYAML("all", everywhere, 1))
	work := func(port int) string {
		l.looks = 0
		l.viewLooks = 0
		l.apply("", denyYAML("all", everywhere, port))
		l.apply("", denyYAML("one", everywhere+", vmSelector: {matchLabels: {vm.kubevirt.io/name: db-1}}", port))
		l.delete(source.FirewallPolicies, "one")
		return fmt.Sprint(l.looks, l.viewLooks)
	}
	few := work(2)
	for i := range 20 {
		l.apply("red", vmYAML(fmt.Sprint("vm-", i), "db", 10+i, ""))
	}
	wantEqual(t, "reconciliations with more VMs", work(3), few)
}

func TestAPortShowsItsConnectionsAtMostOnceAMinute(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	l.apply("blue", teamYAML(team.KindSecurityGroup, "wide", "{vmSelector: {}, audit: true, log: Denied, ingress: [{}]}"))
	g := l.db.Snapshot().SecurityGroup("blue/wide")
	wantEqual(t, "the group", []any{g.Audit, g.Log}, "[true Denied]")

	p := l.port("blue", "db-1")
	recent := connlog.NewRecent()
	l.publisher.connections.recent = recent
	start := time.Now()
	seen := l.clock.Add(time.Hour)
	add := func(port uint16, group string) {
		seen = seen.Add(time.Second)
		recent.Add(connlog.PortID{MAC: p.Key(), Created: p.Created}, connlog.Connection{
			Time: seen, Verdict: connlog.Audit, Direction: connlog.Ingress, Protocol: "tcp", Port: port, Group: group,
			Peer: netip.MustParseAddr("10.20.0.9"), PeerName: "secret",
		})
	}
	expect := func(after time.Duration, want string) {
		t.Helper()
		l.publisher.connections.sample(start.Add(after))
		l.drain()
		status := l.latest().At(source.PortViews, "blue/db-1.net").RawStatus
		var shown []string
		for _, c := range team.ReadPort(status).Connections {
			shown = append(shown, fmt.Sprint(c.Port, ":", c.SecurityGroup))
		}
		wantEqual(t, fmt.Sprint("after ", after), shown, want)
		if strings.Contains(string(status), "secret") {
			t.Errorf("the Port has a name of another team: %s", status)
		}
	}
	l.viewWrites = 0
	add(80, "blue/wide")
	expect(0, "[80:wide]")
	add(81, "red/secret")
	expect(59*time.Second, "[80:wide]")
	expect(time.Minute, "[81: 80:wide]")
	expect(time.Hour, "[81: 80:wide]")
	l.restart() // of a server that has yet to hear from the agents
	expect(0, "[81: 80:wide]")
	wantEqual(t, "writes", l.viewWrites, "2")
	expect(time.Hour, "[]")
}

func TestAKeyWithoutAValueWidensNoPolicy(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}"),
		guest{name: "web", network: "app", meta: webLabel}.machine(), guest{name: "db", network: "app"}.machine())
	l.apply("", denyYAML("p", everywhere+onWeb, 25))
	// The API server has dropped the label, and only kubectl's annotation shows it.
	const applied = `metadata: {annotations: {kubectl.kubernetes.io/last-applied-configuration: '{"spec":{"vmSelector":{"matchLabels":{"app":null}}}}'}, `
	l.apply("", strings.Replace(denyYAML("p", everywhere+", vmSelector: {matchLabels: {}}", 25), "metadata: {", applied, 1))
	l.wantStatus(team.KindFirewallPolicy, "p", "Invalid", "vmSelector.matchLabels.app has no value")
	l.wantPolicies("blue", "web", "[p]")
	l.wantPolicies("blue", "db", "[]")
}

// withBlankLabel returns an object as kubectl apply leaves it if the only label of its selector has no value.
func withBlankLabel(kind team.Kind, name, selector, rest string) string {
	applied := `, annotations: {kubectl.kubernetes.io/last-applied-configuration: '{"spec":{"` + selector + `":{"matchLabels":{"a":null}}}}'}}, spec:`
	return strings.Replace(teamYAML(kind, name, "{"+selector+": {matchLabels: {}}, "+rest+"}"), "}, spec:", applied, 1)
}

// v0.7.0 has stored such objects as if their selectors were empty.
func TestAStoredBlankLabelCostsNoVMItsPortOrGroup(t *testing.T) {
	l := newRestoreLab(t)
	write := func(object func(kind team.Kind, name, selector, rest string) string) {
		l.apply("", object(team.KindProviderNetwork, "lan", "namespaceSelector", "physicalNetwork: lan, cidr: 198.51.100.0/24, pool: {start: 198.51.100.2, end: 198.51.100.254}"))
		l.apply("red", object(team.KindNetwork, "shared", "namespaceSelector", "cidr: 10.9.0.0/24"))
		l.apply("blue", object(team.KindSecurityGroup, "open", "vmSelector", "ingress: [{}]"))
	}
	ports := func() (all []string) {
		for p := range l.db.Snapshot().Ports() {
			all = append(all, fmt.Sprint(p.MAC, p.IP, p.NetworkID, p.SecurityGroups))
		}
		return all
	}
	write(func(kind team.Kind, name, selector, rest string) string {
		return teamYAML(kind, name, "{"+selector+": {}, "+rest+"}")
	})
	l.apply("blue", vmYAML("guest", "red/shared", 1, ""), vmYAML("wired", "lan", 2, ""))
	l.converge()
	before := fmt.Sprint(ports())
	wantEqual(t, "ports with the group", strings.Count(before, "blue/open"), "2")
	backup := l.backUp()
	write(withBlankLabel)
	l.wantStatus(team.KindNetwork, "red/shared", "Invalid")
	l.restart()
	wantEqual(t, "under a new leader", ports(), before)
	l.openStore(backup)
	l.must(l.lead(engine.Store))
	l.converge()
	wantEqual(t, "after a restore", ports(), before)
}

func TestABlankLabelAdmitsNobodyNew(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", namespaceYAML("green", "{}"))
	l.apply("red", teamYAML(team.KindNetwork, "shared", "{cidr: 10.9.0.0/24, "+inBlue+"}"), vmYAML("owner", "shared", 1, ""))
	l.apply("blue", vmYAML("guest", "red/shared", 2, ""))
	l.apply("red", withBlankLabel(team.KindNetwork, "shared", "namespaceSelector", "cidr: 10.9.0.0/24"),
		withBlankLabel(team.KindSecurityGroup, "open", "vmSelector", "ingress: [{}]"))
	l.apply("green", vmYAML("stranger", "red/shared", 3, ""))
	l.has(model.KindPort, macOf(1), macOf(2))
	l.wantStatus(team.KindNetwork, "red/shared", "Invalid", "namespaceSelector.matchLabels.a has no value")
	l.wantStatus(team.KindSecurityGroup, "red/open", "Invalid", "vmSelector.matchLabels.a has no value")
	wantEqual(t, "the VM has the group", slices.Contains(l.port("red", "owner").SecurityGroups, "red/open"), "false")
}

func TestAListBeyondTheClustersLimitHoldsUpNoVM(t *testing.T) {
	l := newTeamLab(t)
	rule := model.FirewallRule{Direction: "egress", RemoteIPPrefix: netip.MustParsePrefix("192.0.2.0/24")}
	for i := range model.MaxClusterFirewallPrefixes / model.MaxFirewallPrefixes {
		l.byREST(&model.FirewallPolicy{Name: fmt.Sprint(i), Action: model.FirewallDeny, Rules: slices.Repeat([]model.FirewallRule{rule}, model.MaxFirewallPrefixes-i)})
	}
	list := func(n int) string {
		cidrs := strings.Repeat("10.0.0.0/8, ", n-1) + "'fd00::/8'"
		return teamYAML(team.KindFirewallPolicy, "p", "{priority: 1, action: Deny, "+inBlue+", egress: [{cidrs: ["+cidrs+"], except: ['fd00::/9']}]}")
	}
	l.apply("", list(8))
	l.populate("blue", 1)
	l.wantPolicies("blue", "db-1", "[]")
	l.wantStatus(team.KindFirewallPolicy, "p", `"reason":"Invalid"`, "40001 prefixes")
	l.apply("", list(7))
	l.wantPolicies("blue", "db-1", "[p]")
	p := l.db.Snapshot().FirewallPolicy("p")
	wantEqual(t, "the policy", []any{p.FromCIDRs, p.Rules[0].Except, p.Rules[6].Except}, "[true [] [fd00::/9]]")
}

func TestASelectorWithOneBlankHalfWorks(t *testing.T) {
	l := newTeamLab(t)
	l.apply("red", teamYAML(team.KindNetwork, "shared", "{cidr: 10.9.0.0/24, namespaceSelector: {matchLabels: null, matchExpressions: [{key: none, operator: DoesNotExist}]}}"))
	const selector = "vmSelector: {matchLabels: {app: web}, matchExpressions: null}"
	l.apply("", denyYAML("p", everywhere+", "+selector, 25))
	l.apply("blue", teamYAML(team.KindSecurityGroup, "web", "{ingress: [], egress: [], "+selector+"}"),
		guest{name: "web", network: "red/shared", meta: webLabel}.machine(), guest{name: "db", network: "red/shared"}.machine())
	wantEqual(t, "the groups of the selected VM", l.port("blue", "web").SecurityGroups, "[blue/web]")
	l.wantPolicies("blue", "web", "[p]")
	l.wantPolicies("blue", "db", "[]")
}

func TestManyWarningsHideNoInvalidBlank(t *testing.T) {
	l := newTeamLab(t)
	rules := strings.Repeat("{protocol: TCP, port: 25, endPort: null}, ", 60) + "{cidr: null}"
	l.apply("", teamYAML(team.KindFirewallPolicy, "p", "{priority: 1, action: Allow, namespaceSelector: {}, egress: ["+rules+"]}"))
	l.wantStatus(team.KindFirewallPolicy, "p", "Invalid", "egress[60].cidr has no value")
}
