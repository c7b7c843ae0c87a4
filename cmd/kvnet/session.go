package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"kvnet/cmd/internal/usage"
	"kvnet/internal/jsonpath"
	"kvnet/northbound/cli"
	"kvnet/northbound/client"
)

// sessionCommand is a command that package cli carries out.
type sessionCommand struct {
	*cobra.Command
	client  client.Client
	format  string
	formats []string
	filter  cli.Filter
	dryRun  string

	noHeaders, ignoreNotFound bool
}

var allFormats = []cli.Format{cli.Table, cli.Wide, cli.JSON, cli.YAML, cli.Name, cli.JSONPath}

// callTimeout bounds each call of a server.
const callTimeout = 80 * time.Second

func newSessionCommand(cmd *cobra.Command, formats ...cli.Format) *sessionCommand {
	c := &sessionCommand{Command: cmd, dryRun: "none", client: client.Client{Password: os.Getenv("KVNET_PASSWORD"), Timeout: callTimeout}}
	cmd.Flags().StringVar(&c.client.URL, "url", cmp.Or(os.Getenv("KVNET_URL"), "http://127.0.0.1:8181"), "address of a server's REST, or several separated by commas for fail-over; KVNET_URL changes the default")
	cmd.Flags().StringVar(&c.client.User, "user", cmp.Or(os.Getenv("KVNET_USER"), "onos"), "account; KVNET_USER changes the default, and its password is taken from KVNET_PASSWORD")
	for _, f := range formats {
		c.formats = append(c.formats, string(f))
	}
	if len(formats) > 0 {
		cmd.Flags().StringVarP(&c.format, "output", "o", c.formats[0], "format: "+strings.Replace(strings.Join(c.formats, ", "), "jsonpath", "jsonpath=TEMPLATE", 1))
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
		return hinted(run(cmd.Context(), s, args), c.client.User)
	}
	return c.Command
}

// hinted says which credentials the server has refused.
func hinted(err error, user string) error {
	if !client.Refused(err, http.StatusUnauthorized) {
		return err
	}
	if os.Getenv("KVNET_PASSWORD") == "" {
		return fmt.Errorf("%w; the user is %q, and KVNET_PASSWORD, which has the password, is empty", err, user)
	}
	return fmt.Errorf("%w; the user is %q (--user or KVNET_USER)", err, user)
}

func (c *sessionCommand) session() (s cli.Session, err error) {
	format, template, _ := strings.Cut(c.format, "=")
	s = cli.Session{Out: c.OutOrStdout(), Err: c.ErrOrStderr(), Format: cli.Format(format), Filter: c.filter, NoHeaders: c.noHeaders, IgnoreNotFound: c.ignoreNotFound}
	if len(c.formats) > 0 && (!slices.Contains(c.formats, format) || format != c.format && s.Format != cli.JSONPath) {
		return s, usage.Errorf("--output: %q is none of %s", c.format, strings.Join(c.formats, ", "))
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
		return s, usage.Errorf("--dry-run: %q is none of server, client and none", c.dryRun)
	}
	urls := strings.Split(c.client.URL, ",")
	for i := range urls {
		urls[i] = strings.TrimSpace(urls[i])
		if err := usage.CheckURL(urls[i]); err != nil {
			return s, usage.Errorf("--url: %w", err)
		}
	}
	s.Client = c.client.WithServers(urls...)
	if f, ok := s.Err.(*os.File); ok && term.IsTerminal(int(f.Fd())) && os.Getenv("TERM") != "dumb" {
		s.Terminal = f
	}
	return s, nil
}

func (c *sessionCommand) dryRunFlag(help string) {
	c.Flags().StringVar(&c.dryRun, "dry-run", "none", help)
	c.Flags().Lookup("dry-run").NoOptDefVal = string(cli.DryRunServer)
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

// kindAndNames reads the arguments KIND [NAME...], or KIND/NAME... as -o name prints them.
func (c *sessionCommand) kindAndNames(args []string) (*cli.Kind, []string, error) {
	if len(args) == 0 {
		return nil, nil, usage.Arguments("KIND")(c.Command, args)
	}
	word, _, joined := strings.Cut(args[0], "/")
	k, err := cli.KindNamed(word)
	if err != nil {
		return nil, nil, usage.Wrap(err)
	}
	if !joined {
		return k, args[1:], nil
	}
	var names []string
	for _, arg := range args {
		name, ok := strings.CutPrefix(arg, word+"/")
		if !ok {
			return nil, nil, usage.Errorf("%q is not of the form %s/NAME; a call is about one kind", arg, word)
		}
		names = append(names, name)
	}
	return k, names, nil
}
