package main

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"kvnet/cmd/internal/usage"
	"kvnet/northbound/cli"
)

const kindsHelp = `Kinds: nodes, networks, security-groups (sg), routers, ports, loadbalancers (lb),
floating-ips (fip), gateways, addresses, switches, flows, members, events, api-configs.
A port may be named by its VM, its MAC or its address, and a switch as NODE/BRIDGE.`

func getCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:   "get KIND [NAME...]",
		Short: "List objects",
		Long:  "List objects. KIND may be a list such as nodes,ports, or all: the kinds that apply writes.\n\n" + kindsHelp,
		Example: `  kvnet get ports --network blue
  kvnet get router edge -o yaml
  kvnet get flows --switch gw1/br-int --owner snat/edge
  kvnet get events --watch`,
	}, allFormats...)
	c.ValidArgsFunction = c.kindThenNames(false)
	f := c.Flags()
	watch := f.BoolP("watch", "w", false, "keep running and print changes")
	f.BoolVar(&c.noHeaders, "no-headers", false, "print tables without headings")
	f.BoolVar(&c.ignoreNotFound, "ignore-not-found", false, "skip objects that do not exist")
	f.StringVar(&c.filter.Network, "network", "", "only the ports, addresses or balancers of this network")
	f.StringVar(&c.filter.Node, "node", "", "only the switches or flows of this node")
	f.StringVar(&c.filter.Switch, "switch", "", "only the flows of this switch")
	f.StringVar(&c.filter.Owner, "owner", "", "only the flows of this owner and of those below it")
	for _, kind := range []string{"network", "node", "switch"} {
		c.completes(kind, c.namesOf(kind))
	}
	return c.runs(func(ctx context.Context, s cli.Session, args []string) error {
		if kinds, err := severalKinds(args); err != nil {
			return err
		} else if kinds != nil {
			if len(args) > 1 || *watch || s.Filter != (cli.Filter{}) {
				return usage.Errorf("names, filters and --watch need a single kind")
			}
			return s.GetKinds(ctx, kinds)
		}
		k, names, err := c.kindAndNames(args)
		if err != nil {
			return err
		}
		for _, filter := range []string{"network", "node", "switch", "owner"} {
			if f.Changed(filter) && !slices.Contains(k.Filters, filter) {
				return usage.Errorf("--%s is not a filter of %s", filter, k.Plural)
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

// severalKinds returns the kinds that "all" or a list in the first argument names, or nil.
func severalKinds(args []string) (kinds []*cli.Kind, err error) {
	if len(args) == 0 || args[0] != "all" && (!strings.Contains(args[0], ",") || strings.Contains(args[0], "/")) {
		return nil, nil
	}
	for word := range strings.SplitSeq(args[0], ",") {
		if word == "all" {
			kinds = append(kinds, cli.WritableKinds()...)
			continue
		}
		k, err := cli.KindNamed(word)
		if err != nil {
			return nil, usage.Wrap(err)
		}
		kinds = append(kinds, k)
	}
	return kinds, nil
}

func describeCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:     "describe KIND [NAME...]",
		Short:   "Show an object with its status, rules and events",
		Long:    "Show an object's fields and status, what it waits for, its rules and its latest events.\n\n" + kindsHelp,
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
