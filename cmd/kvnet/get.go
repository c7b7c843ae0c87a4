package main

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"kvnet/northbound/cli"
)

const kindsHelp = `Kinds: nodes, networks, security-groups (sg), routers, ports, loadbalancers (lb),
floating-ips (fip), gateways, addresses, switches, flows, members, events, api-configs.
A port may be named by its VM, its MAC or its address, and a switch as NODE/BRIDGE.`

func getCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:   "get KIND [NAME...]",
		Short: "List what is there",
		Long:  "List what is there.\n\n" + kindsHelp,
		Example: `  kvnet get ports --network blue
  kvnet get router edge -o yaml
  kvnet get flows --switch gw1/br-int --owner snat/edge
  kvnet get events --watch`,
	}, allFormats...)
	c.ValidArgsFunction = c.kindThenNames(false)
	f := c.Flags()
	watch := f.BoolP("watch", "w", false, "go on and print what changes")
	f.StringVar(&c.filter.Network, "network", "", "only the ports, addresses or balancers of this network")
	f.StringVar(&c.filter.Node, "node", "", "only the switches or flows of this node")
	f.StringVar(&c.filter.Switch, "switch", "", "only the flows of this switch")
	f.StringVar(&c.filter.Owner, "owner", "", "only the flows of this owner and of those below it")
	for _, kind := range []string{"network", "node", "switch"} {
		c.completes(kind, c.namesOf(kind))
	}
	return c.runs(func(ctx context.Context, s cli.Session, args []string) error {
		k, names, err := c.kindAndNames(args)
		if err != nil {
			return err
		}
		for _, filter := range []string{"network", "node", "switch", "owner"} {
			if f.Changed(filter) && !slices.Contains(k.Filters, filter) {
				return misused("--%s is not a filter of %s", filter, k.Plural)
			}
		}
		if err := s.Resolve(ctx, k, names); err != nil {
			return err
		}
		if *watch {
			return s.Watch(ctx, k, names)
		}
		return s.Get(ctx, k, names)
	})
}

func describeCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:     "describe KIND [NAME...]",
		Short:   "Tell the whole story of an object",
		Long:    "Show what is written, what is decided, what the object waits for, its rules and its\nlatest events.\n\n" + kindsHelp,
		Example: "  kvnet describe port vm1\n  kvnet describe router edge -o wide",
	}, allFormats...)
	c.ValidArgsFunction = c.kindThenNames(false)
	return c.runs(func(ctx context.Context, s cli.Session, args []string) error {
		k, names, err := c.kindAndNames(args)
		if err != nil {
			return err
		}
		return s.Describe(ctx, k, names)
	})
}
