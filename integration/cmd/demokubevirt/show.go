package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"time"

	"kvnet/integration/cluster"
	"kvnet/integration/kubernetes"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
)

// limit is how long a step may take until it shows what it should.
const limit = 30 * time.Second

func (d *demo) buildCluster(ctx context.Context) error {
	d.Say("A cluster with a real API server", `
Each host is a network namespace with an Open vSwitch whose database listens, and no bridges
for VMs yet. Kvnet has the rights that the chart gives it.

   w1 ─┐            ┌─ gw1 ── outside ── a client, 203.0.113.1
   w2 ─┴─ tunnels ──┘
`)
	folder, err := filepath.Abs("integration/kubernetes")
	if err != nil {
		return err
	}
	binary, err := filepath.Abs(d.binary)
	if err != nil {
		return err
	}
	d.cluster, err = kubernetes.StartCluster(ctx, kubernetes.Config{
		Folder: folder, Binary: binary, Servers: 1, Lab: lab.BareConfig{Gateways: 1, Workers: 2}, Teams: true,
	})
	if err != nil {
		return err
	}
	return d.kubectl(ctx, "get nodes -L node-role.kubernetes.io/control-plane")
}

// kubectl shows a command and what it prints.
func (d *demo) kubectl(ctx context.Context, args string) error {
	fmt.Printf("   $ kubectl %s\n", args)
	out, err := d.cluster.Sh(ctx, "cd ../..; kubectl "+args)
	if err != nil {
		return err
	}
	for line := range strings.Lines(out) {
		fmt.Printf("     %s\n", strings.TrimRight(line, "\n"))
	}
	return nil
}

func (d *demo) applyNetwork(ctx context.Context) error {
	d.Say("A team creates two networks, a router, a security group, a floating IP and a Service", "The administrator offers the network outside first.")
	for _, args := range []string{
		"apply -f deploy/examples/provider-network.yaml",
		"create namespace blue",
		"-n blue apply -f deploy/examples/team.yaml -f deploy/examples/team-vms.yaml",
		"-n blue wait --for=condition=Ready knet/app krouter/edge ksg/web",
		"-n blue get knet,krouter",
	} {
		if err := d.kubectl(ctx, args); err != nil {
			return err
		}
	}
	return nil
}

func (d *demo) startVM(ctx context.Context) (err error) {
	d.Say("The VM web-1 starts on w1", "KubeVirt and Multus are simulated, and the VM is a namespace. The CNI plugin and the DHCP client are real.")
	if d.vm, err = d.cluster.VMIn(ctx, "blue", "web-1"); err != nil {
		return err
	}
	lease, err := d.vm.Start(ctx, "w1")
	if err != nil {
		return err
	}
	if d.address, err = netip.ParseAddr(lease["ip"]); err != nil {
		return fmt.Errorf("read the VM's lease: %w", err)
	}
	d.OK("by DHCP it is told: address %s/%s, router %s, MTU %s", lease["ip"], lease["mask"], lease["router"], lease["mtu"])
	if err := cluster.Await(ctx, limit, "the way outside", func() error {
		once, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		return probe.Ping(once, d.vm.NS, kubernetes.PeerIP)
	}); err != nil {
		return err
	}
	d.OK("it reaches %s outside", kubernetes.PeerIP)
	return nil
}

func (d *demo) reachVM(ctx context.Context) (err error) {
	d.Say("A client outside reaches the VM", "")
	if err := d.kubectl(ctx, "-n blue wait --for=condition=Ready kfip/web-1"); err != nil {
		return err
	}
	if err := d.kubectl(ctx, "-n blue get kfip"); err != nil {
		return err
	}
	if d.floatingIP, err = d.cluster.Address(ctx, "-n blue kfip/web-1", ".status.externalAddress"); err != nil {
		return err
	}
	if d.page, err = probe.ServeTCP(d.vm.NS, netip.AddrPortFrom(d.address, 8080)); err != nil {
		return err
	}
	if err := cluster.Await(ctx, limit, "an answer of port 8080", func() error { return d.ask(ctx, d.floatingIP, 8080) }); err != nil {
		return err
	}
	d.OK("port 8080 answers at %s", d.floatingIP)
	closed, err := probe.ServeTCP(d.vm.NS, netip.AddrPortFrom(d.address, 22))
	if err != nil {
		return err
	}
	defer func() { _ = closed.Close() }()
	if d.ask(ctx, d.floatingIP, 22) == nil {
		return errors.New("port 22 answers, though no security group allows it")
	}
	d.OK("port 22, which no security group allows, doesn't")
	return nil
}

func (d *demo) reachService(ctx context.Context) error {
	d.Say("The Service balances over the ready VMs with its label", "")
	for _, args := range []string{"-n blue wait --for=condition=Ready service/web", "-n blue get services"} {
		if err := d.kubectl(ctx, args); err != nil {
			return err
		}
	}
	ip, err := d.cluster.Address(ctx, "-n blue service/web", ".status.loadBalancer.ingress[0].ip")
	if err != nil {
		return err
	}
	if err := cluster.Await(ctx, limit, "a response of the Service", func() error { return d.ask(ctx, ip, 80) }); err != nil {
		return err
	}
	d.OK("port 80 answers at %s", ip)
	return nil
}

// ask connects to an address from outside.
func (d *demo) ask(ctx context.Context, ip netip.Addr, port uint16) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	_, err := probe.AskTCP(ctx, d.cluster.Host(lab.External).NS, 0, netip.AddrPortFrom(ip, port))
	return err
}

func (d *demo) migrateVM(ctx context.Context) error {
	d.Say("The VM migrates to w2 while it is pinged and has a connection", "")
	client := d.cluster.Host(lab.External).NS
	connection, err := probe.OpenTCP(ctx, client, netip.AddrPortFrom(d.floatingIP, 8080))
	if err != nil {
		return err
	}
	defer func() { _ = connection.Close() }()
	pings, err := probe.StartPing(client, d.floatingIP, 20*time.Millisecond)
	if err != nil {
		return err
	}
	m, err := d.vm.Migrate(ctx, "w2")
	if err != nil {
		pings.Stop()
		return err
	}
	err = errors.Join(m.Switch(ctx), m.Complete(ctx), d.kubectl(ctx, "-n blue get virtualmachineinstances -o custom-columns=NAME:.metadata.name,NODE:.status.nodeName"), connection.Echo("still there", limit))
	r := pings.Stop()
	if err != nil {
		return err
	}
	if len(r.Lost) > 10 { // the VM itself is away for a moment
		return fmt.Errorf("the network has lost packets: %s", r)
	}
	d.OK("pings: %s", r)
	d.OK("the connection goes on")
	return nil
}

func (d *demo) explainMistake(ctx context.Context) error {
	d.Say("What is not ready says why", "A floating IP names a VM that does not exist:")
	const mistaken = `{"apiVersion":"kvnet.io/v1alpha1","kind":"FloatingIP","metadata":{"name":"web-2"},"spec":{"vm":"wbe-2"}}`
	if _, err := d.cluster.Feed(ctx, mistaken, "kubectl -n blue apply -f -"); err != nil {
		return err
	}
	if err := cluster.Await(ctx, limit, "a reason", func() error {
		out, err := d.cluster.Sh(ctx, "kubectl -n blue get kfip web-2 -o jsonpath='{.status.conditions[0].message}'")
		if err == nil && !strings.Contains(out, "VM wbe-2") {
			err = fmt.Errorf("the message is %q", out)
		}
		return err
	}); err != nil {
		return err
	}
	return d.kubectl(ctx, "-n blue get kfip -o wide")
}
