package main

import (
	"context"

	"github.com/spf13/cobra"

	"kvnet/cli"
	"kvnet/cmd/internal/usage"
)

func versionCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:   "version",
		Short: "Print the versions of this program and of the servers",
		Args:  usage.Arguments(),
	}, cli.Table, cli.JSON, cli.YAML)
	clientOnly := c.Flags().Bool("client", false, "print only the client's version")
	return c.runs(func(ctx context.Context, s cli.Session, _ []string) error {
		return s.Version(ctx, version, *clientOnly)
	})
}
