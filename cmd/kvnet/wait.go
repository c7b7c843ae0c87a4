package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"kvnet/cli"
	"kvnet/cmd/internal/operands"
	"kvnet/cmd/internal/usage"
)

func waitCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:   "wait (KIND NAME... | KIND --all | -f FILE)",
		Short: "Wait until objects are ready, created or deleted",
		Long: `Wait until objects meet a condition. An object is ready when it can carry traffic: nothing that
it needs is missing, and its rules are installed. So a node must be COMPLETE, a port's VM must run,
and a load balancer must have a member that works.`,
		Example: `  kvnet wait -f blue.yaml
  kvnet wait port vm1 --for delete --timeout 2m
  kvnet wait router edge --for 'jsonpath={.gateway}=gw2'`,
	})
	c.ValidArgsFunction = c.kindThenNames(false)
	c.namespaceFlags()
	f := c.Flags()
	files := f.StringArrayP("filename", "f", nil, filesHelp)
	all := f.Bool("all", false, "wait for all objects of the kind")
	wanted := f.String("for", "ready", "condition: ready, create, delete or jsonpath={PATH}[=VALUE]")
	timeout := f.Duration("timeout", 30*time.Second, "how long to wait; 0: check once")
	return c.runs(func(ctx context.Context, s cli.Session, args []string) error {
		condition, err := operands.Condition(*wanted)
		if err != nil {
			return err
		}
		if condition.Timeout = *timeout; *timeout < 0 {
			return usage.Errorf("--timeout: %s is negative", *timeout)
		}
		if len(*files) > 0 {
			m, err := operands.Manifest(c.Command, *files, args)
			if err != nil {
				return err
			}
			return s.WaitAll(ctx, m, condition)
		}
		switch k, names, err := c.kindAndNames(args); {
		case err != nil:
			return err
		case *all == (len(names) > 0):
			return usage.Errorf("%s needs either names or --all", c.CommandPath())
		case condition.State == cli.Ready && !k.Writable():
			return usage.Errorf("%s have no ready condition; use --for jsonpath", k.Plural)
		default:
			return s.Wait(ctx, k, names, condition)
		}
	})
}
