package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"kvnet/cmd/internal/usage"
	"kvnet/northbound/cli"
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
		Long: `The gateway's routers move to other gateways one after the other, and none comes to it
before "kvnet gateway undrain", also if kvnet is started again. The command ends when the
gateway serves nothing any more. A router whose "gateway" names this one moves, too: that
counts only at the moment in which it is written. On a worker with enableGateway, the VMs stay
and keep their traffic.

It is refused if no other gateway can serve. With --force the wish is stored all the same,
and the routers leave as soon as there is another gateway.`,
		Args: usage.Arguments("NODE"),
	})
	force := c.Flags().Bool("force", false, "do it although no other gateway can serve")
	timeout := c.Flags().Duration("timeout", 10*time.Minute, "how long to wait until the gateway serves nothing")
	return c.runs(func(ctx context.Context, s cli.Session, args []string) error {
		ctx, cancel := context.WithTimeout(ctx, *timeout)
		defer cancel()
		return s.Drain(ctx, args[0], *force)
	})
}

func undrainCommand() *cobra.Command {
	return newSessionCommand(&cobra.Command{
		Use:   "undrain NODE",
		Short: "Let a drained gateway serve again",
		Long:  `Routers may come to the gateway again. None moves back by itself.`,
		Args:  usage.Arguments("NODE"),
	}).runs(func(ctx context.Context, s cli.Session, args []string) error { return s.Undrain(ctx, args[0]) })
}
