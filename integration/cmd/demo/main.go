// Command demo shows kvnet at work on one machine: it builds a small data centre
// of namespaces and real switches, starts a server, configures it with curl as a
// user would, and sends packets. It checks everything that it shows and removes
// all of it in the end. With -keep it waits for an interrupt first, so that one can open
// the status page.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"kvnet/integration/cmd/internal/stage"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/testns"
)

func main() {
	keep := flag.Bool("keep", false, "keep the lab running, and forward a loopback port of this machine to its server")
	port := flag.Uint("port", 8181, "the `port` for -keep")
	flag.Parse()
	var listener net.Listener
	if *keep {
		var err error
		if listener, err = listenOnMachine(*port); err != nil {
			fmt.Fprintf(os.Stderr, "The demo cannot open its port: %v\nChoose another one: make demo KEEP=1 PORT=8282\n", err)
			os.Exit(1)
		}
	}
	testns.Enter()
	d := &demo{}
	d.Main(func(binary string) []func(context.Context) error {
		steps := []func(context.Context) error{
			d.buildLab,
			func(ctx context.Context) error { return d.startServer(ctx, binary) },
			d.showNodes,
			d.showTunnel,
			d.configure,
			d.showPeer,
			d.showPackets,
			func(ctx context.Context) error {
				return d.showRules(ctx, "The rules of the router", "snat/"+routerName)
			},
			d.showBalancer,
			d.showMembers,
			func(ctx context.Context) error {
				return d.showRules(ctx, "The rules and the group of the balancer", "lb/"+balancerName)
			},
			d.showFloatingIP,
			d.showGuardedVM,
			d.showHealing,
			d.showFailOver,
		}
		if *keep {
			steps = append(steps, func(ctx context.Context) error { return d.keepRunning(ctx, listener) })
		}
		return steps
	}, d.close)
}

// demo is what has been built so far.
type demo struct {
	stage.Stage
	lab    *lab.Bare
	server *server.Server

	services map[string]*probe.Service // of the balancer's members, by VM
}

// close stops and removes what there is.
func (d *demo) close() error {
	var errs []error
	for _, s := range d.services {
		errs = append(errs, s.Close())
	}
	if d.server != nil {
		errs = append(errs, d.server.Stop(), d.server.CheckLog())
	}
	if d.lab != nil {
		errs = append(errs, d.lab.Close())
	}
	return errors.Join(errs...)
}

func (d *demo) buildLab(ctx context.Context) (err error) {
	d.Say("Build a data centre in miniature", `
Each machine is a network namespace. The hosts have an Open vSwitch whose database listens
for a manager, and no bridges for VMs yet.

   w1 ─┐                 ┌─ gw1 ─┐              203.0.113.5
       ├─ provider LAN, ─┤       ├─ outside ──── ext
   w2 ─┘    tunnels      └─ gw2 ─┘              172.16.0.1
`)
	if d.lab, err = lab.NewBare(ctx, lab.BareConfig{Workers: 2, Gateways: 2}); err != nil {
		return err
	}
	stage.Command("ovs-vsctl", "set-manager", fmt.Sprintf("ptcp:%d:192.0.2.11", lab.OVSDBPort))
	// Linux keeps a young entry of its ARP table for 1 s against a later answer. When
	// a gateway dies the gap is to be kvnet's alone.
	if err := d.lab.Host(lab.External).Command(ctx, "sysctl", "-q", "net.ipv4.neigh.eth0.locktime=0").Run(); err != nil {
		return fmt.Errorf("configure ext: %w", err)
	}
	d.OK("%d hosts did this and nothing more", len(d.lab.Gateways)+len(d.lab.Workers))
	return nil
}

func (d *demo) startServer(ctx context.Context, binary string) (err error) {
	d.Say("Start the server", "")
	if binary, err = filepath.Abs(binary); err != nil {
		return fmt.Errorf("find the binary: %w", err)
	}
	if d.server, err = server.New(server.Config{
		Binary: binary, Dir: filepath.Join(d.lab.Dir, "server"), Name: "demo", AuditInterval: 2 * time.Second,
		ManageBridges: true, SecurityGroups: server.Default, Args: []string{"--datapath-type=netdev"}, NS: d.lab.ServerNS, Host: "127.0.0.1",
	}); err != nil {
		return err
	}
	d.server.OpenFlow = "0.0.0.0:6653" // the hosts reach it over the management network
	stage.Command("kvnet", d.server.Arguments()...)
	if err := d.server.Start(ctx); err != nil {
		return err
	}
	d.OK("it is ready: REST at http://%s, OpenFlow at %s, metrics at http://%s/metrics", d.server.REST, d.server.OpenFlow, d.server.Metrics)
	return nil
}
