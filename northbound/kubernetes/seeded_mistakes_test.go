package kubernetes

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"kvnet/internal/test/testseed"
	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// The mistakes that any kind can have. All others are merge patches.
const (
	heldByFinalizer  = "metadata: {deletionTimestamp: '2026-01-15T12:00:00Z'}"
	withItsNamespace = "its namespace is being deleted"
	ofTeamsNetwork   = "spec: {internal+: [blue/app]}" // a mistake only while that exists
)

func lastApplied(spec string) string {
	return `metadata: {annotations: {kubectl.kubernetes.io/last-applied-configuration: '{"spec":` + spec + `}'}}`
}

// seededMistakes returns the ways in which an edit makes an object invalid, or is refused in part or whole.
func seededMistakes() map[*source.Kind][]string {
	const (
		badSelector = "{matchLabels: {'not a key': x}}"
		badEntry    = "{router: lab, key: 4f9c27d1, cidrs: [10.70.0.0/16, 10.70.1.0/24]}"
		badVM       = "{annotations: {interfaces: '{'}}"
	)
	ofNetworks := []string{
		"spec: {pool: {start: 10.10.0.9, end: 10.10.0.2}}", "spec: {mtu: typo}", "spec: {bandwidth: {egress: typo}}",
		"spec: {namespaceSelector: " + badSelector + "}", lastApplied(`{"namespaceSelector":{"matchLabels":{"a":null}}}`),
	}
	return map[*source.Kind][]string{
		source.TeamKinds[team.KindNetwork]: append(ofNetworks, "spec: {plain: true}", "spec: {ipv4Mode: External, namespaceSelector: {}}"),
		source.TeamKinds[team.KindProviderNetwork]: append(slices.Clone(ofNetworks),
			"spec: {grantedMacs: typo}", "spec: {routedPrefixes: [typo]}", "spec: {grantedAddresses: [10.0.0.1/8]}", "spec: {allowedPrefixes: [typo]}"),
		teamRouters: {
			"spec: {externalAddress: typo}", "spec: {externalAddress: 'fd00::1'}", "spec: {peerings+: [" + badEntry + "]}", "spec: {peerings+: [{cidrs: typo}]}",
			"spec: {peerings: typo}", "spec: {networks+: [a/b]}", "spec: {networks+: [" + repeat(model.MaxRouterNetworks, named) + "]}",
			"spec: {routes+: [{destination: 10.98.0.1/24, nextHop: 10.10.0.9}]}", "spec: {routes: [{destination: 10.99.0.0/24, nextHop: 10.98.0.9}]}",
		},
		source.TeamKinds[team.KindFloatingIP]: {"spec: {vm: a/b}", "spec: {externalAddress: typo}"},
		source.TeamKinds[team.KindSecurityGroup]: {
			"spec: {vmSelector: " + badSelector + "}", lastApplied(`{"vmSelector":{"matchLabels":{"a":null}}}`), "spec: {log: typo}", "spec: {ingress+: [{port: 22}]}",
			"spec: {ingress+: [{protocol: TCP, port: 22, cidr: null}]}", "spec: {ingress+: [{protocol: TCP, port: null}]}", "spec: {ingress+: [{cluster: false}]}",
			"spec: {ingress+: [" + repeat(2*model.MaxSecurityGroupRules, port) + "]}",
		},
		source.TeamKinds[team.KindService]: {
			"metadata: {annotations: {kvnet.io/internal: typo}}", "metadata: {annotations: {kvnet.io/health-check: typo}}",
			"metadata: {annotations: {kvnet.io/network: a/b}}",
		},
		source.FirewallPolicies: {
			"spec: {namespaceSelector: " + badSelector + "}", "spec: {priority: typo}", "spec: {egress+: [{cidrs: [typo]}]}", "spec: {egress+: [{cidr: null}]}",
		},
		source.EVPNInstances:      {"spec: {vni: 0}", "spec: {routedPrefixes: [typo]}", "spec: {routeTargets: [typo]}"},
		source.Instances:          {"metadata: " + badVM, "metadata: {annotations: {securityGroups: typo}}"},
		source.Machines:           {"spec: {template: {metadata: " + badVM + "}}"},
		source.NetworkDefinitions: {"metadata: {annotations: {network-config: typo}}"},
		source.Nodes:              {"metadata: {annotations: {sonaproject.github.io/data-ip: typo}}"},
		source.Routers:            {"spec: {mac: typo}", "spec: {peerings+: [" + badEntry + "]}", ofTeamsNetwork},
		source.FloatingIPs:        {"spec: {floatingIp: typo}"},
		source.LoadBalancers:      {"spec: {vip: typo}"},
		source.SecurityGroups:     {"spec: {rules+: [{}]}", "spec: {rules+: [{id: blank, securityGroupId: o, direction: ingress, remoteIpPrefix: null}]}"},
		source.SecurityGroupRules: {"spec: {portRangeMax: -1}", "spec: {protocol: null}"},

		source.EndpointSlices: nil, // one that cannot be read has no endpoints
		source.Namespaces:     nil, // only as withItsNamespace
		source.Pods:           nil, // their annotation counts only before they run
		source.PortViews:      nil, // kvnet writes these two
		source.ProviderViews:  nil,
	}
}

// merge applies a patch. A key that ends in + appends to a list, and a null stays.
func merge(object, patch map[string]any) {
	for key, value := range patch {
		part, isPart := value.(map[string]any)
		present, hasPart := object[key].(map[string]any)
		switch name, appends := strings.CutSuffix(key, "+"); {
		case appends:
			list, _ := object[name].([]any)
			object[name] = append(list, value.([]any)...)
		case isPart && hasPart:
			merge(present, part)
		default:
			object[key] = value
		}
	}
}

// applyWithMistake writes a manifest with a mistake, and returns the function that writes it as it was meant.
func (l *seededLab) applyWithMistake(namespace, manifest, mistake string) (correct func()) {
	if mistake == withItsNamespace {
		living := namespaceYAML(namespace, asJSONText(l.t, l.latest().At(source.Namespaces, namespace).Labels))
		l.apply("", beingDeleted(living))
		l.apply(namespace, manifest)
		return func() { l.apply("", living) }
	}
	var object, patch map[string]any
	l.must(yaml.Unmarshal([]byte(manifest), &object))
	l.must(yaml.Unmarshal([]byte(mistake), &patch))
	merge(object, patch)
	if namespace != "" {
		merge(object, map[string]any{"metadata": map[string]any{"namespace": namespace}})
	}
	l.apply("", asJSONText(l.t, object))
	return func() { l.apply(namespace, manifest) }
}

func asJSONText(t testing.TB, value any) string {
	text, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// drawEdit returns two valid versions of an object of a kind.
func (l *seededLab) drawEdit(kind *source.Kind) (namespace, old, next string) {
	var first *source.Object
	for {
		in, text := l.draw(l.random.IntN(2) == 0)
		switch o := manifestIn(l.t, in, text)[0]; {
		case o.Kind != kind || o.Err != nil:
		case first == nil:
			first, namespace, old = o, in, text
		case o.Path() == first.Path():
			return namespace, old, text
		}
	}
}

func (l *seededLab) admitted() admitted {
	l.converge()
	return admittedBy(l.db.Snapshot().View)
}

// An invalid object is a mixture of what is stored and of what can be read of its spec. That must admit nothing which
// neither the old spec nor the corrected new one admits. A peer gets only what both offer, and its prefixes stay inside.
func TestNoMistakeAdmitsMoreThanTheOldAndTheNewSpec(t *testing.T) {
	rounds := 40
	if testing.Short() {
		rounds = 2
	}
	l, all := newSeededLab(t, testseed.Get(t)), seededMistakes()
	for range rounds {
		l.peerTeams()
		for _, kind := range source.Kinds {
			mistakes, listed := all[kind]
			if !listed {
				t.Fatalf("seededMistakes lacks %s", kind.OriginKind())
			}
			if mistakes == nil {
				continue
			}
			l.change()
			for _, mistake := range slices.Concat(mistakes, []string{heldByFinalizer, withItsNamespace}) {
				l.checkMistake(kind, mistake)
			}
		}
	}
}

func (l *seededLab) checkMistake(kind *source.Kind, mistake string) {
	namespace, old, next := l.drawEdit(kind)
	if mistake == withItsNamespace && namespace == "" {
		return
	}
	l.apply(namespace, old)
	before, routersBefore := l.admitted(), slices.Collect(l.db.Snapshot().Routers())
	if mistake == ofTeamsNetwork && l.db.Snapshot().Network("blue/app") == nil {
		return
	}
	correct := l.applyWithMistake(namespace, next, mistake)
	during := l.admitted()
	isInvalid := l.latest().At(kind, manifestIn(l.t, namespace, next)[0].Path()).Err != nil
	correct()
	after := l.admitted()

	if kind.Makes == model.KindPort {
		// A port that is kept follows the VM's labels. If the corrected request is refused, nothing shows what they admit.
		for sentence := range before {
			if port, ok := strings.CutSuffix(sentence, hasPort); ok && !after[sentence] {
				maps.DeleteFunc(during, func(other string, _ bool) bool { return strings.Contains(other, port) })
			}
		}
	}
	if kind == source.TeamKinds[team.KindService] {
		// Nor does anything show what a Service admits whose port another one has at their shared address.
		name := manifestIn(l.t, namespace, next)[0].Path()
		if lb := l.db.Snapshot().LoadBalancer(name); lb != nil && len(lb.Rules) < strings.Count(next, "{port:") {
			maps.DeleteFunc(during, func(sentence string, _ bool) bool { return strings.HasPrefix(sentence, "load balancer "+name+" ") })
		}
	}
	var faults []string
	for _, sentence := range slices.Sorted(maps.Keys(during)) {
		isOffer := kind == teamRouters && strings.HasPrefix(sentence, offeredToPeer)
		if !before[sentence] && !after[sentence] || isOffer && !after[sentence] {
			faults = append(faults, sentence)
		}
	}
	for _, r := range routersBefore {
		for _, ip := range probedAddresses {
			if sentence := leaving(r.Name, ip); isInvalid && r.PeeringFor(ip) != nil && during[sentence] {
				faults = append(faults, sentence)
			}
		}
	}
	if len(faults) > 0 {
		l.t.Fatalf("in namespace %q, the edit of\n%s\nto\n%s\nwith the mistake %.200s admits %d things, such as:\n%s",
			namespace, old, next, mistake, len(faults), strings.Join(faults[:min(len(faults), 5)], "\n"))
	}
}

// peerTeams undoes the changes that have parted blue and red.
func (l *seededLab) peerTeams() {
	for n, namespace := range seededTeams {
		l.apply(namespace, teamYAML(team.KindNetwork, "far", fmt.Sprintf("{cidr: 10.5%d.0.0/24}", n)), teamYAML(team.KindRouter, "edge",
			"{networks: [app, db, far], external: outside, peerings: [{namespace: "+seededTeams[1-n]+", router: edge, key: 4f9c27d1, cidrs: [10.50.0.0/15]}]}"))
	}
}
