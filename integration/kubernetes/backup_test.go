package kubernetes

import (
	"errors"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
)

// pingSteadily returns a function that ends the pings, and requires that none was lost.
func pingSteadily(t *testing.T, from *netns.NS, to netip.Addr) (requireNoLoss func()) {
	if err := probe.Ping(harness.Context(t, limit), from, to); err != nil {
		t.Fatal(err)
	}
	stream, err := probe.StartPing(from, to, 20*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	return func() {
		end := stream.Position()
		want := stream.Answered() + 20
		testenv.Until(t, fmt.Sprint("responses from ", to), func() bool { return stream.Answered() >= want })
		if r := stream.Stop(); r.Err != nil || len(r.Lost) > 0 && r.Lost[0] < end {
			t.Errorf("pings to %s: %s", to, r)
		}
	}
}

func TestAnOutdatedBackupLosesNoPingOfLaterVMs(t *testing.T) {
	ctx := harness.Context(t, 10*time.Minute)
	k := startClusterWith(ctx, t, Config{Servers: 1, Teams: true})
	for _, node := range k.NodeBody().Nodes { // a userspace switch loses packets while a new VM's links appear
		harness.UseStaticTunnelRoutes(ctx, t, k.Node(node.Hostname))
	}
	k.must(t, ctx, "kubectl apply -f ../../deploy/examples/provider-network.yaml")
	team := k.newTenant(ctx, t, "blue")
	team.create("web-1", "app", "", "Always")
	team.stored("/floating-ip/blue%2Fweb-1", "10.10.0.")
	team.kubectl("wait --for condition=Ready krouter/edge")
	restore := k.backUp(ctx, t)
	ports := t.TempDir() + "/ports"

	team.kubectl("delete virtualmachine web-1")
	testenv.Within(t, limit, "the port is gone", func() error { // kvnet deletes nothing in the first minute of a CRD
		_, err := k.Sh(ctx, k.clientCommand()+"get ports >"+ports+"; ! grep web-1 "+ports)
		return err
	})
	team.apply("---\n" + namespacedManifest("SecurityGroup", "blue", "ping", "vmSelector: {}, ingress: [{protocol: ICMP}]"))
	recreated := boot(ctx, t, team.create("web-1", "app", "", "Always"), "w1")
	created := team.create("web-2", "app", "", "Always")
	boot(ctx, t, created, "w2")
	team.kubectl("wait --for condition=Ready kfip/web-1")
	floating, err := k.Address(ctx, "-n blue kfip/web-1", ".status.externalAddress")
	if err != nil {
		t.Fatal(err)
	}
	streams := []func(){pingSteadily(t, created.NS(), recreated), pingSteadily(t, created.NS(), PeerIP), pingSteadily(t, k.Host(lab.External).NS, floating)}

	// Another mark loses only the replies that are on their way, which the pings seldom show.
	marks := func() string {
		out, err := k.Node("w1").Shell(ctx, "ovs-ofctl -O OpenFlow13 dump-flows br-int | grep -o 'ct_mark=0x[0-9a-f]*' | sort -u")
		if err != nil || out == "" {
			t.Fatalf("no conntrack marks: %v", err)
		}
		return out
	}
	before := marks()

	restore()
	// Its rules show that all switches follow the restored store.
	last := team.create("web-3", "app", "", "Always")
	boot(ctx, t, last, "w2")
	if err := errors.Join(probe.Ping(ctx, last.NS(), recreated), probe.Ping(ctx, last.NS(), PeerIP)); err != nil {
		t.Fatal(err)
	}
	if after := marks(); after != before {
		t.Errorf("the conntrack marks have changed from %s to %s", before, after)
	}
	for _, requireNoLoss := range streams {
		requireNoLoss()
	}
}
