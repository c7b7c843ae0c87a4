package kubernetes

import (
	"errors"
	"fmt"
	"testing"

	"kvnet/integration/internal/released"
	"kvnet/integration/server"
)

// Rules follow from the stored objects, so none changes because of Kubernetes if those stay.
func TestANewLeaderChangesNothingThatTheLastReleaseHasStored(t *testing.T) {
	needAPIServer(t)
	w := newWorldWith(t, server.Config{Binary: released.Last(t), SecurityGroups: server.Default}, false)
	w.sh("kubectl apply -f " + recorded) // ONOS-style objects are older than the teams' kinds
	if err := errors.Join(w.api.InstallTeamKinds(w.ctx), w.kvnet.Stop(), w.kvnet.Start(w.ctx)); err != nil {
		t.Fatal(err)
	}
	w.sh("kubectl apply -f ../../deploy/examples/provider-network.yaml -f ../../deploy/examples/team.yaml")
	var manifests string
	for n, entry := range []string{
		`"network":"default/app","ipAddress":"10.10.0.9","allowedAddresses":["10.10.0.8"]`,
		`"network":"default/app","ipAddress":"10.10.0.7"`,
		`"network":"app","ipAddress":"10.10.0.6","bandwidths":{"egress":"1M"}`,
		`"network":"app","allowedMacs":["52:54:00:00:00:01"],"allowedAddresses":["2001:db8::1"]`,
		`"network":"app","allowedMacs":["52:54:00:00:00:01"],"allowedAddresses":["2001:db8::1"]`,
	} {
		machine, instance := machineAndInstance(n, "default/app", "interfaces: '[{"+entry+"}]'")
		manifests += machine
		if n != 1 { // which is stopped
			manifests += instance
		}
	}
	w.refuses("kubectl apply -f -", manifests+"---\n"+teamManifest("SecurityGroup", "open", "{vmSelector: {}, ingress: [{protocol: TCP, port: 22}]}"), "")
	w.awaitPorts(4, "Running")
	stored := func() (out string) {
		for _, kind := range []string{"network", "router", "floating-ip", "loadbalancer", "security-group", "port"} {
			var objects any
			if err := w.kvnet.Read(w.ctx, networking+"/"+kind, &objects); err != nil {
				t.Fatal(err)
			}
			out += fmt.Sprintln(objects)
		}
		return out
	}
	// This event comes when the Router has waited for ten seconds, and so long after the last write.
	w.prints("kubectl get events --field-selector reason=Waiting", "router/edge")
	before := stored()

	current, err := server.Binary()
	w.kvnet.Binary = current
	if err = errors.Join(err, w.kvnet.Stop(), w.kvnet.Start(w.ctx)); err != nil {
		t.Fatal(err)
	}
	w.until(watch, `"connected":true`)
	w.sh("kubectl patch krouter edge --subresource status --type merge -p 'status: {conditions: null}'")
	w.prints("kubectl get krouter edge -o jsonpath={.status.conditions}", "Ready") // so the new leader has reconciled
	if after := stored(); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
}
