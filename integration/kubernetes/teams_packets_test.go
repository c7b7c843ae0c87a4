package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
)

// runningTeam is a namespace with the examples, and two of its VMs.
type runningTeam struct {
	web, db                 *netns.NS
	webIP, dbIP             netip.Addr
	snat, floating, service netip.Addr
}

func (k *Cluster) startTeam(ctx context.Context, t *testing.T, namespace string) (r runningTeam) {
	k.must(t, ctx, fmt.Sprintf("kubectl create namespace %s; cd ../../deploy/examples; kubectl -n %[1]s apply -f team.yaml -f team-vms.yaml\n"+
		"kubectl -n %[1]s wait --timeout=2m --for=condition=Ready knet/app knet/db krouter/edge", namespace))
	start := func(name, worker string) (*netns.NS, netip.Addr) {
		v, err := k.VMIn(ctx, namespace, name)
		if err != nil {
			t.Fatal(err)
		}
		lease, err := v.Start(ctx, worker)
		if err != nil {
			t.Fatal(err)
		}
		ip := netip.MustParseAddr(lease["ip"])
		served, err := probe.ServeTCP(v.NS, netip.AddrPortFrom(ip, 8080))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = served.Close() })
		return v.NS, ip
	}
	r.web, r.webIP = start("web-1", "w1")
	r.db, r.dbIP = start("db-1", "w2")
	k.must(t, ctx, "kubectl -n "+namespace+" wait --timeout=2m --for=condition=Ready kfip/web-1 service/web ksg/web")
	address := func(object, path string) netip.Addr {
		ip, err := k.Address(ctx, "-n "+namespace+" "+object, path)
		if err != nil {
			t.Fatal(err)
		}
		return ip
	}
	r.snat, r.floating = address("krouter/edge", ".status.externalAddress"), address("kfip/web-1", ".status.externalAddress")
	r.service = address("service/web", ".status.loadBalancer.ingress[0].ip")
	return r
}

func TestTheKindsOfTeamsCarryPackets(t *testing.T) {
	ctx := harness.Context(t, 10*time.Minute)
	k := startClusterWith(ctx, t, Config{Servers: 1, Teams: true})
	k.must(t, ctx, "kubectl apply -f ../../deploy/examples/provider-network.yaml")
	blue, red, outside := k.startTeam(ctx, t, "blue"), k.startTeam(ctx, t, "red"), k.Host(lab.External).NS
	ask := func(from *netns.NS, to netip.Addr, port uint16) (netip.Addr, error) {
		once, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		seen, err := probe.AskTCP(once, from, 0, netip.AddrPortFrom(to, port))
		return seen.Addr(), err
	}
	reaches := func(what string, from *netns.NS, to netip.Addr, port uint16, as netip.Addr) {
		t.Helper()
		harness.Eventually(t, time.Minute, what, func() error {
			seen, err := ask(from, to, port)
			if err == nil && seen != as {
				err = fmt.Errorf("the client is seen as %s, want %s", seen, as)
			}
			return err
		})
	}
	for _, r := range []runningTeam{blue, red} {
		reaches("from outside to the floating IP", outside, r.floating, 8080, PeerIP)
		reaches("from outside to the Service", outside, r.service, 80, PeerIP)
		reaches("between the networks", r.db, r.webIP, 8080, r.dbIP)
	}
	reaches("from a floating IP to the other team's", red.web, blue.floating, 8080, red.floating)
	reaches("from a floating IP to the other team's Service", red.web, blue.service, 80, red.floating)
	reaches("by SNAT to the other team's floating IP", red.db, blue.floating, 8080, red.snat)
	reaches("by SNAT to the team's own Service", blue.db, blue.service, 80, blue.snat)
	if _, err := ask(blue.web, blue.dbIP, 8080); err == nil {
		t.Error("a VM without a group accepts a connection from another network")
	}

	k.must(t, ctx, fmt.Sprintf(`kubectl -n blue patch service web -p '{"spec":{"loadBalancerSourceRanges":["%s/32"]}}'`, red.snat))
	harness.Eventually(t, time.Minute, "the source range", func() error {
		if _, err := ask(outside, blue.service, 80); err == nil {
			return errors.New("a client outside the range connects")
		}
		return nil
	})
	reaches("from the source range", red.db, blue.service, 80, red.snat)
	reaches("past the Service", outside, blue.floating, 8080, PeerIP)
	if _, err := ask(outside, blue.service, 80); err == nil {
		t.Error("a client outside the source range connects")
	}
}
