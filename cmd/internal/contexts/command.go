package contexts

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"kvnet/cmd/internal/usage"
	"kvnet/internal/document"
	"kvnet/internal/quote"
	"kvnet/internal/textfile"
)

// Command returns `kvnet config`.
func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Manage contexts: saved server URLs and accounts",
		Long: `A context saves a server URL, an account name and optionally its password. Contexts are stored
in ~/.config/kvnet/contexts.yaml, or in the file that KVNET_CONTEXT_FILE names, with mode 0600.

Client commands use the context that --context or KVNET_CONTEXT names, else the current one.
--url, --user, KVNET_URL, KVNET_USER and KVNET_PASSWORD override it. A stored password is
sent only to the URL of its context, and is never printed.`,
		Example: `  kvnet config set-context prod --url https://kvnet.example.com:8181 --user admin --password-stdin
  kvnet config use-context prod
  kvnet get nodes --context lab`,
	}
	cmd.AddCommand(setCommand(),
		subcommand("view", "Print the context file, without passwords", view),
		subcommand("get-contexts", "List the contexts", list),
		subcommand("current-context", "Print the name of the current context", current),
		subcommand("use-context NAME", "Make a context the current one", use),
		subcommand("delete-context NAME", "Delete a context and its password", remove),
		subcommand("unset current-context", "Use no context by default", unset))
	return cmd
}

// subcommand returns a command that works on the file. The second word of use, if any, names its argument.
func subcommand(use, short string, run func(cmd *cobra.Command, f *file, arg string) error) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Args: usage.Arguments(strings.Fields(use)[1:]...), ValidArgsFunction: cobra.NoFileCompletions}
	if strings.HasSuffix(use, " NAME") {
		cmd.ValidArgsFunction = completeNames
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		f, err := load()
		if err != nil {
			return err
		}
		return run(cmd, f, strings.Join(args, ""))
	}
	return cmd
}

func completeNames(*cobra.Command, []string, string) (names []string, _ cobra.ShellCompDirective) {
	if f, err := load(); err == nil {
		names = f.names()
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

func (f *file) saveAndReport(cmd *cobra.Command, format string, args ...any) error {
	if err := f.save(); err != nil {
		return err
	}
	_, err := fmt.Fprintf(cmd.OutOrStdout(), format+"\n", args...)
	return err
}

func view(cmd *cobra.Command, f *file, _ string) error {
	for i, e := range f.Contexts {
		if e.Password != "" {
			f.Contexts[i].Password = "REDACTED"
		}
	}
	text, err := document.EncodeYAML(f)
	if err == nil {
		_, err = cmd.OutOrStdout().Write(text)
	}
	return err
}

func list(cmd *cobra.Command, f *file, _ string) error {
	if len(f.Contexts) == 0 {
		cmd.PrintErrln("No contexts found. Create one with kvnet config set-context.")
		return nil
	}
	w := tabwriter.NewWriter(cmd.OutOrStdout(), 0, 0, 3, ' ', 0)
	fmt.Fprintln(w, "CURRENT\tNAME\tURL\tUSER\tPASSWORD")
	for _, e := range f.Contexts {
		mark, password := "", "<none>"
		if e.Name == f.Current {
			mark = "*"
		}
		if e.Password != "" {
			password = "<stored>"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", mark, e.Name, quote.Text(e.URL), quote.Text(e.user()), password)
	}
	return w.Flush()
}

func current(cmd *cobra.Command, f *file, _ string) error {
	if f.Current == "" {
		return errors.New("there is no current context; choose one with kvnet config use-context")
	}
	e, err := f.find(f.Current)
	if err == nil {
		_, err = fmt.Fprintln(cmd.OutOrStdout(), e.Name)
	}
	return err
}

func use(cmd *cobra.Command, f *file, name string) error {
	if _, err := f.find(name); err != nil {
		return err
	}
	for _, variable := range []string{"KVNET_CONTEXT", "KVNET_URL", "KVNET_USER", "KVNET_PASSWORD"} {
		if os.Getenv(variable) != "" {
			cmd.PrintErrf("Warning: %s is set, and overrides the current context\n", variable)
		}
	}
	f.Current = name
	return f.saveAndReport(cmd, "Switched to context %q.", name)
}

func remove(cmd *cobra.Command, f *file, name string) error {
	if _, err := f.find(name); err != nil {
		return err
	}
	if f.Current == name {
		f.Current = ""
		cmd.PrintErrln("Warning: that was the current context; choose another with kvnet config use-context")
	}
	f.Contexts = slices.DeleteFunc(f.Contexts, func(e entry) bool { return e.Name == name })
	return f.saveAndReport(cmd, "Context %q deleted.", name)
}

func unset(cmd *cobra.Command, f *file, property string) error {
	if property != "current-context" {
		return usage.Errorf("only current-context can be unset")
	}
	f.Current = ""
	return f.saveAndReport(cmd, "There is no current context now.")
}

// setFlags are the flags of set-context.
type setFlags struct {
	url, user                 string
	passwordStdin, noPassword bool
}

func setCommand() *cobra.Command {
	var s setFlags
	cmd := subcommand("set-context NAME", "Create or modify a context", s.run)
	cmd.Long = `Create a context, or modify the given fields of an existing one. A new server or user removes
the stored password, unless --password-stdin is given too. The password is stored unencrypted.`
	cmd.Flags().StringVar(&s.url, "url", "", "server URL, or several of one cluster separated by commas; required for a new context")
	cmd.Flags().StringVar(&s.user, "user", "", "account name; default: "+defaultUser)
	cmd.Flags().BoolVar(&s.passwordStdin, "password-stdin", false, "store the password from standard input; a terminal prompts for it")
	cmd.Flags().BoolVar(&s.noPassword, "no-password", false, "remove the stored password")
	return cmd
}

func (s *setFlags) run(cmd *cobra.Command, f *file, name string) (err error) {
	if s.passwordStdin && s.noPassword {
		return usage.Errorf("--password-stdin and --no-password cannot be used together")
	}
	i, result := f.index(name), "modified"
	if i < 0 {
		if s.url == "" {
			return usage.Errorf("--url is required for a new context")
		}
		i, result, f.Contexts = len(f.Contexts), "created", append(f.Contexts, entry{Name: name})
	}
	old, e := f.Contexts[i], &f.Contexts[i]
	if cmd.Flags().Changed("url") {
		e.URL = strings.Join(splitURLs(s.url), ",")
	}
	if cmd.Flags().Changed("user") {
		e.User = strings.TrimSpace(s.user)
	}
	if err := e.validate(); err != nil {
		return usage.Wrap(err)
	}
	switch {
	case s.passwordStdin:
		if e.Password, err = readPassword(cmd.InOrStdin(), cmd.ErrOrStderr()); err != nil {
			return fmt.Errorf("--password-stdin: %w", err)
		}
	case s.noPassword:
		e.Password = ""
	case e.Password != "" && (!old.has(e.URL) || old.user() != e.user()):
		e.Password = ""
		cmd.PrintErrln("Warning: the stored password is removed, because the server or user has changed; set it with --password-stdin")
	}
	return f.saveAndReport(cmd, "Context %q %s.", name, result)
}

func readPassword(in io.Reader, out io.Writer) (password string, err error) {
	if f, ok := in.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		password, err = prompt(f, out)
	} else {
		var text []byte
		text, err = textfile.ReadAll(in)
		password = strings.TrimRight(string(text), "\n")
	}
	if err == nil && (password == "" || len(password) > textfile.MaxSecretSize || strings.Contains(password, "\n") || !utf8.ValidString(password)) {
		err = fmt.Errorf("expected one line of 1 to %d bytes in UTF-8", textfile.MaxSecretSize)
	}
	return password, err
}

// prompt reads a password without echo. Unlike with term.ReadPassword, Ctrl-C ends it although the program handles SIGINT.
func prompt(terminal *os.File, out io.Writer) (password string, err error) {
	state, err := term.MakeRaw(int(terminal.Fd()))
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, term.Restore(int(terminal.Fd()), state)) }()
	password, err = term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{terminal, out}, "").ReadPassword("Password: ")
	if errors.Is(err, io.EOF) {
		err = errors.New("cancelled")
	}
	return password, err
}
