package kubernetes

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"kvnet/internal/test/testenv"
)

func TestNoDeletionOpensTheNodeEgress(t *testing.T) {
	w := newInstallation(t)
	requireClosed := func() {
		t.Helper()
		var selector string
		testenv.Until(t, "node-egress is back", func() bool {
			selector = w.sh("kubectl get kpnet node-egress --ignore-not-found -o 'jsonpath={.spec}'")
			return selector != ""
		})
		if !strings.Contains(selector, "kvnet.io/node-egress") {
			t.Fatalf("node-egress has %s", selector)
		}
	}
	waitRemoved := func() {
		t.Helper()
		// kvnet deletes nothing in the first minute of a CRD.
		testenv.Within(t, 3*time.Minute, "the network is removed", func() error {
			_, body, err := w.kvnet.Do(w.ctx, http.MethodGet, networking+"/network", nil)
			if strings.Contains(string(body), "node-egress") {
				return errors.New("it is still there")
			}
			return err
		})
	}

	w.kubectlWith("create", `{apiVersion: kvnet.io/v1alpha1, kind: ProviderNetwork, metadata: {name: own-egress}, spec: {
  physicalNetwork: kvnet-egress, cidr: 169.254.64.0/24, external: true, namespaceSelector: {matchLabels: {team: a}}}}`)
	w.sh("kubectl delete kpnet node-egress")
	w.until(networking+"/network", "own-egress")
	waitRemoved()
	w.sh("kubectl delete kpnet own-egress")
	requireClosed()

	// The request that creates it fails, and a new leader repeats it.
	w.until(networking+"/network", "node-egress")
	w.sh("kubectl delete clusterrolebinding egress; kubectl delete kpnet node-egress")
	waitRemoved()
	w.must(w.kvnet.Stop())
	w.sh("kubectl create clusterrolebinding egress --clusterrole egress --serviceaccount kvnet:kvnet")
	w.must(w.kvnet.Start(w.ctx))
	requireClosed()
}
