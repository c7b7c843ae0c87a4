package kubelets

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/kubernetes/internal/kubevirt"
	"kvnet/integration/kubernetes/internal/testcluster"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
)

const shop = `
apiVersion: kvnet.io/v1alpha1
kind: SecurityGroup
metadata: {name: shop}
spec: {vmSelector: {matchLabels: {app: shop}}, ingress: [{protocol: TCP, port: 8080}]}
---
apiVersion: v1
kind: Service
metadata: {name: shop}
spec: {type: LoadBalancer, loadBalancerClass: kvnet.io/lb, selector: {app: shop}, ports: [{port: 80, targetPort: 8080}]}`

// client opens ten connections a second.
type client struct {
	opened atomic.Int32 // also those that failed
	stop   func()

	mu       sync.Mutex
	failures []error
}

// startClient starts a client. When the test ends, it fails if a connection was refused, reset or never established.
func startClient(t *testing.T, ns *netns.NS, service netip.AddrPort) *client {
	c, done := &client{}, make(chan struct{})
	var running sync.WaitGroup
	open := func() {
		ctx, cancel := context.WithTimeout(context.Background(), testcluster.Limit)
		defer cancel()
		if _, err := probe.AskTCP(ctx, ns, 0, service); err != nil {
			c.mu.Lock()
			c.failures = append(c.failures, err)
			c.mu.Unlock()
		}
		c.opened.Add(1)
	}
	running.Go(func() {
		for tick := time.Tick(100 * time.Millisecond); ; {
			select {
			case <-done:
				return
			case <-tick:
				running.Go(open)
			}
		}
	})
	c.stop = sync.OnceFunc(func() {
		close(done)
		running.Wait()
		if t.Logf("%d connections, %d failed", c.opened.Load(), len(c.failures)); len(c.failures) > 0 {
			t.Errorf("the first failure: %v", c.failures[0])
		}
	})
	t.Cleanup(c.stop)
	return c
}

// wait waits for n more connections.
func (c *client) wait(t *testing.T, n int32) {
	t.Helper()
	want := c.opened.Load() + n
	testcluster.Eventually(t, "more connections", func() error { return expect(c.opened.Load() >= want, "too few") })
}

// testService uses a new Service of the team, with the default health check.
func testService(t *testing.T, c *testcluster.Cluster, x *team) {
	const labels = "{labels: {app: shop}}"
	if _, err := c.Feed(shop+testcluster.Manifest("shop-1", "app", labels)+testcluster.Manifest("shop-2", "app", labels), "kubectl apply -f - -n "+x.name); err != nil {
		t.Fatal(err)
	}
	member := c.StartVM(t, x.name, "shop-1", "w1")
	server := harness.ServeTCP(t, member.NS, netip.AddrPortFrom(member.IP, webPort))
	ip := x.admin.Until(t, "kubectl get service shop -o 'jsonpath={.status.loadBalancer.ingress[0].ip}'", "203.0.113.")
	service := netip.AddrPortFrom(netip.MustParseAddr(ip), servicePort)
	waitMembers(t, c, service, server)

	t.Run("while its only member migrates", func(t *testing.T) {
		client := startClient(t, c.External, service)
		migration := member.Simulated.Migrate("w2")
		for _, step := range []kubevirt.Step{
			kubevirt.Plugged, kubevirt.MigrationStarted, kubevirt.TargetReady, kubevirt.Completed, kubevirt.NotReady, kubevirt.SourceEnded,
		} {
			if err := migration.Through(t.Context(), step); err != nil {
				t.Fatal(err)
			}
			client.wait(t, 15) // longer than the longest recorded dip of Ready
		}
		c.Until(t, testcluster.Kvnet+"describe port "+member.MAC+" | grep -i binding", "w2")
		c.Until(t, fmt.Sprintf("kubectl -n %s get pods -l app=shop --field-selector spec.nodeName=w1", x.name), "Completed")
	})

	t.Run("while a migration waits for a server", func(t *testing.T) {
		client := startClient(t, c.External, service)
		migration := member.Simulated.Migrate(map[string]string{"w1": "w2", "w2": "w1"}[member.Simulated.Node()])
		withoutServers(t, c, func() {
			if err := migration.Through(t.Context(), kubevirt.PodListed); err != nil {
				t.Fatal(err)
			}
			if step, err := migration.Next(t.Context()); step != kubevirt.Plugged || !errors.Is(err, kubevirt.ErrRetry) {
				t.Fatalf("step %q has the result %v, want a refused ADD", step, err)
			}
			client.wait(t, 15)
		})
		testcluster.Finish(t, migration)
		client.wait(t, 15)
		c.Until(t, testcluster.Kvnet+"describe port "+member.MAC+" | grep -i binding", member.Simulated.Node())
	})

	t.Run("while a second member boots", func(t *testing.T) {
		client := startClient(t, c.External, service)
		// It has its address and does not listen, so it would refuse connections.
		booting := c.StartVM(t, x.name, "shop-2", "w2")
		c.Until(t, testcluster.Kvnet+"get lb "+x.name+"/shop -o json", `"`+booting.IP.String()+`"`)
		client.wait(t, 50)
		waitMembers(t, c, service, harness.ServeTCP(t, booting.NS, netip.AddrPortFrom(booting.IP, webPort)))
		client.stop() // before the second member stops
	})
}

// withoutServers calls f while no server runs.
func withoutServers(t *testing.T, c *testcluster.Cluster, f func()) {
	t.Helper()
	const patch = `kubectl -n kvnet patch daemonset kvnet -p '{"spec":{"template":{"spec":{"nodeSelector":{"stopped":%s}}}}}'`
	c.Run(t, fmt.Sprintf(patch, `"yes"`))
	defer c.Run(t, fmt.Sprintf(patch, "null"))
	c.Until(t, `[ -z "$(kubectl -n kvnet get pods -l app.kubernetes.io/name=kvnet -o name)" ]`)
	f()
}
