package main

import (
	"context"

	"github.com/spf13/cobra"

	"kvnet/cli"
	"kvnet/cmd/internal/usage"
)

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
