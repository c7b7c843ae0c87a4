package kubernetes

import (
	"crypto/sha1"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// replay applies the instances of a recording of KubeVirt, and calls f after each.
func (l *teamLab) replay(file string, f func(raw string)) {
	text, err := os.ReadFile("../../integration/kubernetes/internal/kubevirt/testdata/" + file)
	var events []struct{ Object json.RawMessage }
	if err == nil {
		err = yaml.Unmarshal(text, &events)
	}
	if err != nil {
		l.t.Fatal(err)
	}
	for _, e := range events {
		if raw := string(e.Object); strings.Contains(raw, `"kind":"VirtualMachineInstance","metadata"`) {
			l.apply("", raw)
			f(raw)
		}
	}
}

func (l *teamLab) balancer(name string) *model.LoadBalancer {
	return l.db.Snapshot().LoadBalancer("blue/" + name)
}

// webVM is the instance web-1 in the network app, with more fields of its metadata, spec and status.
func webVM(meta, spec, status string) string {
	return fmt.Sprintf(`{kind: VirtualMachineInstance, metadata: {name: web-1, %s}, status: {nodeName: w1, %s}, spec: {
  domain: {devices: {interfaces: [{name: net, macAddress: "02:00:00:00:00:01"}]}}, networks: [{name: net, multus: {networkName: app}}], %s}}`, meta, status, spec)
}

const isReady = "conditions: [{type: Ready, status: 'True'}]"

func TestAServiceKeepsAVMExactlyWhileItsInterfaceWorks(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", example(t, "team.yaml"), serviceYAML("db", "kvnet.io/network: db", "selector: {app: web}, ports: [{port: 80}]"))
	seen := map[string]int{}
	for _, file := range []string{"3-migration.yaml", "4-hotplug.yaml", "5-link-down-and-unplug.yaml", "6-cancelled.yaml"} {
		l.replay(file, func(raw string) {
			down := strings.Contains(raw, `tate":"down"`)
			plugged := strings.Contains(raw, `"mac":"ae:39`) && !strings.Contains(raw, "absent")
			got, want := fmt.Sprint(len(l.balancer("web").Members) == 1, len(l.balancer("db").Members) == 1), fmt.Sprint(!down, plugged)
			if seen[want]++; got != want {
				t.Errorf("%s: member in app and db: %s, want %s, after\n%s", file, got, want, raw)
			}
		})
	}
	if len(seen) != 3 {
		t.Errorf("the recordings have only the cases %v", seen)
	}
}

func TestAServiceAsksForClientAddressesByAnnotation(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", example(t, "team.yaml"), webVM("uid: first, "+webLabel, "", isReady))
	want := func(annotation string, preserved bool) {
		t.Helper()
		l.apply("blue", serviceYAML("s", annotation, "selector: {app: web}, ports: [{port: 80}]"))
		if got := l.balancer("s").PreserveClientAddress; got != preserved {
			t.Errorf("%q: preserveClientAddress is %t", annotation, got)
		}
	}
	want("", false)
	want("kvnet.io/preserve-client-address: 'true'", true)
	want("kvnet.io/preserve-client-address: maybe", true)
	l.wantStatus(team.KindService, "blue/s", "kvnet.io/preserve-client-address must be true or false")
	want("kvnet.io/preserve-client-address: 'false'", false)
}

func TestWhichServicesHaveAHealthCheck(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", example(t, "team.yaml"), webVM("uid: first, "+webLabel, "", isReady))
	const tcp, udp = "[{port: 53, protocol: UDP}, {port: 80, targetPort: 8080}]", "[{port: 53, protocol: UDP}]"
	want := func(annotation, ports string, checked bool, instance string) {
		t.Helper()
		if annotation != "" {
			annotation = "kvnet.io/health-check: '" + annotation + "'"
		}
		l.apply("blue", serviceYAML("s", annotation, "selector: {app: web}, ports: "+ports))
		lb := l.balancer("s")
		if got := lb.Instances[l.port("blue", "web-1").IP]; (lb.HealthCheck != nil) != checked || got != instance || checked && *lb.Checks().Port != 8080 {
			t.Errorf("%q with %s: check %+v of instance %q, want %v, %q", annotation, ports, lb.HealthCheck, got, checked, instance)
		}
	}
	want("", tcp, true, "first")
	want("maybe", tcp, true, "first")
	l.wantStatus(team.KindService, "blue/s", "kvnet.io/health-check must be true or false")
	want("false", tcp, false, "")
	want("true", udp, false, "")
	l.refused(l.events(), "the check needs a TCP port")
	want("", tcp, true, "") // a member that is in use does not wait
	l.apply("blue", webVM("uid: first, "+webLabel, "", ""))
	l.apply("blue", webVM("uid: second, "+webLabel, "", isReady))
	want("", tcp, true, "second")
	l.apply("blue", webVM("uid: third, "+webLabel, "", isReady)) // as a new leader sees a restart
	want("", tcp, true, "third")

	earlier := *l.balancer("s")
	earlier.HealthCheck, earlier.Instances, earlier.CheckedByDefault = nil, nil, false
	l.byREST(&earlier)
	want("", tcp, false, "")
	want("true", tcp, true, "")
	want("", tcp, false, "")
}

func TestSelectorsSeeTheLabelsOfTheLauncherPod(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", example(t, "team.yaml"))
	for _, c := range []struct{ meta, spec, selector string }{
		{"", "", "vm.kubevirt.io/name: web-1, vmi.kubevirt.io/id: web-1, kubevirt.io: virt-launcher"},
		{"uid: u1", "hostname: shop", "vm.kubevirt.io/name: shop, vmi.kubevirt.io/id: web-1, kubevirt.io/created-by: u1"},
		{"labels: {app: a, vm.kubevirt.io/name: own}", "", "app: a, vm.kubevirt.io/name: web-1"},
		{"labels: {app: a, vm.kubevirt.io/name: own}", "", "app: a, vm.kubevirt.io/name: own"},
	} {
		l.apply("blue", webVM(c.meta, c.spec, isReady), serviceYAML("s", "", "ports: [{port: 80}], selector: {"+c.selector+"}"),
			teamYAML(team.KindSecurityGroup, "g", "{egress: [], vmSelector: {matchLabels: {"+c.selector+"}}}"))
		if groups, members := l.port("blue", "web-1").SecurityGroups, l.balancer("s").Members; !slices.Contains(groups, "blue/g") || len(members) != 1 {
			t.Errorf("%+v: groups %v, members %v", c, groups, members)
		}
	}

	long := strings.Repeat("a", 70) + ".b"
	labels := one(t, "{kind: VirtualMachine, metadata: {name: "+long+"}, spec: {template: {}}}").VM.Labels.Pod
	if id := fmt.Sprintf("%s-%x", long[:54], sha1.Sum([]byte(long)))[:63]; labels["vmi.kubevirt.io/id"] != id || labels["vm.kubevirt.io/name"] != long[:63] {
		t.Errorf("labels of a stopped VM with a long name: %v", labels)
	}
}

func TestASelectorThatMatchesNothingSaysSo(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", example(t, "team.yaml"), instanceYAML("db-1", "db", "02:00:00:00:00:02", true, "labels: {app: db}"),
		teamYAML(team.KindSecurityGroup, "db", "{vmSelector: {matchLabels: {app: db}}, ingress: [{securityGroup: web}]}"))
	says := func(want bool) {
		t.Helper()
		for _, status := range []string{l.status(team.KindSecurityGroup, "blue/web"), l.status(team.KindSecurityGroup, "blue/db"), l.status(team.KindService, "blue/web")} {
			if strings.Contains(status, "selects no VM") != want {
				t.Errorf("%s, want the warning: %v", status, want)
			}
		}
	}
	says(true)
	l.wantStatus(team.KindSecurityGroup, "blue/db", `"status":"True"`, "ingress[0] allows nothing")
	l.apply("blue", webVM(webLabel, "", ""))
	says(false)
	l.apply("blue", webVM("", "", ""))
	says(true)
}

func TestTheFloatingIPOfAStoppedVMWaitsForIt(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", example(t, "team.yaml"), "{kind: VirtualMachine, metadata: {name: web-1}, spec: {template: {spec: {"+
		"domain: {devices: {interfaces: [{name: net}]}}, networks: [{name: net, multus: {networkName: app}}]}}}}")
	waits := func(when string, want bool) {
		t.Helper()
		if status := l.status(team.KindFloatingIP, "blue/web-1"); strings.Contains(status, "waits for VM blue/web-1 to run") != want {
			t.Errorf("%s: %s", when, status)
		}
	}
	l.apply("blue", webVM("", "", "phase: Running"))
	waits("running", false)
	l.apply("blue", webVM("", "", "phase: Succeeded"))
	waits("shut down", true)
	l.delete(source.Instances, "blue/web-1")
	waits("stopped", true)
}

func TestAFloatingIPWaitsForTheLinkOfItsVM(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", example(t, "team.yaml"))
	for link, want := range map[string]bool{"up": false, "down": true} {
		l.apply("blue", webVM("", "", "phase: Running, interfaces: [{name: net, linkState: "+link+"}]"))
		if status := l.status(team.KindFloatingIP, "blue/web-1"); strings.Contains(status, "the link of interface net") != want {
			t.Errorf("link %s: %s", link, status)
		}
	}
}

func TestAServiceWarnsOfATargetPortThatNoGroupAllows(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	for ingress, closed := range map[string]bool{
		"{protocol: TCP, port: 80}": true, "{protocol: UDP, port: 8080}": true, "{protocol: ICMP}": true, "": true,
		"{protocol: TCP, port: 8000, endPort: 9000}": false, "{protocol: TCP}": false, "{cidr: 192.0.2.0/24}": false,
	} {
		l.apply("blue", teamYAML(team.KindSecurityGroup, "web", "{vmSelector: {matchLabels: {app: web}}, ingress: ["+ingress+"]}"))
		warnings := l.teams.outcomes[team.Ref{Kind: team.KindService, Namespace: "blue", Name: "web"}].warnings.Texts()
		if slices.Contains(warnings, "no SecurityGroup of VM web-1 allows the target port, TCP 8080 [ClosedTargetPort]") != closed {
			t.Errorf("ingress [%s]: %q", ingress, warnings)
		}
	}
}

func TestAServiceNeedsNoGroupForATargetPortThatAPolicyOpensToAll(t *testing.T) {
	for name, group := range map[string]string{"a closed group": "{vmSelector: {}, ingress: []}", "the default rules": "{vmSelector: {}, egress: [{}]}"} {
		t.Run(name, func(t *testing.T) {
			l := newTeamLab(t)
			l.populate("blue", 1)
			l.apply("blue", teamYAML(team.KindSecurityGroup, "web", group))
			for _, c := range []struct {
				policy string
				warns  bool
			}{
				{"action: Allow, ingress: [{protocol: TCP, port: 8080}]", false},
				{"action: Allow, ingress: [{protocol: TCP, port: 80}]", true},
				{"action: Allow, ingress: [{cidr: 192.0.2.7/32}]", true},
				{"action: Allow, ingress: [{cidr: '::/0'}]", true},
				{"action: Allow, egress: [{}]", true},
				{"action: Allow, ingress: [{}]", false},
				{"action: Pass, ingress: [{}]", true},
			} {
				l.apply("", teamYAML(team.KindFirewallPolicy, "open", "{priority: 1, namespaceSelector: {}, "+c.policy+"}"))
				warnings := l.teams.outcomes[team.Ref{Kind: team.KindService, Namespace: "blue", Name: "web"}].warnings.Texts()
				if strings.Contains(strings.Join(warnings, " "), "[ClosedTargetPort]") != c.warns {
					t.Errorf("%s: %q", c.policy, warnings)
				}
			}
		})
	}
}

func TestAServiceWarnsOfATargetPortThatAPolicyDeniesToAll(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	l.apply("blue", teamYAML(team.KindSecurityGroup, "web", "{vmSelector: {}, ingress: [{}]}"))
	const ssh = "priority: 1, ingress: [{protocol: TCP, port: 22}]"
	for _, c := range []struct {
		pass, deny string
		warns      bool
	}{
		{ssh, "ingress: [{}]", true},
		{ssh, "egress: [{}]", false},
		{ssh, "ingress: [{protocol: TCP, port: 8080}]", true},
		{ssh, "ingress: [{protocol: TCP, port: 80}, {protocol: UDP}]", false},
		{ssh, "ingress: [{cidr: 192.0.2.0/24}]", false},
		{ssh, "ingress: [{except: [192.0.2.0/24]}]", false},
		{"priority: 1, ingress: [{protocol: TCP, port: 22}, {protocol: TCP, port: 8080, cidr: 192.0.2.0/24}]", "ingress: [{}]", false},
		{"priority: 1, ingress: [{cidr: '2001:db8::/32'}]", "ingress: [{}]", true},
		{"priority: 5, ingress: [{}]", "ingress: [{}]", true},
	} {
		l.apply("", teamYAML(team.KindFirewallPolicy, "pass", "{action: Pass, namespaceSelector: {}, "+c.pass+"}"),
			teamYAML(team.KindFirewallPolicy, "deny", "{action: Deny, priority: 5, namespaceSelector: {}, "+c.deny+"}"))
		warnings := l.teams.outcomes[team.Ref{Kind: team.KindService, Namespace: "blue", Name: "web"}].warnings.Texts()
		if strings.Contains(strings.Join(warnings, " "), "denies the target port of VM web-1, TCP 8080, to all IPv4 clients") != c.warns {
			t.Errorf("Pass {%s}, Deny {%s}: %q", c.pass, c.deny, warnings)
		}
	}
}

func TestAVMWithTheMACOfAnotherTeamIsUnboundAndLearnsNoName(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	l.apply("red", example(t, "team.yaml"), instanceYAML("thief", "app", "02:00:00:00:02:09", true, ""))
	l.apply("red", strings.Replace(instanceYAML("thief", "app", "02:00:00:00:01:03", true, ""), "nodeName", "phase: Running, nodeName", 1))
	if events := l.events(); !strings.Contains(events, "is in use by a VM in another namespace") || strings.Contains(events, "blue/db-1") {
		t.Errorf("events: %s", events)
	}
	if port := l.shownPort("red/thief.net"); !strings.Contains(port, "Unbound") {
		t.Errorf("port: %s", port)
	}
}

func TestAFinishedPodIsNotTakenForTheCurrentOne(t *testing.T) {
	c := withNetworks(t)
	const away = "nodeName: w1, activePods: {first: w2, second: w1}, migrationState: {sourceNode: w2, targetNode: w1, completed: true}"
	c.refused(c.apply(webWith(t, "default", "office", away)))
	if hosts := webWith(t, "default", "office", away).VM.Hosts(); !slices.Equal(hosts, []string{"w1"}) {
		t.Errorf("hosts %v", hosts)
	}
	const back = "nodeName: w1, activePods: {first: w2, second: w1, third: w2}, migrationState: {targetNode: w2, targetNodeDomainReadyTimestamp: now"
	for _, status := range []string{away, back + ", failed: true}"} {
		c.refused(c.apply(webWith(t, "default", "tenant-a", status)), "takes effect when the VM migrates")
	}
	c.refused(c.apply(webWith(t, "default", "tenant-a", back+"}")))
	if got := c.ports("web"); !strings.HasPrefix(got, "tenant-a ") || !strings.HasSuffix(got, "w2") {
		t.Errorf("ports %s", got)
	}
}

func TestTheVMsOfAMigrationBetweenNamespacesShareAMAC(t *testing.T) {
	for name, receiverMAC := range map[string]string{"in the spec": macOf(1), "reported late": ""} {
		t.Run(name, func(t *testing.T) {
			c := withNetworks(t)
			const onW1, onW2 = "nodeName: w1, activePods: {source: w1}", "nodeName: w2, activePods: {target: w2}"
			sender, receiver := webWith(t, "blue", "default/office", onW1), webWith(t, "green", "default/office", "phase: WaitingForSync")
			early := func(o *source.Object) *source.Object {
				o.VM.Interfaces[0].MAC, _ = model.ParseMAC(receiverMAC)
				return o
			}
			halted := machine(sender)
			halted.VM.Interfaces[0].MAC = sender.VM.Interfaces[0].MAC
			c.refused(c.apply(halted, sender))
			c.refused(c.apply(early(receiver)))
			for _, step := range []struct{ state, node string }{{"", "w1"}, {", targetNodeDomainReadyTimestamp: now", "w2"}, {", completed: true", "w2"}} {
				state := fmt.Sprintf(", migrationState: {targetNode: w2, targetState: {virtualMachineInstanceUID: %q}%s}", receiver.UID, step.state)
				c.refused(c.apply(withStatus(t, sender, onW1+state), early(withStatus(t, receiver, onW2+state))))
				if p := c.db.Snapshot().PortByKey(macOf(1)); !slices.Contains(p.InterfaceIDs, "target/"+defaults.HashedInterfaceName("i")) || !strings.HasSuffix(c.ports("web"), step.node) {
					t.Errorf("after %q: %+v", step.state, p)
				}
				if strings.Contains(state, "completed") {
					c.refused(c.apply(withStatus(t, receiver, "phase: Running, "+onW2+state)))
				}
			}
			c.refused(c.delete(sender))
			c.refused(c.apply(sender), "is in use by VM") // started again, it is in conflict
		})
	}
}
