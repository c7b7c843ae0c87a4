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
