package kubernetes

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
)

const defaultDenyWithPass = `
apiVersion: kvnet.io/v1alpha1
kind: FirewallPolicy
metadata: {name: https}
spec: {priority: 500, action: Pass, namespaceSelector: {}, ingress: [{protocol: TCP, port: 443, cidr: 203.0.113.0/24}]}
---
apiVersion: kvnet.io/v1alpha1
kind: FirewallPolicy
metadata: {name: default-deny}
spec: {priority: 900, action: Deny, namespaceSelector: {}, ingress: [{}]}`

func TestServicesDropADeadMemberUnderADefaultDeny(t *testing.T) {
	harness.Long(t)
	ctx := harness.Context(t, 10*time.Minute)
	k := startClusterWith(ctx, t, Config{Servers: 1, Teams: true})
	_, err := k.Feed(ctx, defaultDenyWithPass, "kubectl apply -f ../../deploy/examples/provider-network.yaml -f -")
	requireNil(t, err)
	k.must(t, ctx, "kubectl wait --timeout 2m --for condition=Ready kfw --all")
	for _, namespace := range []string{"red", "blue"} {
		team := k.newTenant(ctx, t, namespace)
		team.kubectl(`patch ksg/web --type merge -p '{"spec":{"ingress":[{"protocol":"TCP"}]}}'`)
		team.kubectl(`patch service/web --type merge -p '{"spec":{"ports":[{"port":80,"targetPort":443}]}}'`)
		var members []*probe.Service
		for i, node := range []string{"w1", "w2"} {
			vm, ip := team.start(fmt.Sprint("web-", i+1), node)
			https, err := probe.ServeTCP(vm.NS(), netip.AddrPortFrom(ip, 443))
			requireNil(t, err)
			t.Cleanup(func() { _ = https.Close() })
			members = append(members, https)
		}
		service := team.reachable("web")
		team.eventually("the second member serves", func() error {
			c, err := probe.OpenTCP(harness.Context(t, 5*time.Second), k.Host(lab.External).NS, service)
			if err != nil {
				return err
			}
			defer c.Close()
			if !members[1].HasConnection(c.Seen) {
				return fmt.Errorf("the first one has %s", c.Seen)
			}
			return nil
		})

		requireNil(t, members[1].Close())
		team.eventually("only the first member gets connections", func() error {
			for range 30 {
				if err := team.connect(service, 5*time.Second); err != nil {
					return err
				}
			}
			return nil
		})
	}
}
