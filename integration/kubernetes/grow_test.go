package kubernetes

import (
	"fmt"
	"slices"
	"testing"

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
