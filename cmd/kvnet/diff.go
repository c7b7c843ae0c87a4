package main

import (
	"context"

	"github.com/spf13/cobra"

	"kvnet/cli"
	"kvnet/cmd/internal/operands"
	"kvnet/cmd/internal/usage"
)

func diffCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:   "diff [KIND] -f FILE",
		Short: "Show what apply would change",
		Long: `Show what "kvnet apply" would change, as a unified diff. The exit code is 0 without
differences, 1 with differences, and 2 after any error.`,
		Example: "  kvnet diff -f blue.yaml\n  kvnet diff --prune -n red -f red/",
	})
	files := c.Flags().StringArrayP("filename", "f", nil, filesHelp)
	configure := c.planFlags()
	return c.runs(func(ctx context.Context, s cli.Session, args []string) error {
		if err := configure(&s); err != nil {
			return err
		}
		m, err := operands.Manifest(c.Command, *files, args)
		differs := false
		if err == nil {
			differs, err = s.Diff(ctx, m)
		}
		switch {
		case err != nil:
			return usage.Wrap(err) // as with diff(1), exit code 1 is taken
		case differs:
			return usage.ErrReported
		}
		return nil
	})
}
