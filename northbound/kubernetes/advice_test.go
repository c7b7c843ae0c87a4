package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/team"
	"kvnet/northbound/kubernetes/internal/warning"
)

func TestOnlyAVMThatDoesNotRunIsAwaited(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}"))
	g := guest{name: "web", network: "app"}
	for _, step := range []struct {
		manifest string
		awaited  bool
	}{
		{g.machine(), true}, {g.instance("phase: Scheduling"), true}, {g.instance("phase: Running, nodeName: w1"), false}, {g.instance("phase: Succeeded"), true},
	} {
		l.apply("blue", step.manifest)
		ports := l.latest().PortsOf(l.latest().VM("blue/web"))
		if len(ports) != 1 || awaitsVM(l.latest(), ports[0]) != step.awaited {
			t.Errorf("%s: %d ports, want one that is awaited: %t", step.manifest, len(ports), step.awaited)
		}
	}
}

func TestAVMWithTwoDefaultRoutesGetsOneEvent(t *testing.T) {
	l := newTeamLab(t)
	advised := func() (names []string) {
		for _, e := range l.session.events.Queued() {
			if e.Reason == diagnosis.SeveralDefaultRoutes.Name {
				names = append(names, e.Name)
			}
		}
		return names
	}
	const machine = `{kind: VirtualMachine, metadata: {name: %s}, spec: {template: {metadata: {annotations: {%s}}, spec: {
  domain: {devices: {interfaces: [{name: a}, {name: b}]}}, networks: [{name: a, multus: {networkName: app}}, {name: b, multus: {networkName: db}}]}}}}`
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}"), teamYAML(team.KindNetwork, "db", "{cidr: 10.20.0.0/24, defaultRoute: false}"))
	l.apply("blue", fmt.Sprintf(machine, "both", ""), fmt.Sprintf(machine, "aware", warning.IgnoreAnnotation+": "+diagnosis.SeveralDefaultRoutes.Name),
		guest{name: "single", network: "app", podNetwork: true}.machine())
	wantEqual(t, "with one default route", advised(), "[]")
	l.apply("blue", teamYAML(team.KindNetwork, "db", "{cidr: 10.20.0.0/24}"))
	l.apply("blue", teamYAML(team.KindRouter, "edge", "{networks: [app, db]}"))
	wantEqual(t, "with two", advised(), "[both]")
}

func TestARouterWithoutExternalSaysSo(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}"))
	for spec, want := range map[string]bool{"{networks: [app]}": true, "{networks: [app], external: outside}": false} {
		l.apply("blue", teamYAML(team.KindRouter, "edge", spec))
		if status := l.status(team.KindRouter, "blue/edge"); strings.Contains(status, "it has no external") != want {
			t.Errorf("%s: %s", spec, status)
		}
	}
}

func TestAServiceWarnsOfGroupsThatAdmitNoneOfItsClients(t *testing.T) {
	const (
		internal  = `kvnet.io/internal: "true"`
		preserved = internal + `, kvnet.io/preserve-client-address: "true"`
		ranges    = ", loadBalancerSourceRanges: [192.0.2.0/24]"
	)
	l := newTeamLab(t)
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}"), teamYAML(team.KindRouter, "edge", "{networks: [app], external: outside}"),
		instanceYAML("web-1", "app", "02:00:00:00:00:01", true, webLabel))
	for _, c := range []struct{ annotations, spec, peer, want string }{
		{"", "", "", ""},
		{"", "", "cidr: 198.51.100.0/24", ""},
		{"", "", "network: app", "their cidr"},
		{"", "", "securityGroup: web", "their cidr"},
		{"", ranges, "cidr: 192.0.2.128/25", ""},
		{"", ranges, "cidr: 198.51.100.0/24", "loadBalancerSourceRanges"},
		{internal, "", "network: app", ""},
		{internal, "", "securityGroup: web", "gateway address 10.10.0.1"},
		{internal, "", "cidr: 10.10.0.9/32", "gateway address 10.10.0.1"},
		{preserved, "", "securityGroup: web", ""},
	} {
		l.apply("blue", serviceYAML("web", c.annotations, "selector: {app: web}, ports: [{port: 80}]"+c.spec),
			teamYAML(team.KindSecurityGroup, "web", "{vmSelector: {}, ingress: [{protocol: TCP, port: 80, "+c.peer+"}]}"))
		got := strings.Join(l.teams.outcomes[team.Ref{Kind: team.KindService, Namespace: "blue", Name: "web"}].warnings.Texts(), "; ")
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestTeamsHearOfValuesThatCannotWork(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}"), teamYAML(team.KindRouter, "edge", "{networks: [app]}"),
		instanceYAML("web-1", "app", "02:00:00:00:00:01", true, webLabel))
	for _, c := range []struct {
		kind       team.Kind
		spec, want string
	}{
		{team.KindNetwork, "{cidr: 10.10.0.0/24, dnsServers: [127.0.0.53]}", "is no other machine"},
		{team.KindNetwork, "{cidr: 10.10.0.0/24, dnsDomain: none}", "is read as a domain"},
		{team.KindNetwork, `{cidr: 10.10.0.0/24, dnsDomain: "", dnsServers: [10.10.0.1]}`, "which resolves no names"},
		{team.KindSecurityGroup, "{vmSelector: {}, egress: [{cidr: 0.0.0.0/32}]}", "egress[0].cidr 0.0.0.0/32 matches no host"},
	} {
		l.apply("blue", teamYAML(c.kind, "app", c.spec))
		if status := l.status(c.kind, "blue/app"); !strings.Contains(status, c.want) {
			t.Errorf("%s: %s, want %q", c.spec, status, c.want)
		}
	}
}

func TestAVMHearsOfACardMeshOrBindingThatDoesNotFitItsNetwork(t *testing.T) {
	const (
		ingress  = "clusterIngress: true"
		injected = "istio-injection: enabled"
		ambient  = "istio.io/dataplane-mode: ambient"
		instance = `{kind: VirtualMachineInstance, metadata: {name: vm, %s}, spec: {
  domain: {devices: {interfaces: [{name: a, %s}, %s]}}, networks: [{name: a, multus: {networkName: app}}, %s]}}`
	)
	l := newTeamLab(t)
	for _, c := range []struct{ network, namespace, meta, card, binding, want string }{
		{network: "mtu: 1400", card: "model: rtl8139", want: "the MTU of 1400"},
		{network: "mtu: 1400", card: "model: virtio"},
		{network: "mtu: 1500", card: "model: e1000e"},
		{network: ingress},
		{namespace: injected},
		{network: ingress, namespace: injected, want: "Istio's sidecar"},
		{network: ingress, namespace: "istio.io/rev: stable", want: "Istio's sidecar"},
		{network: ingress, namespace: injected, meta: "annotations: {sidecar.istio.io/inject: 'false'}"},
		{network: ingress, namespace: injected, binding: "masquerade: {}"},
		{network: ingress, namespace: ambient, want: "ambient mode"},
		{network: ingress, namespace: ambient, meta: "labels: {istio.io/dataplane-mode: none}"},
		{network: ingress, meta: "annotations: {linkerd.io/inject: enabled}", want: "Linkerd"},
		{network: ingress, binding: "binding: {name: passt}", want: "the binding passt"},
		{network: ingress, binding: "passtBinding: {}", want: "the binding passt"},
		{binding: "passtBinding: {}"},
	} {
		var podInterface, podNetwork string
		if c.binding != "" {
			podInterface = "{name: pod, " + c.binding + "}"
			podNetwork = "{name: pod, pod: {}}"
		}
		l.apply("", "{apiVersion: v1, kind: Namespace, metadata: {name: blue, labels: {"+c.namespace+"}}}")
		l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24, "+c.network+"}"), fmt.Sprintf(instance, c.meta, c.card, podInterface, podNetwork))
		events := vmAdvice(l.latest(), l.latest().VM("blue/vm"))
		if (len(events) == 0) != (c.want == "") || !strings.Contains(fmt.Sprint(events), c.want) {
			t.Errorf("%+v: %v", c, events)
		}
	}
}

func TestOnlyARunningGuestIsToldToRenewAChangedAddress(t *testing.T) {
	const running = "phase: Running, nodeName: w1, activePods: {source: w1}"
	const mac = `macAddress: "02:00:00:00:00:01"`
	web := guest{name: "web", network: "app", iface: mac}
	for name, change := range map[string]string{
		"gateway and prefix": teamYAML(team.KindNetwork, "app", "{cidr: 10.30.0.0/24}"),
		"networkName":        guest{name: "web", network: "db", iface: mac}.instance("phase: Running, nodeName: w2, activePods: {target: w2}"),
	} {
		l := newTeamLab(t)
		l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}"), teamYAML(team.KindNetwork, "db", "{cidr: 10.20.0.0/24}"),
			web.machine(), guest{name: "stopped", network: "app"}.machine(), web.instance(running))
		former := l.port("blue", "web").IP.String()
		l.apply("blue", change)
		var told []string
		for _, e := range l.session.events.Queued() {
			if strings.Contains(e.Text, "renew its DHCP lease") {
				told = append(told, fmt.Sprintf("%s %t", e.Name, strings.Contains(e.Text, former)))
			}
		}
		wantEqual(t, name, told, "[web true]")
	}
}
