package main

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"kvnet/cli"
	"kvnet/cmd/internal/contexts"
	"kvnet/cmd/internal/operands"
	"kvnet/cmd/internal/usage"
	"kvnet/internal/jsonpath"
)

// sessionCommand is a command that package cli carries out.
type sessionCommand struct {
	*cobra.Command
	target  *contexts.Target
	format  string
	formats []string
	filter  cli.Filter

	dryRun, namespace                        string
	noHeaders, ignoreNotFound, allNamespaces bool
}

var allFormats = []cli.Format{cli.Table, cli.Wide, cli.JSON, cli.YAML, cli.Name, cli.JSONPath}

// callTimeout bounds each call of a server.
const callTimeout = 80 * time.Second

func newSessionCommand(cmd *cobra.Command, formats ...cli.Format) *sessionCommand {
	c := &sessionCommand{Command: cmd, dryRun: "none", target: contexts.NewTarget(cmd)}
	for _, f := range formats {
		c.formats = append(c.formats, string(f))
	}
	if len(formats) > 0 {
		cmd.Flags().StringVarP(&c.format, "output", "o", c.formats[0], "output format: "+strings.Replace(strings.Join(c.formats, ", "), "jsonpath", "jsonpath=TEMPLATE", 1))
		c.completes("output", cobra.FixedCompletions(c.formats, cobra.ShellCompDirectiveNoFileComp))
	}
	return c
}

// runs says what the command does, and returns it.
func (c *sessionCommand) runs(run func(ctx context.Context, s cli.Session, args []string) error) *cobra.Command {
	c.RunE = func(cmd *cobra.Command, args []string) error {
		s, err := c.session()
		if err != nil {
			return err
		}
		return c.target.Explain(run(cmd.Context(), s, args))
	}
	return c.Command
}

func (c *sessionCommand) session() (s cli.Session, err error) {
	format, template, _ := strings.Cut(c.format, "=")
	s = cli.Session{Out: c.OutOrStdout(), Err: c.ErrOrStderr(), Format: cli.Format(format), Filter: c.filter, NoHeaders: c.noHeaders, IgnoreNotFound: c.ignoreNotFound}
	if len(c.formats) > 0 && (!slices.Contains(c.formats, format) || format != c.format && s.Format != cli.JSONPath) {
		return s, usage.Errorf("--output: %q is not one of %s", c.format, strings.Join(c.formats, ", "))
	}
	if s.Format == cli.JSONPath {
		if s.Template, err = jsonpath.Parse(template); err != nil {
			return s, usage.Errorf("--output jsonpath=TEMPLATE: %w", err)
		}
	}
	switch c.dryRun {
	case "none", "false":
	case string(cli.DryRunServer), "true":
		s.DryRun = cli.DryRunServer
	case string(cli.DryRunClient):
		s.DryRun = cli.DryRunClient
	default:
		return s, usage.Errorf("--dry-run: %q is not one of server, client, none", c.dryRun)
	}
	if s.AllNamespaces = c.allNamespaces; !s.AllNamespaces { // as in kubectl, -A wins
		s.Namespace = c.namespace
	}
	if c.Flags().Changed("namespace") && c.namespace == "" {
		return s, usage.Errorf("--namespace is empty")
	}
	if s.Client, err = c.target.Client(s.Err); err != nil {
		return s, err
	}
	s.Client.Timeout = callTimeout
	if f, ok := s.Err.(*os.File); ok && term.IsTerminal(int(f.Fd())) && os.Getenv("TERM") != "dumb" {
		s.Terminal = f
	}
	return s, nil
}

func (c *sessionCommand) dryRunFlag(help string) {
	c.Flags().StringVar(&c.dryRun, "dry-run", "none", help)
	c.Flags().Lookup("dry-run").NoOptDefVal = string(cli.DryRunServer)
}

func (c *sessionCommand) namespaceFlags() {
	c.Flags().StringVarP(&c.namespace, "namespace", "n", "", "only objects in this namespace; their names need no NAMESPACE/ prefix")
	c.Flags().BoolVarP(&c.allNamespaces, "all-namespaces", "A", false, "objects in all namespaces and in none; get adds a NAMESPACE column")
}

// allKinds returns the kinds that "all" stands for. With --namespace, those are the namespaced ones.
func (c *sessionCommand) allKinds() []*cli.Kind {
	return slices.DeleteFunc(cli.WritableKinds(), func(k *cli.Kind) bool { return c.namespace != "" && !c.allNamespaces && !k.Namespaced() })
}

func (c *sessionCommand) completes(flag string, f cobra.CompletionFunc) {
	if err := c.RegisterFlagCompletionFunc(flag, f); err != nil {
		panic(err) // the program names a flag that it doesn't have
	}
}

// namesOf completes the names of some kinds. A shell can't show why there are none.
func (c *sessionCommand) namesOf(kinds ...string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, begun string) (names []string, _ cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(cmd.Context(), 3*time.Second)
		defer cancel()
		s, err := c.session()
		for _, word := range kinds {
			if k, unknown := cli.KindNamed(word); err == nil && unknown == nil {
				var more []string
				more, err = s.Names(ctx, k)
				names = append(names, more...)
			}
		}
		return beginningWith(names, begun), cobra.ShellCompDirectiveNoFileComp
	}
}

// kindThenNames completes the arguments KIND [NAME...].
func (c *sessionCommand) kindThenNames(onlyWritable bool) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, begun string) (kinds []string, _ cobra.ShellCompDirective) {
		if len(args) > 0 {
			return c.namesOf(args[0])(cmd, args, begun)
		}
		for _, k := range cli.Kinds {
			if k.Writable() || !onlyWritable {
				kinds = append(kinds, k.Plural)
			}
		}
		return beginningWith(kinds, begun), cobra.ShellCompDirectiveNoFileComp
	}
}

func beginningWith(words []string, prefix string) []string {
	return slices.DeleteFunc(words, func(w string) bool { return !strings.HasPrefix(w, prefix) })
}

// kindAndNames reads the arguments KIND [NAME...], and warns if --namespace has no effect on the kind.
func (c *sessionCommand) kindAndNames(args []string) (*cli.Kind, []string, error) {
	k, names, err := operands.KindAndNames(c.Command, args)
	if err == nil && c.namespace != "" && !k.Namespaced() {
		c.PrintErrf("Warning: %s have no namespace, so --namespace is ignored\n", k.Plural)
	}
	return k, names, err
}
