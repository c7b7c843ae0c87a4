package kubernetes

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
)

// onEachKubernetes runs a test with each API server that ./versions lists. -short leaves the oldest and the newest.
// If KUBERNETES is set, only that version runs.
func onEachKubernetes(t *testing.T, test func(*testing.T)) {
	needAPIServer(t)
	out, err := exec.CommandContext(t.Context(), "./versions").Output()
	requireNil(t, err)
	versions := strings.Fields(cmp.Or(os.Getenv("KUBERNETES"), string(out)))
	for i, version := range versions {
		t.Run(version, func(t *testing.T) {
			harness.LongUnless(t, i == 0 || i == len(versions)-1)
			t.Setenv("KUBERNETES", version)
			test(t)
		})
	}
}

// requiredVersion returns the version that a go.mod requires of a module of Kubernetes, without its major number.
func requiredVersion(t *testing.T, goMod, module string) (minor, patch string) {
	t.Helper()
	text, err := os.ReadFile(goMod)
	requireNil(t, err)
	match := regexp.MustCompile(`(?m)^(?:require)?\s*` + regexp.QuoteMeta(module) + ` v\d\.(\d+)\.(\S+)`).FindStringSubmatch(string(text))
	if match == nil {
		t.Fatalf("%s does not require %s", goMod, module)
	}
	return match[1], match[2]
}

func TestTheCompiledAPIServerMatchesClientGo(t *testing.T) {
	const goMod = "kube-apiserver/go.mod"
	client, _ := requiredVersion(t, "../../go.mod", "k8s.io/client-go")
	minor, patch := requiredVersion(t, goMod, "k8s.io/kubernetes")
	if minor != client {
		t.Fatalf("client-go is for Kubernetes 1.%s, but %s has 1.%s. Update it as its comment says", client, goMod, minor)
	}

	// The binary reports the version of k8s.io/kubernetes, but most of its code is in the replaced libraries.
	text, err := os.ReadFile(goMod)
	requireNil(t, err)
	want := "v0." + minor + "." + patch
	for _, replacement := range regexp.MustCompile(`=> (\S+) (\S+)`).FindAllStringSubmatch(string(text), -1) {
		if replacement[2] != want {
			t.Errorf("%s replaces %s with %s, want %s", goMod, replacement[1], replacement[2], want)
		}
	}
}

// newEmptyWorld is an API server with the namespace kvnet, and without kvnet.
func newEmptyWorld(t *testing.T) *world {
	w := startAPIServer(harness.Context(t, 10*time.Minute), t)
	w.sh("kubectl create namespace kvnet; kubectl delete crd $(kubectl get crd -o name | grep -oP '/\\K(floatingips|loadbalancers|securitygroup|virtualrouters).*')")
	w.kubectlWith("create", `{apiVersion: v1, kind: Node, metadata: {name: cp1, labels: {node-role.kubernetes.io/control-plane: ""}},
		status: {addresses: [{type: InternalIP, address: 127.0.0.1}]}}`)
	return w
}

// releasedChart returns the directory of a release's chart. The version may be "last".
func (w *world) releasedChart(version string) string {
	dir := w.t.TempDir()
	w.sh(fmt.Sprintf(`cd ../..; commit=$(awk -v version=%s '/^[0-9a-f]/ && ($2 == version || version == "last") {commit = $1} END {print commit}' integration/compat/releases.txt)
		git archive $commit deploy/chart | tar -x -C %s`, version, dir))
	return dir + "/deploy/chart"
}

const currentChart = "../../deploy/chart"

// installChart installs or upgrades all objects of a chart. No pod runs.
func (w *world) installChart(dir string) {
	w.t.Helper()
	values := "servers.nodes={cp1},openvswitch.enabled=true,nodeEgress=true,openFirewall=true"
	if dir == currentChart { // the releases install ONOS's kinds unasked
		values += ",crds.onosKinds=true"
	}
	w.sh("helm upgrade --install kvnet " + dir + " -n kvnet -f values.yaml --set '" + values + "'")
	w.prints("kubectl get knet,kpnet,krouter,kfip,ksg,kfw")
}

const applyExamples = "kubectl apply -f ../../deploy/examples/provider-network.yaml -f ../../deploy/examples/team.yaml"

// specForm is a kind with the fields that it requires.
type specForm struct{ kind, required string }

var (
	anyNetwork  = specForm{"Network", ""}
	aNetwork    = specForm{"Network", "cidr: 10.0.0.0/24, "}
	aProvider   = specForm{"ProviderNetwork", "physicalNetwork: lan, cidr: 10.0.0.0/24, namespaceSelector: {}, "}
	anEgress    = specForm{"ProviderNetwork", "physicalNetwork: kvnet-egress, external: true, cidr: 10.0.0.0/24, namespaceSelector: {}, "}
	aRouter     = specForm{"Router", ""}
	anInstance  = specForm{"EVPNInstance", "namespace: blue, "}
	aFloatingIP = specForm{"FloatingIP", ""}
	aGroup      = specForm{"SecurityGroup", "vmSelector: {}, "}
	aPolicy     = specForm{"FirewallPolicy", "priority: 1, action: Deny, namespaceSelector: {}, "}
)

// manifest puts the object's name in place of SELF.
func (f specForm) manifest(name, fields string) string {
	return teamManifest(f.kind, name, "{"+f.required+strings.ReplaceAll(fields, "SELF", name)+"}") + "\n---\n"
}

// largestRules must stay within the cost of CEL that an API server allows at run time.
var largestRules = "[" + strings.Repeat("{cidr: '::/0', except: ["+strings.Repeat("'fd00::/8',", 64)+"]},", 64) + "]"

// peerings returns the spec of a Router with entries that differ only in their router.
func peerings(count int, fields string) string {
	var entries strings.Builder
	for i := range count {
		fmt.Fprintf(&entries, "{router: r%d, %s},", i, fields)
	}
	return "networks: [a], peerings: [" + entries.String() + "]"
}

// verdicts has the refusal of each spec. Those without one are accepted.
var verdicts = []struct {
	form            specForm
	fields, refusal string
}{
	{anyNetwork, "cidr: 10.0.0.1/24", "without host bits"},
	{anyNetwork, "cidr: nonsense", "without host bits"},
	{anyNetwork, "cidr: 'fd00::/16'", "IPv4"},
	{anyNetwork, "cidr: 10.0.0.0/31", "8 to 30 bits"},
	{anyNetwork, "cidr: 198.19.0.0/16, clusterIngress: true", "overlaps cidr"},
	{anyNetwork, "mtu: 1400", "cidr is required"},
	{anyNetwork, "plain: false, gateway: 10.0.0.1", "cidr is required"},
	{anyNetwork, "plain: true, namespaceSelector: {}", "plain excludes"},
	{anyNetwork, "plain: true, gateway: 10.0.0.1", "plain excludes"},
	{anyNetwork, "plain: true, mtu: 1400, bandwidth: {egress: 10M}", ""},
	{aNetwork, "plain: true", "plain excludes"},
	{aNetwork, "plain: false", ""},
	{aNetwork, "gateway: 10.0.1.1", "spec.gateway"},
	{aNetwork, "pool: {start: 10.0.0.5, end: 10.0.1.5}", "spec.pool"},
	{aNetwork, "dnsServers: [nonsense]", "must be an IP address"},
	{aNetwork, "cidr6: 'fd00::1/64'", "of 64 bits"},
	{aNetwork, "cidr6: auto, cidr6From: outside", "excludes cidr6"},
	{aNetwork, "ipv6Mode: SLAAC", "needs cidr6 or"},
	{aNetwork, "ipv4Mode: External, namespaceSelector: {}", "excludes namespaceSelector"},
	{aNetwork, "evpn: rack", "needs a pool or ipv4Mode External"},
	{aNetwork, "evpn: rack, pool: {start: 10.0.0.5, end: 10.0.0.9}, namespaceSelector: {}", "the VNI is granted to one namespace"},
	{aNetwork, "cidr6: auto, ipv6Mode: External", "External needs evpn"},
	{aNetwork, "evpn: rack, ipv4Mode: External, cidr6: 'fd00::/64', ipv6Mode: External", ""},
	{aRouter, "networks: [a], evpn: {instance: office, cidrs: [10.77.0.1/16]}", "without host bits"},
	{aRouter, "networks: [a], evpn: {instance: office, cidrs: [10.77.0.0/16]}", ""},
	{anInstance, "vni: 8388608", "spec.vni"},
	{anInstance, "vni: 1, routeTargets: [64500]", "spec.routeTargets[0]"},
	{anInstance, "vni: 1, routedPrefixes: [10.10.0.1/16]", "without host bits"},
	{anInstance, "vni: 1, routeTargets: ['64500:1'], routedPrefixes: [10.10.0.0/16]", ""},
	{aNetwork, "namespaceSelector: {matchExpressions: [{key: a, operator: In}]}", "need values"},
	{aNetwork, "namespaceSelector: {matchLabels: {a: null}}", "has a label without a value"},
	{aNetwork, "namespaceSelector: {team: red}", "the keys are"},
	{aNetwork, "namespaceSelector: {team: red, tier: test}", "the keys are"},
	{aNetwork, "namespaceSelector: {matchLabels: {a: b}, expressions: []}", "matchExpressions"},
	{aNetwork, "namespaceSelector: {matchLabels: {a: b}, matchExpressions: null, team: red}", "the keys are"},
	{aNetwork, "gateway: 10.0.0.9, pool: {start: 10.0.0.10, end: 10.0.0.20}, cidr6: 'fd00::/64', clusterIngress: true, dnsServers: ['fd00::53']", ""},
	{aProvider, "cidr6: 'fd00::/48'", "of 64 bits"},
	{aProvider, "gatewayIp6: 'fd00::1'", "needs cidr6"},
	{aProvider, "ipv4Mode: None, cidr6: 'fd00::/64'", "None needs external: true"},
	{aProvider, "ipv4Mode: None, external: true", "and cidr6"},
	{aProvider, "ipv4Mode: None, external: true, cidr6: 'fd00::/64'", ""},
	{aProvider, "ipv4Mode: DHCP, external: true", "is for VMs"},
	{aNetwork, "ipv4Mode: None", "supported values"},
	{aProvider, "blockedPrefixes: [10.0.0.0/8]", "needs external: true"},
	{aProvider, "grantedAddresses: [10.0.0.1/28]", "without host bits"},
	{aProvider, "external: true, grantedAddresses: [10.0.0.16/28]", ""},
	{aProvider, "external: true, routedPrefixes: [10.1.0.1/16]", "without host bits"},
	{aProvider, "external: true, clusterIngress: true", "is for VMs"},
	{aProvider, "external: true, floatingPool: {start: 10.0.0.5, end: 10.0.0.9}", "must be outside cidr"},
	{aProvider, "external: true, blockedPrefixes: [0.0.0.0/0], routedPrefixes: ['fd00::/48'], floatingPool: {start: 10.1.0.5, end: 10.1.0.9}", ""},
	{aProvider, "distributedFloatingIps: true", "spec.distributedFloatingIps: Invalid value"},
	{aProvider, "distributedFloatingIps: false", ""},
	{aProvider, "external: true, distributedFloatingIps: true", ""},
	{anEgress, "distributedFloatingIps: true", "is not for the node egress"},
	{anEgress, "ipv4Mode: None, cidr6: 'fd00::/64'", "None is not for the node egress"},
	{aRouter, "networks: [red/app]", "spec.networks[0]"},
	{aRouter, "networks: [a], routeExternal: true", "needs external"},
	{aRouter, "networks: [a], routes: [{destination: 10.9.0.0/16, nextHop: 10.10.0.9}]", ""},
	{aRouter, peerings(1, "key: 4f9c27d1, cidrs: [10.50.0.0/16, 'fd00:50::/48']"), ""},
	{aRouter, peerings(1, "namespace: red.x, key: 4f9c27d1, cidrs: [10.50.0.0/16]"), "spec.peerings[0].namespace"},
	{aRouter, peerings(1, "key: short, cidrs: [10.50.0.0/16]"), "spec.peerings[0].key"},
	{aRouter, peerings(1, "key: 4f9c27d1"), "spec.peerings[0].cidrs"},
	{aRouter, peerings(1, "key: 4f9c27d1, cidrs: []"), "spec.peerings[0].cidrs"},
	{aRouter, peerings(1, "key: 4f9c27d1, cidrs: ['fd00:50::1/48']"), "without host bits"},
	{aRouter, peerings(1, "key: 4f9c27d1, cidrs: [0.0.0.0/0]"), "is a default route"},
	{aRouter, peerings(1, "key: 4f9c27d1, cidrs: ['::/0']"), "is a default route"},
	{aRouter, strings.Replace(peerings(2, "key: 4f9c27d1, cidrs: [10.50.0.0/16]"), "r1", "r0", 1), "Duplicate value"},
	{aRouter, strings.Replace(peerings(2, "key: 4f9c27d1, cidrs: [10.50.0.0/16]"), "r1", "r0, namespace: red", 1), ""},
	{aRouter, peerings(65, "key: 4f9c27d1, cidrs: [10.50.0.0/16]"), "at most 64"},
	{aRouter, peerings(64, "key: 4f9c27d1, cidrs: ["+strings.Repeat("'fd00::/8',", 5)+"]"), "256 cidrs in all"},
	{aRouter, peerings(64, "key: 4f9c27d1, cidrs: ["+strings.Repeat("'fd00::/8',", 4)+"]"), ""},
	{aRouter, "networks: [a], peerings: [{router: SELF, key: 4f9c27d1, cidrs: [10.50.0.0/16]}]", "cannot peer with itself"},
	{aRouter, "networks: [a], peerings: [{router: SELF, namespace: hub, key: 4f9c27d1, cidrs: [10.50.0.0/16]}]", ""},
	{aFloatingIP, "address: 10.0.0.1", "set either vm"},
	{aGroup, "ingress: [{port: 80}]", "port needs the protocol"},
	{aGroup, "ingress: [{port: 80, protocol: null}]", "port needs the protocol"},
	{aGroup, "ingress: [{protocol: tcp}]", "supported values"},
	{aGroup, "ingress: [{protocol: TCP, port: 81, endPort: 80}]", "not greater"},
	{aGroup, "ingress: [{cluster: true, network: app}]", "excludes cidr"},
	{aGroup, "ingress: [{cluster: true, protocol: ICMP}]", "or none"},
	{aGroup, "egress: [{cluster: true}]", "is for ingress"},
	{aGroup, "egress: [{cidr: 10.0.0.0/8, network: app}]", "at most one"},
	{aGroup, "egress: [{cidr: 'fd00::1/8'}]", "without host bits"},
	{aGroup, "ingress: [" + strings.Repeat("{},", 65) + "]", "at most 64"},
	{aGroup, "ingress: [{cidr: '::/0', protocol: TCP, port: 80, endPort: 80}, {cluster: true}]", ""},
	{aGroup, "ingress: [{peer: {namespaceSelector: {}}}]", ""},
	{aGroup, "ingress: [{peer: {}}]", "namespaceSelector"},
	{aGroup, "ingress: [{peer: {namespaceSelector: {}, vmSelector: }}]", "the keys are namespaceSelector, vmSelector"},
	{aGroup, "ingress: [{peer: {namespaceSelector: {matchLabels: {env: null}}}}]", "has a label without a value"},
	{aGroup, "ingress: [{peer: {namespaceSelector: {env: prod}}}]", "the keys are"},
	{aGroup, "ingress: [{peer: {namespaceSelector: {}}, cidr: 10.0.0.0/8}]", "excludes cidr, network, securityGroup and cluster"},
	{aPolicy, "egress: [{peer: {sameNamespace: true}}]", ""},
	{aPolicy, "egress: [{peer: {}}]", "set either namespaceSelector"},
	{aPolicy, "egress: [{peer: {namespaceSelector: {}, podSelector: {}}}]", "the keys are namespaceSelector, sameNamespace"},
	{aPolicy, "egress: [{peer: {namespaceSelector: {}}, except: [10.0.0.0/8]}]", "excludes cidr, cidrs and except"},
	{aPolicy, "log: All", "set ingress or egress"},
	{aPolicy, "egress: []", "would match nothing"},
	{aPolicy, "egress: [{}], vmSelector: null", "vmSelector has no value"},
	{aPolicy, "egress: [{ports: 25}]", "the keys are"},
	{aPolicy, "egress: [{port: 25}]", "needs the protocol"},
	{aPolicy, "egress: [{protocol: TCP, endPort: 25}]", "not greater"},
	{aPolicy, "egress: [{cidr: 10.0.0.0/8, cidrs: [10.0.0.0/8]}]", "excludes cidr"},
	{aPolicy, "egress: [{cidr: 10.0.0.0/8, except: [10.0.0.0/8]}]", "smaller prefixes"},
	{aPolicy, "egress: [{cidr: 10.0.0.0/8, except: [10.0.0.0/7]}]", "smaller prefixes"},
	{aPolicy, "egress: [{cidr: 10.0.0.0/8, except: [11.0.0.0/9]}]", "smaller prefixes"},
	{aPolicy, "egress: [{cidr: 0.0.0.0/0, except: ['fd00::/8']}]", "smaller prefixes"},
	{aPolicy, "egress: [{cidr: 0.0.0.0/0, except: [10.0.0.0/8]}, {cidr: '::/0', except: ['fd00::/8']}]", ""},
	{aPolicy, "ingress: " + largestRules + ", egress: " + largestRules, ""},
}

func TestEachKubernetesTakesTheChartAndGivesTheSameVerdicts(t *testing.T) {
	onEachKubernetes(t, func(t *testing.T) {
		w := newEmptyWorld(t)
		w.installChart(currentChart)
		// ONOS-style definitions are allowed in the chart's namespace.
		w.sh("kubectl -n kvnet apply --dry-run=server $(printf -- '-f %s\\n' ../../deploy/examples/*.yaml | grep -v kustomization)")
		w.sh("kubectl create namespace blue; " + applyExamples)
		w.checkVerdicts()
		w.checkImmutableFields()
		w.checkAdmissionPolicy()
	})
}

const (
	sameFirstAddress = "must keep its first address"
	notNarrower      = "must contain the prefix that is in effect, which is status.cidr"
)

// checkVerdicts also fails for a message of the CRDs that no case gets.
func (w *world) checkVerdicts() {
	var manifests strings.Builder
	for i, v := range verdicts {
		manifests.WriteString(v.form.manifest(fmt.Sprintf("case-%03d", i), v.fields))
	}
	out, err := w.api.Feed(w.ctx, manifests.String(), "kubectl create --dry-run=server --validate=false -f - 2>&1 || true")
	w.must(err)
	for i, v := range verdicts {
		got := regexp.MustCompile(fmt.Sprintf("case-%03d.*", i)).FindString(out)
		if want := cmp.Or(v.refusal, " created"); !strings.Contains(got, want) {
			w.t.Errorf("a %s with %.200s: %.500s, want %q", v.form.kind, v.fields, got, want)
		}
	}
	messages := w.sh(`kubectl get crd -o json | jq -r '.items[].spec | select(.group == "kvnet.io") | .. | objects | select(.rule).message' | sort -u`)
	for message := range strings.SplitSeq(messages, "\n") {
		if !strings.Contains(out, message) && message != "is immutable" && message != sameFirstAddress && message != notNarrower {
			w.t.Errorf("no case is refused with %q", message)
		}
	}
}

func (w *world) checkImmutableFields() {
	w.kubectlWith("create", anyNetwork.manifest("lab", "plain: true"))
	for _, c := range []struct{ object, change, refusal string }{
		{"knet app", "cidr: 10.11.0.0/24", sameFirstAddress},
		{"knet app", "cidr: 10.10.0.0/25", notNarrower},
		{"knet app", "cidr: 10.0.0.0/8", sameFirstAddress},
		{"knet app", "cidr: 10.10.0.0/23", ""},
		{"kpnet outside", "cidr: 203.0.112.0/23", sameFirstAddress},
		{"kpnet outside", "cidr: 203.0.113.0/25, pool: null", notNarrower},
		{"knet app", "gateway: 10.10.0.9", "is immutable"},
		{"knet app", "mtu: 1400, dnsServers: [9.9.9.9]", ""},
		{"knet app", "plain: true, cidr: null, dnsServers: null", "is immutable"},
		{"knet lab", "plain: null, cidr: 10.11.0.0/24", "is immutable"},
		{"knet lab", "mtu: 1400", ""},
		{"kpnet outside", "vlan: 7", "is immutable"},
		{"kpnet outside", "external: null", "is immutable"},
	} {
		w.refuses(fmt.Sprintf("kubectl patch %s --type merge -p 'spec: {%s}'", c.object, c.change), "", c.refusal)
	}
}

func TestTheLastReleasedChartIsUpgraded(t *testing.T) {
	harness.Long(t)
	w := newEmptyWorld(t)
	w.installChart(w.releasedChart("last"))
	w.sh(applyExamples)
	w.installChart(currentChart)
	w.awaitCurrentCRDs()
	w.sh("kubectl get knet,kpnet,krouter,kfip,ksg -o yaml | kubectl replace -f -")
	w.checkVerdicts()
}

// awaitCurrentCRDs waits until the API server validates with the last of the updated CRDs, which keeps a blank peer.
func (w *world) awaitCurrentCRDs() {
	w.t.Helper()
	w.prints("echo '"+aGroup.manifest("probe", "ingress: [{cidr: null}]")+"' | kubectl create --dry-run=server -o yaml -f -", "cidr: null")
}
