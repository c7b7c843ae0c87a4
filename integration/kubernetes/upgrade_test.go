package kubernetes

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"testing"

	"kvnet/integration/internal/released"
	"kvnet/integration/server"
)

// Rules follow from the stored objects, so none changes because of Kubernetes if those stay.
func TestANewLeaderChangesNothingThatTheLastReleaseHasStored(t *testing.T) {
	needAPIServer(t)
	earlier := server.EarlierBinary()
	if earlier == "" {
		earlier = released.Binary(t, "v0.6.0")
	}
	w := newWorldWith(t, server.Config{Binary: earlier, SecurityGroups: server.Default}, false)
	w.sh("kubectl apply -f " + recorded) // ONOS-style objects are older than the teams' kinds
	if err := errors.Join(w.api.InstallTeamKinds(w.ctx), w.kvnet.Stop(), w.kvnet.Start(w.ctx)); err != nil {
		t.Fatal(err)
	}
	w.sh("kubectl apply -f ../../deploy/examples/provider-network.yaml -f ../../deploy/examples/team.yaml")
	var manifests, restarted string
	for n, entry := range []string{
		`"network":"default/app","ipAddress":"10.10.0.9","allowedAddresses":["10.10.0.8"]`, // that release ignores it
		`"network":"default/app","ipAddress":"10.10.0.7"`,
		`"network":"app","ipAddress":"10.10.0.6","bandwidths":{"egress":"1M"}`,
		`"network":"app","allowedMacs":["52:54:00:00:00:01"],"allowedAddresses":["2001:db8::1"]`,
		`"network":"app","allowedMacs":["52:54:00:00:00:01"],"allowedAddresses":["2001:db8::1"]`, // that release gives the MAC to one of the two
	} {
		machine, instance := machineAndInstance(n, "default/app", "interfaces: '[{"+entry+"}]'")
		restarted = cmp.Or(restarted, strings.Replace(instance, "pod-", "next-", 1))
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
	w.prints("kubectl get events", "takes effect at the VM's next start", "bandwidths is not read", "because another VM lists it too", "IdleIPv6")
	if after := stored(); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
	w.refuses("kubectl replace --force -f -", restarted, "")
	w.until(networking+"/port/02:00:00:00:00:00", `"10.10.0.9"`, "10.10.0.8")
}
