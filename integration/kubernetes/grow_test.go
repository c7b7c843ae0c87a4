package kubernetes

import (
	"fmt"
	"slices"
	"testing"

	"kvnet/integration/server"
	"kvnet/model"
)

func TestAFullNetworkGrowsAndEndsNoConnection(t *testing.T) {
	l := newPeeringLab(t)
	blue := l.blue
	blue.consent()
	l.red.consent()
	l.expectArrival(l.udp)
	var tcp []peerSocket
	for family := range blue.addresses {
		tcp = slices.Concat(tcp, blue.openTCP(family), l.red.openTCP(family))
	}
	edit := func(spec string) { blue.asUser(`patch knet app --type merge -p '{"spec": {`+spec+`}}'`, "") }
	edit(fmt.Sprintf(`"pool": {"start": "%s", "end": "%[1]s"}`, blue.neighbour))
	blue.has("the table", func() (string, error) { return l.Sh(l.ctx, "kubectl -n blue get knet app") }, "PoolExhausted")
	waiting := blue.create("waiting", "app", "", "Always")

	edit(`"cidr": "10.10.0.0/23", "pool": {"start": "10.10.1.2", "end": "10.10.1.9"}`)
	added := boot(l.ctx, t, waiting, "w2")
	l.expectArrival(slices.Concat(tcp, l.udp))
	// The first VM still has the narrower prefix, so it sends through its gateway.
	expectDelivery(t, blue.vm, added, captureArrivals(t, waiting.NS()))
	for _, to := range []*peerTeam{blue, l.red} {
		expectDelivery(t, waiting.NS(), to.addresses[model.IPv4], to.arrivals)
	}
}

func TestAGrowthCanBeCorrectedUntilItTakesEffect(t *testing.T) {
	onEachKubernetes(t, func(t *testing.T) {
		w := newWorldWith(t, server.Config{SecurityGroups: server.Default}, true)
		w.kubectlWith("create", anyNetwork.manifest("app", "cidr: 10.10.0.0/29"), anyNetwork.manifest("db", "cidr: 10.10.1.0/24"),
			aRouter.manifest("edge", "networks: [app, db]"))
		w.until(networking+"/router", "/app", "/db")
		change := func(cidr, refusal, state string) {
			t.Helper()
			w.refuses("kubectl patch knet app --type merge -p 'spec: {cidr: "+cidr+"}'", "", refusal)
			w.prints("kubectl get knet app -o jsonpath='{.status.conditions[0].reason} {.status.cidr}'", state)
		}
		change("10.10.0.0/23", "", "Conflict 10.10.0.0/29")
		change("10.10.0.0/30", notNarrower, "Conflict 10.10.0.0/29")
		change("10.10.0.8/29", sameFirstAddress, "Conflict 10.10.0.0/29")
		change("10.10.0.0/29", "", "Ready 10.10.0.0/29")
		change("10.10.0.0/23", "", "Conflict 10.10.0.0/29")
		change("10.10.0.0/24", "", "Ready 10.10.0.0/24")
		change("10.10.0.0/25", notNarrower, "Ready 10.10.0.0/24")

		// A status that lags behind lets a narrower prefix through.
		w.must(w.kvnet.Stop())
		w.sh("kubectl patch knet app --subresource status --type merge -p 'status: {cidr: 10.10.0.0/29}'")
		change("10.10.0.0/25", "", "Ready 10.10.0.0/29")
		w.must(w.kvnet.Start(w.ctx))
		change("10.10.0.0/25", "", "Invalid 10.10.0.0/24")
		change("10.10.0.0/24", "", "Ready 10.10.0.0/24")
	})
}
