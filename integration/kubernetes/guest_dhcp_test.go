package kubernetes

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
)

const guestDHCPNetwork = `
apiVersion: kvnet.io/v1alpha1
kind: Network
metadata: {name: app}
spec: {cidr: 10.10.0.0/24, ipv4Mode: External}
---
apiVersion: kvnet.io/v1alpha1
kind: Router
metadata: {name: edge}
spec: {networks: [app], external: outside}
`

const guestDHCPVM = `---
apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata: {name: %s}
spec:
  runStrategy: Always
  template:
    metadata: {annotations: {%s}}
    spec:
      domain: {devices: {interfaces: [{name: app, bridge: {}}]}}
      networks: [{name: app, multus: {networkName: app}}]
`

func TestAGuestServesDHCPBehindARouter(t *testing.T) {
	ctx := harness.Context(t, 10*time.Minute)
	k := startClusterWith(ctx, t, Config{Servers: 1, Teams: true})
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	objects := guestDHCPNetwork + fmt.Sprintf(guestDHCPVM, "client", "") +
		fmt.Sprintf(guestDHCPVM, "server", `interfaces: '[{"network":"app","ipAddress":"10.10.0.2"}]'`)
	k.must(t, ctx, "kubectl apply -f ../../deploy/examples/provider-network.yaml; kubectl create namespace blue\n"+
		"kubectl -n blue apply -f - <<'EOF'\n"+objects+"EOF\n"+
		"kubectl -n blue wait --timeout=2m --for=condition=Ready knet/app krouter/edge")
	k.must(t, ctx, `(kubectl -n blue patch knet app --type=merge -p '{"spec":{"namespaceSelector":{}}}' 2>&1 || true) | grep 'excludes namespaceSelector'`)

	server, err := k.VMIn(ctx, "blue", "server")
	must(err)
	lease, err := server.Start(ctx, "w1")
	must(err)
	dir := t.TempDir()
	config := filepath.Join(dir, "udhcpd.conf")
	must(os.WriteFile(config, fmt.Appendf(nil, "interface %s\nstart 10.10.0.77\nend 10.10.0.77\nlease_file %s/leases\npidfile %[2]s/pid\n"+
		"option subnet 255.255.255.0\noption router 10.10.0.1\n", lease["interface"], dir), 0o600))
	running, stop := context.WithCancel(ctx)
	defer stop()
	udhcpd := server.NS.Command(running, "busybox", "udhcpd", "-f", "-a", "100", config)
	must(udhcpd.Start())
	t.Cleanup(func() { _ = udhcpd.Wait() }) // it was killed

	client, err := k.VMIn(ctx, "blue", "client")
	must(err)
	must(client.simulated.Start("w2").Finish(ctx))
	k.must(t, ctx, "kubectl -n blue wait --timeout=2m --for=condition=Ready krouter/edge")
	harness.Eventually(t, time.Minute, "a lease from the guest", func() error {
		_, err := client.simulated.Boot(ctx)
		return err
	})
	reaches := func(to *netns.NS, ip, as netip.Addr) {
		t.Helper()
		served, err := probe.ServeTCP(to, netip.AddrPortFrom(ip, 8099))
		must(err)
		defer served.Close()
		harness.Eventually(t, time.Minute, "a connection to "+ip.String(), func() error {
			once, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			seen, err := probe.AskTCP(once, client.simulated.NS(), 0, served.Address)
			if err == nil && seen.Addr() != as {
				err = fmt.Errorf("the client is seen as %s, want %s", seen, as)
			}
			return err
		})
	}
	snat, err := k.Address(ctx, "-n blue krouter/edge", ".status.externalAddress")
	must(err)
	reaches(server.NS, netip.MustParseAddr("10.10.0.2"), netip.MustParseAddr("10.10.0.77"))
	reaches(k.Host(lab.External).NS, PeerIP, snat)
}
