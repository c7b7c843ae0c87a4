package kubernetes

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
)

const (
	idleRouters = 2000
	idleFor     = 30 * time.Second
)

// BenchmarkIdleCPU measures an idle server's CPU time with 2,000 Routers.
func BenchmarkIdleCPU(b *testing.B) {
	ctx := harness.Context(b, 30*time.Minute)
	k := startClusterWith(ctx, b, Config{Servers: 1, Teams: true})
	must := func(err error) {
		b.Helper()
		if err != nil {
			b.Fatal(err)
		}
	}
	cpu := func() float64 {
		seconds, _, err := k.Servers[0].Metric(ctx, "process_cpu_seconds_total")
		must(err)
		return seconds
	}
	measure := func(routers int) {
		time.Sleep(4 * time.Second)
		before, began := cpu(), time.Now()
		time.Sleep(idleFor)
		b.Logf("%d routed Routers: %.1f s of CPU to get there, then %.1f %% of a core", routers, before, 100*(cpu()-before)/time.Since(began).Seconds())
	}
	measure(0)

	manifests := []string{teamManifest("ProviderNetwork", outside, fmt.Sprintf(
		"{physicalNetwork: %s, cidr: 203.0.0.0/16, pool: {start: 203.0.0.2, end: 203.0.255.254}, gateway: %s, external: true, routedPrefixes: [10.128.0.0/9], namespaceSelector: {}}", outside, PeerIP))}
	must(k.Host(lab.External).IP(ctx, "route", "add", "203.0.0.0/16", "dev", "eth0"))
	const perTeam = 10
	for i := range idleRouters {
		if i%perTeam == 0 {
			manifests = append(manifests, fmt.Sprintf("{apiVersion: v1, kind: Namespace, metadata: {name: t%d}}", i/perTeam))
		}
		head := fmt.Sprintf("apiVersion: kvnet.io/v1alpha1, metadata: {namespace: t%d, name: n%d}", i/perTeam, i)
		manifests = append(manifests, fmt.Sprintf("{%s, kind: Network, spec: {cidr: 10.%d.%d.0/24}}", head, 128+i>>8, i&0xff),
			fmt.Sprintf("{%s, kind: Router, spec: {networks: [n%d], external: %s, routeExternal: true}}", head, i, outside))
	}
	_, err := k.Feed(ctx, "---\n"+strings.Join(manifests, "\n---\n"), "kubectl create --validate=false -f -")
	must(err)
	harness.Eventually(b, 5*time.Minute, "ready Routers", func() error {
		time.Sleep(5 * time.Second) // the list is expensive
		out, err := k.Sh(ctx, `kubectl get krouter -A -o jsonpath='{range .items[*]}{.status.conditions[0].reason}:{.status.conditions[0].message}{"\n"}{end}'`)
		if n := strings.Count(out, "Ready:"); err == nil && n != idleRouters {
			err = fmt.Errorf("%d are ready: %.500s", n, out)
		}
		return err
	})
	measure(idleRouters)
	saveProfile(ctx, b, k.Servers[0].Server, "idle")
}
