package main

import (
	"context"

	"github.com/spf13/cobra"

	"kvnet/cli"
	"kvnet/cmd/internal/operands"
	"kvnet/cmd/internal/usage"
)

const filesHelp = "YAML or JSON file, directory of such files, or - for standard input; may be repeated"

func applyCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:   "apply [KIND] -f FILE",
		Short: "Create or replace objects",
		Long: `Create the objects in a file, or replace them if they exist. The format is that of
"kvnet get -o yaml". "kvnet explain KIND" describes the fields, and docs/reference/files.md their
defaults. All objects are validated before the first is written.

With --prune, the other objects of the namespace are deleted, except those from Kubernetes.
With -A, that is every object but nodes.`,
		Example: "  kvnet get router edge -o yaml > edge.yaml\n  kvnet apply -f edge.yaml\n  kvnet apply --prune -n red -f red/",
	}, allFormats...)
	files := c.Flags().StringArrayP("filename", "f", nil, filesHelp)
	c.dryRunFlag("write nothing: \"server\" validates the changes on the server, \"client\" only the files")
	configure := c.planFlags()
	return c.runs(func(ctx context.Context, s cli.Session, args []string) error {
		if err := configure(&s); err != nil {
			return err
		}
		m, err := operands.Manifest(c.Command, *files, args)
		if err != nil {
			return err
		}
		return s.Apply(ctx, m)
	})
}

// planFlags adds the flags that apply and diff share. The result copies them into a session.
func (c *sessionCommand) planFlags() func(*cli.Session) error {
	prune := c.Flags().Bool("prune", false, "also delete the objects that the files lack; needs -n or -A")
	c.Flags().StringVarP(&c.namespace, "namespace", "n", "", "with --prune: delete only in this namespace, and write to no other")
	c.Flags().BoolVarP(&c.allNamespaces, "all-namespaces", "A", false, "with --prune: delete in all namespaces and in none")
	force := c.Flags().Bool("force", false, "let the files move objects between tenants, or write to another namespace than -n")
	return func(s *cli.Session) error {
		s.Prune, s.Force = *prune, *force
		switch {
		case c.allNamespaces && c.namespace != "":
			return usage.Errorf("use either --namespace or --all-namespaces")
		case s.Prune && !c.allNamespaces && c.namespace == "":
			return usage.Errorf("--prune needs -n NAMESPACE, or -A to delete in all namespaces and in none")
		case !s.Prune && c.allNamespaces:
			return usage.Errorf("--all-namespaces has no effect without --prune")
		case s.Prune && s.DryRun == cli.DryRunClient:
			return usage.Errorf("--prune needs the server's objects: use --dry-run=server")
		}
		return nil
	}
}
