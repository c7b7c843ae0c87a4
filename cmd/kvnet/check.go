package main

import (
	"context"

	"github.com/spf13/cobra"

	"kvnet/cli"
	"kvnet/cmd/internal/usage"
)

func checkCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:   "check",
		Short: "Find common faults and suggest remedies",
		Long: `Check servers, nodes, switches, ports and objects. A finding says what the fault affects,
what kvnet has done about it, and how to fix it.

Test packets find blocked tunnels, missing VLANs, MTU mismatches and rogue DHCP servers,
which takes a few seconds. The exit code is 1 if there is a problem; warnings do not count.`,
		Args: usage.Arguments(),
	}, cli.Table, cli.JSON, cli.YAML)
	passive := c.Flags().Bool("passive", false, "send no test packets")
	hosts := c.Flags().Bool("hosts", false, "read each host's OVSDB even if the servers run with --manage-bridges=false")
	return c.runs(func(ctx context.Context, s cli.Session, _ []string) error { return s.Check(ctx, !*passive, *hosts) })
}

func supportBundleCommand() *cobra.Command {
	return newSessionCommand(&cobra.Command{
		Use:   "support-bundle FILE",
		Short: "Collect objects, rules, logs and metrics for a bug report",
		Long: `Write a new .tar.gz file with all objects, rules and events, the result of "kvnet check",
and the settings, log and metrics of this server and of the leader. It holds no
passwords, keys or tokens. It does hold names and addresses. With FILE "-", it goes to standard output.`,
		Args: usage.Arguments("FILE"),
	}).runs(func(ctx context.Context, s cli.Session, args []string) error {
		return s.SaveSupportBundle(ctx, args[0])
	})
}
