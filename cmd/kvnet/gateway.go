package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvnet/northbound/rest"
)

func gatewayCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "gateway", Short: "Take gateways out of service and back"}
	cmd.AddCommand(drainCommand(), undrainCommand())
	return cmd
}

const gatewaysPath = "/kvnet/v1/gateways"

// settleTime is how long after a router has left a gateway its last announcement is sent. Until
// then somebody may still send to the old gateway.
const settleTime = 4 * time.Second

func drainCommand() *cobra.Command {
	var force bool
	var timeout time.Duration
	cmd := clientCommand(&cobra.Command{
		Use:   "drain NODE",
		Short: "Empty a gateway, for example before its host is restarted",
		Long: `The gateway's routers move to other gateways one after the other, and none comes to it
before "kvnet gateway undrain", also if kvnet is started again. The command ends when the
gateway serves nothing any more. A router whose "gateway" names this one moves, too: that
counts only at the moment in which it is written.

It is refused if no other gateway can serve. With --force the wish is stored all the same,
and the routers leave as soon as there is another gateway.`,
		Args: arguments("NODE"),
	}, func(cmd *cobra.Command, c client, args []string) error {
		ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
		defer cancel()
		if err := c.drain(ctx, cmd.OutOrStdout(), args[0], force); err != nil {
			return fmt.Errorf("drain gateway %q: %w", args[0], err)
		}
		return nil
	})
	cmd.Flags().BoolVar(&force, "force", false, "do it although no other gateway can serve")
	cmd.Flags().DurationVar(&timeout, "timeout", 10*time.Minute, "how long to wait until the gateway serves nothing")
	return cmd
}

// drain has all routers leave a gateway, and waits until they have.
func (c client) drain(ctx context.Context, out io.Writer, node string, force bool) error {
	var g rest.GatewayView
	path := fmt.Sprintf("%s/%s/drain?force=%t", gatewaysPath, url.PathEscape(node), force)
	if err := c.ask(ctx, 10*time.Second, http.MethodPost, path, &g); err != nil {
		return err
	}
	moved := len(g.Routers) > 0
	tick := time.NewTicker(500 * time.Millisecond)
	defer tick.Stop()
	for len(g.Routers) > 0 {
		select {
		case <-ctx.Done():
			return fmt.Errorf("it still serves %s; they go on leaving it", strings.Join(g.Routers, ", "))
		case <-tick.C:
		}
		var answer struct{ Gateways []rest.GatewayView }
		if err := c.ask(ctx, 10*time.Second, http.MethodGet, gatewaysPath, &answer); err != nil {
			return err
		}
		i := slices.IndexFunc(answer.Gateways, func(o rest.GatewayView) bool { return o.Hostname == node })
		if i < 0 || !answer.Gateways[i].Drained {
			return errors.New("somebody has ended that")
		}
		g = answer.Gateways[i]
		if len(g.Routers) > 0 && !slices.ContainsFunc(answer.Gateways, rest.GatewayView.Serves) {
			return fmt.Errorf("it goes on serving %s until another gateway can", strings.Join(g.Routers, ", "))
		}
	}
	if moved {
		select {
		case <-ctx.Done():
		case <-time.After(settleTime):
		}
	}
	_, err := fmt.Fprintf(out, "%s serves nothing, until \"kvnet gateway undrain %s\" lets routers come to it again.\n", node, node)
	return err
}

func undrainCommand() *cobra.Command {
	return clientCommand(&cobra.Command{
		Use:   "undrain NODE",
		Short: "Let a drained gateway serve again",
		Long:  `Routers may come to the gateway again. None moves back by itself.`,
		Args:  arguments("NODE"),
	}, func(cmd *cobra.Command, c client, args []string) error {
		if err := c.ask(cmd.Context(), 10*time.Second, http.MethodPost, gatewaysPath+"/"+url.PathEscape(args[0])+"/undrain", nil); err != nil {
			return fmt.Errorf("undrain gateway %q: %w", args[0], err)
		}
		_, err := fmt.Fprintf(cmd.OutOrStdout(), "Routers may come to %s again.\n", args[0])
		return err
	})
}
