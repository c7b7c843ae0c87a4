package main

import (
	"context"

	"github.com/spf13/cobra"

	"kvnet/cmd/internal/usage"
	"kvnet/northbound/cli"
)

func checkCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:   "check",
		Short: "Find common faults and suggest remedies",
		Long: `Check servers, nodes, switches, ports and objects. Test packets find paths between
nodes that are blocked or too narrow, and other DHCP servers; that takes some
seconds. The exit code is 1 if there is a problem. Warnings don't count.`,
		Args: usage.Arguments(),
	}, cli.Table, cli.JSON, cli.YAML)
	passive := c.Flags().Bool("passive", false, "send no test packets")
	hosts := c.Flags().Bool("hosts", false, "read the databases of the hosts although kvnet doesn't manage their bridges")
	return c.runs(func(ctx context.Context, s cli.Session, _ []string) error { return s.Check(ctx, !*passive, *hosts) })
}

func supportBundleCommand() *cobra.Command {
	return newSessionCommand(&cobra.Command{
		Use:   "support-bundle FILE",
		Short: "Collect objects, rules, logs and metrics for a bug report",
		Long: `Write a new .tar.gz file with all objects, rules and events, the result of "kvnet check",
and the settings, log and metrics of this server and of the leader. It holds no
passwords, keys or tokens. It does hold names and addresses.`,
		Args: usage.Arguments("FILE"),
	}).runs(func(ctx context.Context, s cli.Session, args []string) error {
		return s.SaveSupportBundle(ctx, args[0])
	})
}
