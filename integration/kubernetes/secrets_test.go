package kubernetes

import (
	"testing"
	"time"

	"kvnet/integration/harness"
)

func TestRenderingTheChartAgainReplacesNoSecret(t *testing.T) {
	const (
		offline = "helm template kvnet ../../deploy/chart -n kvnet --kube-version 1.34.0 --set 'servers.nodes={w1}' -s templates/secrets.yaml"
		online  = offline + " --dry-run=server --take-ownership"
		read    = "kubectl -n kvnet get secret kvnet kvnet-rest -o 'jsonpath={.items[*].data}'"
		edit    = `kubectl -n kvnet patch secret kvnet -p '{"stringData":{"users":"edited"}}'`
	)
	w := startAPIServer(harness.Context(t, 10*time.Minute), t)
	w.sh("kubectl create namespace kvnet; kubectl apply -f " + recorded + "nodes.yaml")
	for _, first := range []struct{ render, editError string }{{offline, "immutable"}, {online, ""}} {
		w.sh(first.render + " | kubectl apply -f -")
		w.refuses(edit, "", first.editError)
		before := w.sh(read)
		for _, again := range []struct{ render, want string }{{offline, "immutable"}, {online, ""}} {
			for _, write := range []string{"apply", "apply --server-side --force-conflicts", "replace"} {
				w.refuses(again.render+" | kubectl "+write+" -f -", "", again.want)
				if w.sh(read) != before {
					t.Fatalf("a Secret from\n%s\nwas replaced by kubectl %s of\n%s", first.render, write, again.render)
				}
			}
		}
		// Setting existingSecret takes them out of the rendering.
		w.prints(`kubectl -n kvnet get secret kvnet kvnet-rest -o 'jsonpath={.items[*].metadata.annotations.argocd\.argoproj\.io/sync-options}'`,
			"Prune=false,Delete=false Prune=false,Delete=false")
		w.sh("kubectl -n kvnet delete secret kvnet kvnet-rest")
	}
}
