package main

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"kvnet/cli"
	"kvnet/cmd/internal/operands"
	"kvnet/cmd/internal/usage"
)

const kindsHelp = `Kinds: nodes, networks, security-groups (sg), firewall-policies (fwp), routers, ports,
loadbalancers (lb), floating-ips (fip), gateways, addresses, hold-downs, evpn-routes, switches,
flows, members, events, api-configs.
NAME is a name or id. A port may be named by its VM, VM.INTERFACE, MAC or IP address, a load
balancer or floating IP by its address, a switch as NODE/BRIDGE, and an object's events as KIND/NAME.`

func getCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:   "get KIND [NAME...]",
		Short: "List objects",
		Long:  "List objects. KIND may be a list such as nodes,ports, or \"all\" for the kinds that apply can write.\nWithout -n, the objects of all namespaces are listed.\n\n" + kindsHelp,
		Example: `  kvnet get ports --network blue
  kvnet get ports -n team-a --sort-by .ipAddress
  kvnet get router edge -o yaml
  kvnet get ports -o jsonpath='{.items[*].ipAddress}'
  kvnet get flows --switch gw1/br-int --owner snat/edge
  kvnet get events --watch`,
	}, allFormats...)
	c.ValidArgsFunction = c.kindThenNames(false)
	c.namespaceFlags()
	f := c.Flags()
	watch := f.BoolP("watch", "w", false, "keep running and print changes")
	sortBy := f.String("sort-by", "", "sort by this field, given as a JSONPath such as .ipAddress")
	f.BoolVar(&c.noHeaders, "no-headers", false, "print tables without headers")
	f.BoolVar(&c.ignoreNotFound, "ignore-not-found", false, "skip objects that do not exist")
	f.StringVar(&c.filter.Network, "network", "", "only the ports, addresses or load balancers of this network")
	f.StringVar(&c.filter.Node, "node", "", "only the switches or flows of this node")
	f.StringVar(&c.filter.Switch, "switch", "", "only the flows of this switch")
	f.StringVar(&c.filter.Owner, "owner", "", "only the flows whose OWNER is this, or starts with it and a slash")
	for _, kind := range []string{"network", "node", "switch"} {
		c.completes(kind, c.namesOf(kind))
	}
	return c.runs(func(ctx context.Context, s cli.Session, args []string) (err error) {
		if f.Changed("sort-by") {
			if s.SortBy, err = operands.SortField(*sortBy); err != nil {
				return err
			}
		}
		if kinds, err := operands.Kinds(args, c.allKinds()); err != nil {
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
