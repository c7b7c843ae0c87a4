package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvnet/cli"
	"kvnet/cmd/internal/usage"
)

func topCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:   "top [KIND [NAME...]]",
		Short: "Show current traffic and drop rates",
		Long: `Show current traffic and drop rates, busiest first. "kvnet describe" shows the totals.

Kinds: ports (the default), routers, floating-ips (fip), loadbalancers (lb).
SENT is what a VM or load balancer member sends, or what leaves for the external network.
A member's rates include its other traffic through the gateway, such as SNAT and health checks.`,
		Example: "  kvnet top\n  kvnet top ports -n team-a --sort-by drops\n  kvnet top lb shop --interval 10s",
	}, cli.Table, cli.JSON, cli.YAML, cli.JSONPath)
	c.ValidArgsFunction = func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if len(args) == 0 {
			return beginningWith([]string{"ports", "routers", "floating-ips", "loadbalancers"}, prefix), cobra.ShellCompDirectiveNoFileComp
		}
		return c.kindThenNames(true)(cmd, args, prefix)
	}
	c.namespaceFlags()
	orders := strings.Join(cli.TopOrders, ", ")
	order := c.Flags().String("sort-by", cli.TopOrders[0], "sort by one of: "+orders)
	c.completes("sort-by", cobra.FixedCompletions(cli.TopOrders, cobra.ShellCompDirectiveNoFileComp))
	interval := c.Flags().Duration("interval", 2*time.Second, "how long to measure")
	c.Flags().BoolVar(&c.noHeaders, "no-headers", false, "print the table without headers")
	return c.runs(func(ctx context.Context, s cli.Session, args []string) error {
		if len(args) == 0 {
			args = []string{"ports"}
		}
		k, names, err := c.kindAndNames(args)
		switch {
		case err != nil:
			return err
		case !k.HasTraffic():
			return usage.Errorf("%s have no traffic counters: use ports, routers, floating-ips or loadbalancers", k.Plural)
		case !slices.Contains(cli.TopOrders, *order):
			return usage.Errorf("--sort-by %q: must be one of %s", *order, orders)
		case *interval < time.Second:
			return usage.Errorf("--interval %s: must be at least 1s, because switches update their counters twice a second", *interval)
		}
		return s.Top(ctx, k, names, *interval, *order)
	})
}
