package main

import (
	"context"

	"github.com/spf13/cobra"

	"kvnet/cli"
	"kvnet/cmd/internal/operands"
	"kvnet/cmd/internal/usage"
)

func deleteCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:   "delete (KIND NAME... | KIND --all | -f FILE)",
		Short: "Delete objects",
		Long: `Delete objects. If the server would refuse one deletion, none is made.

With --all, KIND may be a list such as ports,networks, or "all" for every kind except nodes.
If any of those objects is in a namespace, -n or -A is required.`,
		Example: "  kvnet delete floating-ip web\n  kvnet delete ports --all -n team-a --dry-run\n  kvnet delete -f blue.yaml",
	}, allFormats...)
	c.ValidArgsFunction = c.kindThenNames(true)
	c.namespaceFlags()
	all := c.Flags().Bool("all", false, "delete all objects of the kind")
	c.dryRunFlag("delete nothing; show what would be deleted, or why the server would refuse")
	c.Flags().BoolVar(&c.ignoreNotFound, "ignore-not-found", false, "skip objects that do not exist")
	files := c.Flags().StringArrayP("filename", "f", nil, filesHelp)
	return c.runs(func(ctx context.Context, s cli.Session, args []string) error {
		if c.allNamespaces && c.namespace != "" {
			return usage.Errorf("use either --namespace or --all-namespaces")
		}
		if *all {
			kinds, err := operands.KindsToDelete(c.Command, args)
			if err != nil {
				return err
			}
			return s.DeleteKinds(ctx, kinds)
		}
		if len(*files) > 0 {
			m, err := operands.Manifest(c.Command, *files, args)
			if err != nil {
				return err
			}
			return s.DeleteAll(ctx, m)
		}
		switch k, names, err := c.kindAndNames(args); {
		case err != nil:
			return err
		case !k.Writable():
			return usage.Errorf("%s cannot be deleted with this command", k.Plural)
		case len(names) == 0:
			return usage.Arguments("KIND", "NAME")(c.Command, args)
		default:
			return s.Delete(ctx, k, names)
		}
	})
}
