package kubernetes

import (
	"context"
	"fmt"
	"net/netip"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
)

// checkFabric lets the first VM reach a host at the leaf and one in the VRF. Another team with the same addresses names
// the same instances, and reaches neither. An edit of the grants then turns that around.
func (r *taskRun) checkFabric(ctx context.Context, t *testing.T) {
	own, err := r.Address(ctx, "kport/vm1.app", ".status.addresses[0]")
	requireNil(t, err)
	metal := "10.10.0.201"
	if own.String() == metal { // the VM is older than the pool
		metal = "10.10.0.202"
	}
	var hosts []netip.AddrPort
	for _, h := range []struct {
		*lab.Host
		ip string
	}{
		{r.leaf.AddHost(ctx, 10100, lab.HostConfig{Name: "metal", MAC: "02:00:00:00:77:01", Address: metal + "/24"}), metal},
		{r.leaf.AddRoutedHost(ctx, lab.HostConfig{Name: "routed", MAC: "02:00:00:00:77:02", Address: "10.77.0.5/24"}), "10.77.0.5"},
	} {
		hosts = append(hosts, harness.ServeTCP(t, h.NS, netip.AddrPortFrom(netip.MustParseAddr(h.ip), 22)).Address)
	}
	other := tenant{r.Cluster, t, ctx, "other"}
	r.must(t, ctx, "kubectl create namespace other")
	other.apply("---\n" + namespacedManifest("Network", "other", "app", "cidr: 10.10.0.0/24, pool: {start: 10.10.0.2, end: 10.10.0.199}, evpn: rack") +
		"\n---\n" + namespacedManifest("Router", "other", "edge", "networks: [app], evpn: {instance: office, cidrs: [10.77.0.0/16]}"))
	stranger, _ := other.start("vm1", "w2")

	expectOnly := func(granted, refused *netns.NS) {
		for _, host := range hosts {
			ask := func() {
				harness.Eventually(t, limit, fmt.Sprint(granted.Name, " reaches ", host), func() error {
					_, err := probe.AskTCP(harness.Context(t, soon/5), granted, 0, host)
					return err
				})
			}
			ask()
			if connects, err := probe.ConnectsBefore(refused, host, ask); connects || err != nil {
				t.Errorf("%s connects to %s: %t, %v", refused.Name, host, connects, err)
			}
		}
	}
	grantTo := func(namespace, former string) {
		r.must(t, ctx, `kubectl patch kevpn rack office --type merge -p '{"spec":{"namespace":"`+namespace+`"}}'`)
		for _, object := range []string{"knet/app", "krouter/edge"} {
			r.expect(ctx, t, "kubectl get -o yaml -n "+former+" "+object, "reason: EVPNNotGranted")
		}
	}
	expectOnly(r.vms["vm1"].NS(), stranger.NS())
	grantTo("other", "default")
	expectOnly(stranger.NS(), r.vms["vm1"].NS())
	grantTo("default", "other")
	expectOnly(r.vms["vm1"].NS(), stranger.NS())

	other.run(stranger.Stop())
	other.kubectl("delete virtualmachines,kvnet-team --all")
	r.must(t, ctx, "kubectl delete events --all -A") // of the refusals
}
