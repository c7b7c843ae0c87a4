package kubernetes

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"kvnet/integration/harness"
)

// installTeamKinds gives a world the chart's definitions, roles and admission policy, and the controllers that
// aggregate roles and count quotas. The user "dev" is the admin of the namespace blue.
func (w *world) installTeamKinds() {
	if err := w.api.InstallTeamKinds(w.ctx); err != nil {
		w.t.Fatal(err)
	}
	w.sh("kubectl create namespace blue; kubectl -n blue create rolebinding dev --clusterrole=admin --user=dev")
	ctx, stop := context.WithCancel(w.ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, err := w.api.Sh(ctx, `exec kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port=0 \
			--controllers=clusterrole-aggregation-controller,resourcequota-controller,namespace-controller`)
		if ctx.Err() == nil {
			w.t.Error(err)
		}
	}()
	w.t.Cleanup(func() { stop(); <-done })
	w.prints(dev+"auth can-i create networks.kvnet.io", "yes")
}

const dev = "kubectl --as=dev -n blue "

// prints waits until commands succeed and print all the texts.
func (w *world) prints(commands string, texts ...string) {
	w.t.Helper()
	harness.Eventually(w.t, limit, commands, func() error {
		out, err := w.api.Sh(w.ctx, commands)
		for _, x := range texts {
			if err == nil && !strings.Contains(out, x) {
				err = fmt.Errorf("%s, want %q", out, x)
			}
		}
		return err
	})
}

// refuses checks that a command fails with a text, or succeeds if the text is empty.
func (w *world) refuses(command, input, text string) {
	w.t.Helper()
	_, err := w.api.Feed(w.ctx, input, command)
	if (err == nil) != (text == "") || err != nil && !strings.Contains(err.Error(), text) {
		w.t.Errorf("%s\n%s\ngot %v, want %q", command, input, err, text)
	}
}

func TestTheKindsOfTeams(t *testing.T) {
	w := newWorld(t)
	w.until(watch, `"connected":true`) // with the rights of deploy/base, and without the kinds
	w.installTeamKinds()
	w.sh("kubectl apply -f ../../deploy/examples/provider-network.yaml -f " + recorded + "nodes.yaml\n" +
		dev + "apply -f ../../deploy/examples/team.yaml")

	w.checkTeamStatuses()
	w.checkTeamRights()

	w.sh("kubectl delete namespace blue --wait=false")
	for _, kind := range []string{"network", "router", "floating-ip", "loadbalancer", "security-group", "port"} {
		w.until(networking+"/"+kind, "!blue/")
	}
}

func (w *world) checkTeamStatuses() {
	const ready = `{.status.conditions[0].observedGeneration} {.status.conditions[0].reason} `
	w.prints(dev+"get knet app -o jsonpath='"+ready+"{.status.gateway} {.status.mtu} {.status.pool.end}'", "1 Ready 10.10.0.1 1450 10.10.0.254")
	w.prints(dev+"get net-attach-def app -o jsonpath='{.spec.config}'", `"type":"kvnet"`)
	w.prints(dev+"get krouter edge -o jsonpath='"+ready+"{.status.nextHop} {.status.externalAddress}'", "1 Waiting 203.0.113.1 203.0.113.1")
	w.prints(dev+"get service web -o jsonpath='{.status.loadBalancer.ingress[0].ipMode} {.status.loadBalancer.ingress[0].ip}'", "Proxy 203.0.113.1")
	w.refuses("kubectl -n blue apply -f -", `---
{apiVersion: kubevirt.io/v1, kind: VirtualMachine, metadata: {name: web-1}, spec: {runStrategy: Halted, template: {
  metadata: {labels: {app: web}}, spec: {domain: {devices: {interfaces: [{name: app, bridge: {}, macAddress: "02:00:00:00:00:01"}]}},
  networks: [{name: app, multus: {networkName: app}}]}}}}`, "")
	w.until(networking+"/port", `["blue/app:egress","blue/web"]`)
	w.prints(dev+"get kfip web-1 -o jsonpath='{.status.router} {.status.address}'", "edge 10.10.0.")

	// A forged status and an edited definition are overwritten.
	segment := w.sh(dev + "get knet app -o jsonpath={.status.segmentID}")
	w.sh(`kubectl -n blue patch knet app --subresource=status --type=merge -p '{"status":{"segmentID":7}}'
		kubectl -n blue patch net-attach-def app --type=merge -p '{"spec":{"config":"{}"}}'`)
	w.prints(dev+"get knet app -o jsonpath={.status.segmentID}", segment)
	w.prints(dev+"get net-attach-def app -o jsonpath='{.spec.config}'", `"type":"kvnet"`)

	w.sh(dev + `patch service web -p '{"spec":{"ports":[{"port":80,"targetPort":"http"}]}}'`)
	w.prints(dev+"get events", "service/web", `targetPort "http" must be a number`)
	w.prints("kubectl -n blue get kvnet -o name", "providernetwork.kvnet.io/outside", "network.kvnet.io/app", "router.kvnet.io/edge", "floatingip.kvnet.io/web-1", "securitygroup.kvnet.io/web")
	w.prints(dev+"get kvnet-team", "EXTERNAL-ADDRESS", "10.20.0.0/24")
	for _, name := range []string{"floatingips", "floatingip", "FloatingIP", "fip", "securitygroups", "securitygroup", "SecurityGroup"} {
		w.prints("kubectl get "+name+" -v=6 2>&1", "/apis/kubevirt.io/v1/")
	}
}

func teamManifest(kind, name, spec string) string {
	return fmt.Sprintf("apiVersion: kvnet.io/v1alpha1\nkind: %s\nmetadata: {name: %s}\nspec: %s", kind, name, spec)
}

func (w *world) checkTeamRights() {
	w.sh("kubectl -n blue create rolebinding reader --clusterrole=view --user=reader")
	w.prints("kubectl --as=reader -n blue get ksg", "web")
	for _, denied := range []string{
		"--as=reader create networks.kvnet.io",
		"--as=dev patch networks.kvnet.io --subresource=status",
		"--as=dev create providernetworks.kvnet.io",
		"--as=dev create evpninstances.kvnet.io",
		"--as=dev patch evpninstances.kvnet.io",
		"--as=dev create firewallpolicies.kvnet.io",
		"--as=dev patch firewallpolicies.kvnet.io",
		"--as=dev delete firewallpolicies.kvnet.io",
		"--as=dev create network-attachment-definitions.k8s.cni.cncf.io",
		"--as=dev patch network-attachment-definitions.k8s.cni.cncf.io",
	} {
		w.prints("kubectl -n blue auth can-i "+denied+" || true", "no")
	}
	w.sh("kubectl -n blue create quota networking --hard=count/floatingips.kvnet.io=1")
	w.prints("kubectl -n blue get quota", "count/floatingips.kvnet.io: 1/1")
	w.prints("echo '"+teamManifest("FloatingIP", "more", "{vm: web-2}")+"' | "+dev+"create --dry-run=server -f - 2>&1 || true", "exceeded quota")
}

func (w *world) checkAdmissionPolicy() {
	definition := func(config string) string {
		return "apiVersion: k8s.cni.cncf.io/v1\nkind: NetworkAttachmentDefinition\nmetadata: {name: own}\nspec: {config: '" + config + "'}"
	}
	const onKvnet, device = `{"type":"ovs","bridge":"br-int","vlan":7}`, "a bridge or an uplink of kvnet"
	for config, want := range map[string]string{
		onKvnet: device,
		`{"type":"ovs","bridge":"br-int-0003e8"}`:                    device,
		`{"plugins":[{"type":"bridge","Bridge" : "br-outside"}]}`:    device,
		`{"type":"macvlan","master":"eth1.7"}`:                       device,
		`{"type":"macvlan","master":"kvv0-br0"}`:                     device,
		`{"type":"ovs","bridge":"br-gw"}`:                            device,
		`{"type":"ovs","bridge":"kv-outside"}`:                       device,
		`{"type":"ovs","bridge":"\u0062r-int"}`:                      "backslash",
		`{"type":"ovs"}`:                                             "must name its bridge",
		`{"type":"ovs","args":{"bridge":"other"}}`:                   "must name its bridge",
		`{"type":"ovs","bridge":"other","BRIDGE":""}`:                "must name its bridge",
		`{"name":"br-int","type":"ovs","bridge":"other","vlan":7}`:   "",
		`{"type":"macvlan","master":"eth10","ipam":{"type":"dhcp"}}`: "",
		`{"type":"kvnet"}`:                                           "",
	} {
		w.refuses("kubectl -n blue create --dry-run=server -f -", definition(config), want)
	}
	w.refuses("kubectl -n kvnet create --dry-run=server -f -", definition(onKvnet), "")
}
