package kubernetes

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/kubernetes/internal/kubevirt"
)

// One API server serves all subtests. Each has VMs of its own.
func TestATeamSeesItsNetwork(t *testing.T) {
	w := newWorld(t)
	run := func(name string, check func(*world)) {
		t.Run(name, func(t *testing.T) {
			sub := *w
			sub.t = t
			check(&sub)
		})
	}
	w.sh("kubectl apply -f " + recorded + "nodes.yaml")
	run("with the CRDs and roles of v0.3.0", (*world).checkEarlierCRDs)
	w.installTeamKinds()
	w.sh("kubectl apply -f ../../deploy/examples/provider-network.yaml\n" + dev + "apply -f ../../deploy/examples/team.yaml")
	run("a Port follows its VM", (*world).checkPortLife)
	run("Ports are read-only", (*world).checkPortsAreReadOnly)
	run("provider networks and pools", (*world).checkAvailableNetworks)
	run("an address is reserved before the first start", (*world).checkReservation)
	run("a VM on a gateway", (*world).checkGatewayEvent)
	run("multus.default", (*world).checkMultusDefault)
	run("the pod network too", (*world).checkPodNetworkEvent)
}

// shows waits until the lines of a command's output are these. Columns are separated by one space, and * is any value.
func (w *world) shows(command string, lines ...string) {
	w.t.Helper()
	want := strings.Join(lines, "\n")
	pattern := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(want), `\*`, `\S+`) + "$")
	harness.Eventually(w.t, limit, command, func() error {
		out, err := w.api.Sh(w.ctx, command)
		if err == nil && !pattern.MatchString(regexp.MustCompile(" +").ReplaceAllString(strings.ReplaceAll(out, " \n", "\n"), " ")) {
			err = fmt.Errorf("got\n%s\nwant\n%s", out, want)
		}
		if err == nil {
			w.t.Logf("$ %s\n%s", command, out)
		}
		return err
	})
}

// stoppedVM describes a VirtualMachine whose interface app has no macAddress.
type stoppedVM struct {
	name, app, address string
	// multus has further fields of its network.
	multus     string
	podNetwork bool
}

func (w *world) createStopped(namespace string, v stoppedVM) {
	w.t.Helper()
	var annotations, iface, network string
	if v.address != "" {
		annotations = fmt.Sprintf(`interfaces: '[{"network":"app","ipAddress":%q}]'`, v.address)
	}
	if v.podNetwork {
		iface, network = "{name: default, masquerade: {}}, ", "{name: default, pod: {}}, "
	}
	w.refuses("kubectl -n "+namespace+" apply -f -", fmt.Sprintf(`---
{apiVersion: kubevirt.io/v1, kind: VirtualMachine, metadata: {name: %s}, spec: {runStrategy: Halted, template: {
  metadata: {labels: {app: %q}, annotations: {%s}},
  spec: {domain: {devices: {interfaces: [%s{name: app, bridge: {}}]}}, networks: [%s{name: app, multus: {networkName: app, %s}}]}}}}`,
		v.name, v.app, annotations, iface, network, v.multus), "")
}

func eventsOf(vm string) string {
	return dev + "get events --field-selector involvedObject.name=" + vm + " -o custom-columns=:.reason,:.message --no-headers"
}

func (w *world) checkEarlierCRDs() {
	w.sh(`set -o pipefail
		for kind in providernetworks networks routers floatingips securitygroups; do
			sed s/poolUsage/unused/ ../../deploy/crds/kvnet.io_$kind.yaml | kubectl apply --server-side -f -
		done
		helm template kvnet ../../deploy/chart -n kvnet -f values.yaml --kube-version 1.34.0 --set existingSecret=x --set 'servers.nodes={cp1}' \
			-s templates/rbac.yaml | sed 's/ports, availablenetworks/none/' | kubectl apply --server-side --force-conflicts -f -
		kubectl create namespace early`)
	w.prints("kubectl apply -f ../../deploy/examples/provider-network.yaml; kubectl -n early apply -f ../../deploy/examples/team.yaml")
	w.createStopped("early", stoppedVM{name: "web-1", app: "web"})
	w.run(w.vm("early", "web-1").Start("w1"))
	w.prints("kubectl -n early get kfip web-1 -o jsonpath={.status.address}", "10.10.0.")
	w.prints("kubectl -n early get knet app", "True")
	w.until(watch, `"connected":true`, "!Port view", "!AvailableNetwork")
	log, err := os.ReadFile(w.kvnet.LogFile())
	if err != nil {
		w.t.Fatal(err)
	}
	if strings.Count(string(log), "Port.kvnet.io") != 1 || !strings.Contains(string(log), "until the CRDs and roles") || strings.Contains(string(log), "poolUsage") {
		w.t.Errorf("want one warning about the CRDs:\n%s", log)
	}
}

func (w *world) checkPortLife() {
	w.prints("kubectl -n early get kport", "web-1.app") // without a restart
	w.createStopped("blue", stoppedVM{name: "web-1", app: "web", address: "10.10.0.11"})
	w.prints(dev+"get kfip web-1; "+dev+"get service web -o jsonpath={..ip}", "10.10.0.11", "\n203.0.113.")
	floating, service := w.sh(dev+"get kfip web-1 -o jsonpath={.status.externalAddress}"), w.sh(dev+"get service web -o jsonpath={..ip}")
	var balancer struct{ VIP string }
	if err := w.kvnet.Read(w.ctx, networking+"/loadbalancer/blue%2Fweb", &balancer); err != nil {
		w.t.Fatal(err)
	}
	const groups, ports = `["default:egress","web"]`, dev + "get kport -l kvnet.io/vm=web-1 --no-headers"
	row := func(state string, where ...string) string {
		return strings.Join(append(append([]string{"web-1.app app", state, "10.10.0.11", floating}, where...), groups), " ")
	}
	w.shows(dev+"get kport | sed 's/ *$//'", "NAME NETWORK STATE ADDRESS EXTERNAL-ADDRESS MAC NODE SECURITY-GROUPS", "web app VIP "+balancer.VIP+" "+service, row("Stopped", "*"))

	v := w.vm("blue", "web-1")
	start := v.Start("w1")
	w.through(start, kubevirt.Scheduled)
	w.shows(ports, row("Starting", "*", "w1"))
	w.run(start)
	mac := v.MAC("app")
	w.shows(ports, row("Running", mac, "w1"))

	migration := v.Migrate("w2")
	w.through(migration, kubevirt.MigrationStarted)
	w.shows(ports, row("Migrating", mac, "w1"))
	w.run(migration)
	w.shows(ports, row("Running", mac, "w2"))

	w.run(v.Hotplug("db", "db", "", "w1"))
	w.shows(ports, row("Running", mac, "w1"), "web-1.db db Running * "+v.MAC("db")+" w1 "+groups)
	w.run(v.Unplug("db", "w2"))
	w.run(v.SetLink("app", "down"))
	w.shows(ports, row("LinkDown", mac, "w2"))
	w.run(v.Stop())
	w.shows(ports, row("Stopped", mac))
	w.sh("kubectl -n blue delete virtualmachine web-1")
	w.shows(ports)

	w.refuses("kubectl -n blue apply -f -", `---
{apiVersion: kubevirt.io/v1, kind: VirtualMachineInstance, metadata: {name: alone}, status: {phase: Running, nodeName: w1},
  spec: {domain: {devices: {interfaces: [{name: Net_1, bridge: {}, macAddress: "02:00:00:00:00:09"}]}}, networks: [{name: Net_1, multus: {networkName: db}}]}}`, "")
	w.shows(dev+"get kport -l kvnet.io/vm=alone --no-headers", `alone.pod* db Running * 02:00:00:00:00:09 w1 ["default:egress","default:ingress"]`)
	w.sh("kubectl -n blue delete virtualmachineinstance alone")
	w.shows(dev + "get kport -l kvnet.io/vm=alone --no-headers")
}

func (w *world) checkPortsAreReadOnly() {
	w.createStopped("blue", stoppedVM{name: "edited", address: "10.10.0.21"})
	const address = dev + "get kport edited.app -o jsonpath={.status.addresses}"
	w.shows(address, `["10.10.0.21"]`)
	const edit = `patch kport edited.app --type=merge -p '{"status":{"addresses":["10.10.0.99"]}}'`
	for _, command := range []string{edit, "delete kport edited.app", "delete kanet outside", "get kport -n early", "get kanet -n early", "get kpnet"} {
		w.refuses(dev+command, "", "Forbidden")
	}
	for _, command := range []string{edit, "delete kport edited.app"} {
		w.sh("kubectl -n blue " + command)
		w.shows(address, `["10.10.0.21"]`)
	}
	w.refuses(dev+"delete kvnet-team --all --dry-run=server", "", "")
}

func (w *world) checkAvailableNetworks() {
	lan := func(name, vlan, namespace string) string {
		return teamManifest("ProviderNetwork", name, "{physicalNetwork: lan, vlan: "+vlan+", cidr: 192.0.2.0/24, pool: {start: 192.0.2.10, end: 192.0.2.11}, "+
			"namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: "+namespace+"}}}")
	}
	w.refuses("kubectl apply -f -", lan("lan", "10", "blue")+"\n---\n"+lan("secret", "11", "early"), "")
	w.prints("kubectl -n early get kanet", "secret")
	const header, outside = "NAME CIDR GATEWAY EXTERNAL POOL-START POOL-END USED%", "outside 203.0.113.0/24 203.0.113.1 true 203.0.113.100 203.0.113.199 0"
	w.shows(dev+"get kanet", header, "lan 192.0.2.0/24 192.0.2.1 false 192.0.2.10 192.0.2.11 0", outside)

	w.refuses(dev+"apply -f -", teamManifest("Network", "small", "{cidr: 10.30.0.0/29}"), "")
	w.refuses("kubectl -n blue apply -f -", `---
{apiVersion: kubevirt.io/v1, kind: VirtualMachine, metadata: {name: two}, spec: {runStrategy: Halted, template: {spec: {
  domain: {devices: {interfaces: [{name: a, bridge: {}}, {name: b, bridge: {}}]}},
  networks: [{name: a, multus: {networkName: lan}}, {name: b, multus: {networkName: small}}]}}}}`, "")
	w.shows(dev+"get kanet", header, "lan 192.0.2.0/24 192.0.2.1 false 192.0.2.10 192.0.2.11 50", outside)
	w.shows(dev+"get knet small", "NAME READY REASON DEGRADED CIDR GATEWAY USED FREE AGE", "small True Ready None 10.30.0.0/29 10.30.0.1 1 4 *")
	w.prints(dev+"get kvnet-status", "availablenetwork.kvnet.io/lan", "port.kvnet.io/two.a")

	w.refuses("kubectl apply -f -", lan("lan", "10", "early"), "")
	w.shows(dev+"get kanet", header, outside)
}

func (w *world) checkReservation() {
	w.createStopped("blue", stoppedVM{name: "first", address: "10.10.0.31"})
	w.until(networking+"/port", `"10.10.0.31"`)
	w.createStopped("blue", stoppedVM{name: "later", address: "10.10.0.31"})
	w.run(w.vm("blue", "later").Start("w1"))
	w.prints(eventsOf("later"), `its address 10.10.0.31 is in use by VM "first"`)
	first := w.vm("blue", "first")
	w.run(first.Start("w1"))
	w.until(networking+"/port/"+first.MAC("app"), `"10.10.0.31"`)
}

func (w *world) checkGatewayEvent() {
	w.createStopped("blue", stoppedVM{name: "misplaced"})
	w.through(w.vm("blue", "misplaced").Start("gw1"), kubevirt.PodListed)
	w.prints(eventsOf("misplaced"), "node gw1 is a gateway")
}

func (w *world) checkMultusDefault() {
	w.createStopped("blue", stoppedVM{name: "replacing", multus: "default: true"})
	w.through(w.vm("blue", "replacing").Start("w1"), kubevirt.PodListed)
	w.prints(eventsOf("replacing"), "multus.default is not supported")
}

func (w *world) checkPodNetworkEvent() {
	const heading = "VMs on the pod network too"
	for _, v := range []stoppedVM{{name: "hidden", podNetwork: true}, {name: "single", app: "web"}, {name: "both", app: "web", podNetwork: true}} {
		w.createStopped("blue", v)
		w.run(w.vm("blue", v.name).Start("w1"))
	}
	w.prints(eventsOf("both"), "AsymmetricRouting", `"`+heading+`"`)
	w.refuses(dev+"apply -f -", teamManifest("FloatingIP", "to-both", "{vm: both}"), "")
	w.prints(dev+"get kfip to-both -o jsonpath={.status.address}", "10.10.0.")
	// The events of a namespace are written in order, so a second one about "both" would come before this one.
	w.createStopped("blue", stoppedVM{name: "marker", podNetwork: true})
	w.refuses(dev+"apply -f -", teamManifest("FloatingIP", "to-marker", "{vm: marker}"), "")
	w.shows(dev+"get events --field-selector reason=AsymmetricRouting -o custom-columns=:.involvedObject.name --no-headers", "both", "marker")
	w.until(watch, "!pod network too")
}
