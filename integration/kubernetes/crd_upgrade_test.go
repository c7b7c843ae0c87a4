package kubernetes

import (
	"fmt"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/server"
)

// v0.10.0 accepts a peer twice, and a default route as its cidrs.
func TestAStoredRouterWithARefusedMistakeTakesItsStatusAndACorrection(t *testing.T) {
	onEachKubernetes(t, func(t *testing.T) {
		w := newWorldWith(t, server.Config{}, true)
		w.must(w.kvnet.Stop())
		const entry, other = "{router: hub, key: 4f9c27d1, cidrs: [%s]}", "{router: lab, key: 4f9c27d1, cidrs: [10.60.0.0/16]}"
		router := func(name, peerings string) string {
			return aRouter.manifest(name, "networks: [], peerings: ["+peerings+"]")
		}
		good := fmt.Sprintf(entry, "10.50.0.0/16")
		mistakes := router("twice", good+", "+fmt.Sprintf(entry, "10.51.0.0/16")) + router("default", fmt.Sprintf(entry, "0.0.0.0/0"))
		awaitVerdict := func(want string) {
			w.prints("echo '"+router("probe", good+", "+good)+"' | kubectl create --dry-run=server -f - 2>&1 || true", want)
		}
		w.sh("kubectl replace -f " + w.releasedChart("v0.10.0") + "/files/crds/kvnet.io_routers.yaml")
		awaitVerdict("created")
		w.refuses("kubectl apply --server-side -f -", mistakes, "")
		w.sh("kubectl replace -f ../../deploy/crds/kvnet.io_routers.yaml")
		awaitVerdict("Duplicate value")

		w.must(w.kvnet.Start(w.ctx))
		const reasons = `kubectl get krouter -o jsonpath='{range .items[*]}{.metadata.name}={.status.conditions[0].reason} {end}'`
		w.prints(reasons, "default=Invalid", "twice=Invalid")
		w.refuses("kubectl apply --server-side -f -", router("twice", good)+router("default", good), "")
		w.prints("kubectl get krouter --no-headers | grep -c PeeringWaiting", "2")

		// Another manager adds its entry, and takes none away.
		w.refuses("kubectl apply --server-side --field-manager=lab -f -", aRouter.manifest("twice", "peerings: ["+other+"]"), "")
		w.prints("kubectl get krouter twice -o jsonpath='{.status.peerings[*].router}'", "hub lab")
		w.refuses("kubectl apply -f -", aNetwork.manifest("app", ""), "")
		w.sh("kubectl wait --timeout=1m --for condition=Degraded=false knet/app")
	})
}

func TestTheKindFloatingIpOfAForkOfONOSStays(t *testing.T) {
	w := newEmptyWorld(t)
	const address = `{apiVersion: kubevirt.io/v1, kind: FloatingIp, metadata: {name: web}, spec: {id: web, routerName: edge, networkName: outside, floatingIp: 203.0.113.9}}`
	w.kubectlWith("create", `{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: floatingips.kubevirt.io}, spec: {
		group: kubevirt.io, scope: Cluster, names: {kind: FloatingIp, plural: floatingips, singular: floatingip},
		versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}`)
	w.sh("kubectl wait --for condition=Established crd/floatingips.kubevirt.io")
	w.kubectlWith("apply", address)

	const chart = "kvnet ../../deploy/chart -n kvnet -f values.yaml --set 'servers.nodes={cp1}' "
	w.sh("helm install " + chart + "--take-ownership --server-side=false")
	w.sh("helm template " + chart + "--kube-version 1.34.0 --set crds.onosKinds=true,crds.floatingIPKind=FloatingIp -s templates/crds.yaml | kubectl apply --server-side --force-conflicts -f -")
	w.sh("kubectl apply --server-side --force-conflicts -k ../../deploy/crds-fork")
	w.kubectlWith("apply", address)

	kubeconfig := t.TempDir() + "/kubeconfig"
	w.sh("kubectl config view --raw --flatten >" + kubeconfig)
	harness.StartServers(w.ctx, t, server.Config{Dir: t.TempDir(), Name: "kvnet", Args: []string{"--kubeconfig", kubeconfig}})
	w.prints("kubectl get floatingips.kubevirt.io web -o jsonpath='{.kind} {.status.conditions[0].reason}'", "FloatingIp NoEffect")
}

func TestPluralsMeanTheTeamsKindsInANewCluster(t *testing.T) {
	w := newEmptyWorld(t)
	const onosKinds = "echo found $(kubectl get crd -o name | grep -cE '/(floatingips|loadbalancers|securitygroup.*|virtualrouters).kubevirt.io')"
	const upgrade = "helm upgrade kvnet ../../deploy/chart -n kvnet --reuse-values --set "
	w.sh("helm install kvnet ../../deploy/chart -n kvnet -f values.yaml --set 'servers.nodes={cp1}'")
	w.prints("kubectl get ksg")
	w.prints(onosKinds, "found 0")

	kubeconfig := t.TempDir() + "/kubeconfig"
	w.sh("kubectl config view --raw --flatten >" + kubeconfig)
	harness.StartServers(w.ctx, t, server.Config{Dir: t.TempDir(), Name: "kvnet", Args: []string{"--kubeconfig", kubeconfig, "--security-groups=true"}})
	w.kubectlWith("apply", `{apiVersion: kvnet.io/v1alpha1, kind: SecurityGroup, metadata: {name: web}, spec: {vmSelector: {}}}`)
	w.prints("kubectl get securitygroups web -o jsonpath='{.apiVersion} {.status.conditions[0].status} {.status.conditions[0].message}'", "kvnet.io/v1alpha1 True")

	for _, value := range []string{"true", "false"} { // a cluster that has them keeps them
		w.sh(upgrade + "crds.onosKinds=" + value)
		w.prints(onosKinds, "found 5")
		w.prints("helm get manifest kvnet -n kvnet", "name: virtualrouters.kubevirt.io")
	}
}

func TestTheCleanupChartTakesTheValuesOfTheInstallation(t *testing.T) {
	w := newEmptyWorld(t)
	w.sh("helm install kvnet ../../deploy/chart -n kvnet -f values.yaml --set 'servers.nodes={cp1},image.repository=registry.example/kvnet,image.tag=v7,servers.dataDir=/srv/kvnet/data'")
	w.sh("helm uninstall kvnet -n kvnet")
	const render = "helm install kvnet-cleanup ../../deploy/cleanup -n kvnet --dry-run=server "
	w.prints(render, `"registry.example/kvnet:v7"`, `"/srv/kvnet"`)
	w.prints(render+"--set image.tag=v8", `"registry.example/kvnet:v8"`)
}
