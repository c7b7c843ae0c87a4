package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
)

func TestATeamsFloatingIPShowsItsNodeAndFollowsAMigration(t *testing.T) {
	ctx := harness.Context(t, 10*time.Minute)
	k := startClusterWith(ctx, t, Config{Servers: 1, Teams: true, Lab: lab.BareConfig{Gateways: 1, Workers: 2, Combined: 2}})
	k.must(t, ctx, fmt.Sprintf(`kubectl annotate nodes w1 w2 'sonaproject.github.io/gateway-config={"gatewayBridgeName":"outside","runVMs":true}' \
		'sonaproject.github.io/physnet-config=[{"network":"outside","interface":%q}]'`, lab.IntfExternal))
	distribute := func(on bool) {
		k.must(t, ctx, fmt.Sprintf(`kubectl patch providernetwork outside --type merge -p '{"spec":{"distributedFloatingIps":%t}}'`, on))
	}
	prelude := fmt.Sprintf(`kvnet() { KVNET_URL=http://%s KVNET_PASSWORD=rocks %q "$@"; }; `, k.Servers[0].REST, k.Servers[0].Binary)
	prints := func(command, pattern string) {
		t.Helper()
		harness.Eventually(t, time.Minute, command, func() error {
			if out := k.must(t, ctx, prelude+command); !regexp.MustCompile(pattern).MatchString(out) {
				return fmt.Errorf("the output does not match %s:\n%s", pattern, out)
			}
			return nil
		})
	}
	const status = "kubectl -n blue get kfip web-1 -o 'jsonpath=<{.status.distribution}>'"

	// The example's Service would keep the floating IP on the gateway.
	k.must(t, ctx, `kubectl create namespace blue; cd ../../deploy/examples; kubectl apply -f provider-network.yaml
		kubectl -n blue apply -f team.yaml -f team-vms.yaml; kubectl -n blue delete service web
		kubectl -n blue wait --timeout=2m --for=condition=Ready knet/app krouter/edge`)
	distribute(true)
	prints(status, `"reason":"NoVM"`)

	vm, err := k.VMIn(ctx, "blue", "web-1")
	requireNil(t, err)
	lease, err := vm.Start(ctx, "w1")
	requireNil(t, err)
	served, err := probe.ServeTCP(vm.NS, netip.AddrPortFrom(netip.MustParseAddr(lease["ip"]), 8080))
	requireNil(t, err)
	t.Cleanup(func() { _ = served.Close() })
	address, err := k.Address(ctx, "-n blue kfip/web-1", ".status.externalAddress")
	requireNil(t, err)
	worksWith := func(distribution string) {
		t.Helper()
		prints(status, "<"+distribution+">")
		harness.Eventually(t, time.Minute, "a connection to the floating IP", func() error {
			once, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			_, err := probe.AskTCP(once, k.Host(lab.External).NS, 0, netip.AddrPortFrom(address, 8080))
			return err
		})
	}
	worksWith(`{"node":"w1"}`)

	migration, err := vm.Migrate(ctx, "w2")
	requireNil(t, err)
	requireNil(t, errors.Join(migration.Switch(ctx), migration.Complete(ctx)))
	worksWith(`{"node":"w2"}`)
	prints("kvnet get floating-ips -A", `(?m) w2$`)

	k.must(t, ctx, prelude+"kvnet gateway drain w2")
	worksWith(`{"node":"(gw1|w1)","reason":"NodeUnfit"}`)
	distribute(false)
	worksWith("")
}
