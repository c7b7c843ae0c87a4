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
for VMs yet. Kvnet has the rights that deploy/base gives it.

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
		Folder: folder, Binary: binary, Servers: 1, Lab: lab.BareConfig{Gateways: 1, Workers: 2},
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
	d.Say("A network, a router, an address outside and security groups", "")
	for _, args := range []string{
		"apply -f deploy/examples/outside.yaml -f deploy/examples/security-groups.yaml -f deploy/examples/vxlan.yaml -f deploy/examples/floating-ip.yaml",
		"wait --for=condition=Ready virtualrouter/edge securitygroup/usual securitygroup/web",
		"get virtualrouters,securitygroups",
	} {
		if err := d.kubectl(ctx, args); err != nil {
			return err
		}
	}
	return nil
}

func (d *demo) startVM(ctx context.Context) (err error) {
	d.Say("The VM web-1 starts on w1", "KubeVirt, Multus and ovs-cni are played by the demo: the VM is a namespace, its DHCP client is real.")
	if d.vm, err = d.cluster.VM(ctx, "web-1"); err != nil {
		return err
	}
	lease, err := d.vm.Start(ctx, "w1")
	if err != nil {
		return err
	}
	if lease["ip"] != kubernetes.WebIP.String() {
		return fmt.Errorf("the VM is given the address %s, want %s", lease["ip"], kubernetes.WebIP)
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
	if err := d.kubectl(ctx, "wait --for=condition=Ready floatingip/web-1"); err != nil {
		return err
	}
	if err := d.kubectl(ctx, "get floatingips"); err != nil {
		return err
	}
	if d.page, err = probe.ServeTCP(d.vm.NS, netip.AddrPortFrom(kubernetes.WebIP, 80)); err != nil {
		return err
	}
	if err := cluster.Await(ctx, limit, "an answer of port 80", func() error { return d.ask(ctx, 80) }); err != nil {
		return err
	}
	d.OK("port 80 answers at %s", kubernetes.FloatingIP)
	closed, err := probe.ServeTCP(d.vm.NS, netip.AddrPortFrom(kubernetes.WebIP, 22))
	if err != nil {
		return err
	}
	defer func() { _ = closed.Close() }()
	if d.ask(ctx, 22) == nil {
		return errors.New("port 22 answers, though no security group allows it")
	}
	d.OK("port 22, which no security group allows, doesn't")
	return nil
}

// ask connects to a port of the VM from outside.
func (d *demo) ask(ctx context.Context, port uint16) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	_, err := probe.AskTCP(ctx, d.cluster.Host(lab.External).NS, 0, netip.AddrPortFrom(kubernetes.FloatingIP, port))
	return err
}

func (d *demo) migrateVM(ctx context.Context) error {
	d.Say("The VM migrates to w2 while it is pinged and has a connection", "")
	client := d.cluster.Host(lab.External).NS
	connection, err := probe.OpenTCP(ctx, client, netip.AddrPortFrom(kubernetes.FloatingIP, 80))
	if err != nil {
		return err
	}
	defer func() { _ = connection.Close() }()
	pings, err := probe.StartPing(client, kubernetes.FloatingIP, 20*time.Millisecond)
	if err != nil {
		return err
	}
	m, err := d.vm.Migrate(ctx, "w2")
	if err != nil {
		pings.Stop()
		return err
	}
	err = errors.Join(m.Switch(ctx), m.Complete(ctx), d.kubectl(ctx, "get virtualmachineinstances -o custom-columns=NAME:.metadata.name,NODE:.status.nodeName"), connection.Echo("still there", limit))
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
	d.Say("What can't be had says why", "A floating IP names a router that isn't there:")
	const mistaken = `{"apiVersion":"kubevirt.io/v1","kind":"FloatingIP","metadata":{"name":"web-2"},"spec":{"id":"web-2",
		"routerName":"egde","networkName":"outside","floatingIp":"203.0.113.12","vmName":"web-1","fixedIp":"10.10.0.11"}}`
	if _, err := d.cluster.Feed(ctx, mistaken, "kubectl apply -f -"); err != nil {
		return err
	}
	if err := cluster.Await(ctx, limit, "a reason", func() error {
		out, err := d.cluster.Sh(ctx, "kubectl get floatingip web-2 -o jsonpath='{.status.conditions[0].message}'")
		if err == nil && !strings.Contains(out, "router egde") {
			err = fmt.Errorf("the message is %q", out)
		}
		return err
	}); err != nil {
		return err
	}
	return d.kubectl(ctx, "get floatingips -o wide")
}
