package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"kvnet/cmd/internal/usage"
	"kvnet/northbound/cli"
)

const filesHelp = "file of YAML or JSON, a directory of such files, or - for standard input; may be repeated"

func applyCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:   "apply [KIND] -f FILE",
		Short: "Create or replace objects",
		Long: `Create the objects of a file, or replace those that exist. The file has objects with the
fields of REST, as "kvnet get -o yaml" prints them; docs/files.md lists those that may
be left out. All objects are checked before the first is written.`,
		Example: "  kvnet get router edge -o yaml > edge.yaml\n  kvnet apply -f edge.yaml",
	}, allFormats...)
	files := c.Flags().StringArrayP("filename", "f", nil, filesHelp)
	c.dryRunFlag("write nothing; server: have the server try the writes; client: only check the files")
	return c.runs(func(ctx context.Context, s cli.Session, args []string) error {
		m, err := c.manifest(*files, args)
		if err != nil {
			return err
		}
		return s.Apply(ctx, m)
	})
}

func deleteCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:     "delete (KIND NAME... | -f FILE)",
		Short:   "Delete objects",
		Example: "  kvnet delete floating-ip web\n  kvnet delete -f blue.yaml",
	}, allFormats...)
	c.ValidArgsFunction = c.kindThenNames(true)
	c.dryRunFlag("delete nothing; show what would be deleted, or why the server would refuse")
	c.Flags().BoolVar(&c.ignoreNotFound, "ignore-not-found", false, "skip objects that do not exist")
	files := c.Flags().StringArrayP("filename", "f", nil, filesHelp)
	return c.runs(func(ctx context.Context, s cli.Session, args []string) error {
		if len(*files) > 0 {
			m, err := c.manifest(*files, args)
			if err != nil {
				return err
			}
			return s.DeleteAll(ctx, m)
		}
		switch k, names, err := c.kindAndNames(args); {
		case err != nil:
			return err
		case !k.Writable():
			return usage.Errorf("%s can't be deleted with this command", k.Plural)
		case len(names) == 0:
			return usage.Arguments("KIND", "NAME")(c.Command, args)
		default:
			return s.Delete(ctx, k, names)
		}
	})
}

// manifest reads files. args may name the kind of their objects.
func (c *sessionCommand) manifest(files, args []string) (m cli.Manifest, err error) {
	var kind *cli.Kind
	switch {
	case len(files) == 0:
		return m, usage.Arguments("-f FILE")(c.Command, nil)
	case slices.ContainsFunc(args, isFile):
		return m, usage.Errorf("each file needs its own -f: -f %s -f %s", files[len(files)-1], args[slices.IndexFunc(args, isFile)])
	case c.Flags().Changed("dry-run") && len(args) == 1 && slices.Contains([]string{"client", "server", "none"}, args[0]):
		return m, usage.Errorf("the value of --dry-run needs an equals sign: --dry-run=%s", args[0])
	case len(args) > 1:
		return m, usage.Arguments("KIND")(c.Command, args)
	case len(args) == 1:
		if kind, err = cli.KindNamed(args[0]); err != nil {
			return m, usage.Wrap(err)
		}
	}
	m, err = cli.ReadManifest(files, c.InOrStdin(), kind)
	m.Warn(c.ErrOrStderr())
	return m, err
}

// isFile reports whether an argument is meant as a file or directory, not as a kind.
func isFile(arg string) bool {
	if _, err := cli.KindNamed(arg); err == nil {
		return false
	}
	_, err := os.Stat(arg)
	return err == nil || slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(arg))
}
