package kubernetes

import (
	"context"
	"net/netip"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/probe"
)

// checkHub gives each team of peering.md a VM, which must reach the hub's open port and nothing else.
func (r *taskRun) checkHub(ctx context.Context, t *testing.T) {
	hub, err := r.Address(ctx, "kport/vm1.app", ".status.addresses[0]")
	requireNil(t, err)
	closed := []netip.AddrPort{netip.AddrPortFrom(hub, 22)}
	for _, namespace := range []string{"sales", "support"} {
		team := tenant{r.Cluster, t, ctx, namespace}
		team.apply("---\n" + namespacedManifest("SecurityGroup", namespace, "open", "vmSelector: {}, ingress: [{cidr: 0.0.0.0/0}]"))
		v, own := team.start("client", "w2")
		r.cleanups = append(r.cleanups, func() {
			team.run(v.Stop())
			team.kubectl("delete virtualmachines,kvnet-team --all")
		})
		askHub := func() {
			harness.Eventually(t, limit, "the hub responds to "+namespace, func() error {
				seen, err := probe.AskTCP(harness.Context(t, soon/5), v.NS(), 0, netip.AddrPortFrom(hub, 8080))
				if err == nil && seen.Addr() != own {
					t.Errorf("the hub sees %s as %s", own, seen)
				}
				return err
			})
		}
		askHub()
		team.resolves(v.NS(), "vm1.default.internal", hub.String())
		for _, target := range closed {
			if connects, err := probe.ConnectsBefore(v.NS(), target, askHub); connects || err != nil {
				t.Errorf("%s connects to %s: %t, %v", namespace, target, connects, err)
			}
		}
		closed = append(closed, netip.AddrPortFrom(own, 8080))
	}
}
