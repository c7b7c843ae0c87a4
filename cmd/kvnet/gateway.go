package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"kvnet/cli"
	"kvnet/cmd/internal/usage"
)

func gatewayCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "gateway", Short: "Drain and undrain gateways"}
	cmd.AddCommand(drainCommand(), undrainCommand())
	return cmd
}

func drainCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:   "drain NODE",
		Short: "Move all routers off a gateway, for example before a reboot",
		Long: `Move all routers off a gateway, one at a time, and wait until none is left. The gateway stays
drained until "kvnet gateway undrain", even across restarts of kvnet. Routers whose "gateway"
field names this node move too. VMs stay on the node. Their distributed floating IPs move to
their routers' gateways, and the command waits for that too.

The command fails if no other gateway is available. With --force the gateway is marked as
drained anyway, and its routers move as soon as another one is available.`,
		Args: usage.Arguments("NODE"),
	})
	force := c.Flags().Bool("force", false, "drain even if no other gateway is available")
	timeout := c.Flags().Duration("timeout", 10*time.Minute, "how long to wait for the routers to move")
	return c.runs(func(ctx context.Context, s cli.Session, args []string) error {
		ctx, cancel := context.WithTimeout(ctx, *timeout)
		defer cancel()
		return s.Drain(ctx, args[0], *force)
	})
}

func undrainCommand() *cobra.Command {
	return newSessionCommand(&cobra.Command{
		Use:   "undrain NODE",
		Short: "Allow routers on a drained gateway again",
		Long:  `Allow routers on a drained gateway again. Routers do not move back automatically.`,
		Args:  usage.Arguments("NODE"),
	}).runs(func(ctx context.Context, s cli.Session, args []string) error { return s.Undrain(ctx, args[0]) })
}
