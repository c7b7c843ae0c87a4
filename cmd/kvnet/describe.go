package main

import (
	"context"

	"github.com/spf13/cobra"

	"kvnet/cli"
)

func describeCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:     "describe KIND [NAME...]",
		Short:   "Show an object with its status, OpenFlow rules and events",
		Long:    "Show an object's spec, status, missing dependencies, OpenFlow rules and recent events.\n\n" + kindsHelp,
		Example: "  kvnet describe port vm1\n  kvnet describe router edge -o wide",
	}, allFormats...)
	c.ValidArgsFunction = c.kindThenNames(false)
	c.namespaceFlags()
	return c.runs(func(ctx context.Context, s cli.Session, args []string) error {
		k, names, err := c.kindAndNames(args)
		if err != nil {
			return err
		}
		return s.Describe(ctx, k, names)
	})
}
