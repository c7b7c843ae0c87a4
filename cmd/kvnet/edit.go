package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"

	"github.com/spf13/cobra"

	"kvnet/cli"
	"kvnet/cmd/internal/usage"
)

func editCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:   "edit KIND [NAME...]",
		Short: "Edit objects in a text editor",
		Long: `Open objects as YAML in the editor that KVNET_EDITOR, KUBE_EDITOR or EDITOR names, else in vi,
and apply what you save. An invalid file is reopened with the error at the top. If an object has
changed in the meantime, nothing is written. Use kubectl for objects that come from Kubernetes.`,
		Example: "  kvnet edit sg web\n  EDITOR=nano kvnet edit router edge -n team-a",
	})
	c.ValidArgsFunction = c.kindThenNames(true)
	c.namespaceFlags()
	return c.runs(func(ctx context.Context, s cli.Session, args []string) error {
		k, names, err := c.kindAndNames(args)
		if err != nil {
			return err
		}
		if !k.Writable() {
			return usage.Errorf("%s are read-only", k.Plural)
		}
		return s.Edit(ctx, k, names, runEditor)
	})
}

// runEditor runs the user's editor, whose command line may have arguments and quotes.
func runEditor(file string) error {
	editor := cmp.Or(os.Getenv("KVNET_EDITOR"), os.Getenv("KUBE_EDITOR"), os.Getenv("EDITOR"), "vi")
	cmd := exec.Command("/bin/sh", "-c", editor+` "$1"`, "sh", file)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("run the editor %q: %w", editor, err)
	}
	return nil
}
