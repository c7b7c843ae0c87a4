// Package usage tells mistakes in a command line from failures, and gives both their message and exit code.
package usage

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kvnet/internal/quote"
)

// usageError is a mistake in the call rather than a failure.
type usageError struct{ error }

func (u usageError) Unwrap() error { return u.error }

// Wrap marks err as a mistake in the call.
func Wrap(err error) error { return usageError{err} }

// Errorf returns a mistake in the call.
func Errorf(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// ErrReported gives exit code 1 without a message: the output says why.
var ErrReported = errors.New("the output says why")

// maxErrorText bounds the bytes of the message with which the program ends.
const maxErrorText = 3800

// ErrorText returns the message of an error, bounded and without control characters but line breaks.
func ErrorText(err error) string {
	lines := strings.Split(err.Error(), "\n")
	for i, line := range lines {
		lines[i] = quote.Message(line)
	}
	text := strings.Join(lines, "\n")
	if len(text) > maxErrorText {
		return strings.ToValidUTF8(text[:maxErrorText], "") + "…"
	}
	return text
}

// ErrorLine returns ErrorText behind the name of the program, which a message about a command does not repeat.
func ErrorLine(program string, err error) string {
	text := ErrorText(err)
	if _, ok := errors.AsType[usageError](err); ok {
		text = strings.TrimPrefix(text, program+" ")
	}
	return program + ": " + text
}

// ExitCode is 2 for a mistake in the call, 1 for a failure.
func ExitCode(err error) int {
	var u usageError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &u):
		return 2
	}
	return 1
}

// groupAnnotation marks a command that only has subcommands.
const groupAnnotation = "group"

// RefuseMistakes makes every mistake in a call of cmd or of a command below it a usageError.
// Of itself cobra answers a wrong subcommand of a group with the group's help, as a
// success.
func RefuseMistakes(cmd *cobra.Command) {
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		var wrong *pflag.InvalidValueError
		if errors.As(err, &wrong) {
			return Errorf("--%s: %s", wrong.GetFlag().Name, WrongValue(wrong.GetFlag(), wrong.GetValue()))
		}
		return Errorf("%w; see %s --help", err, cmd.CommandPath())
	})
	if !cmd.Runnable() {
		cmd.Args = cobra.ArbitraryArgs // which RunE refuses
		cmd.RunE = refuseSubcommand
		cmd.Annotations = map[string]string{groupAnnotation: "true"}
	}
	for _, sub := range cmd.Commands() {
		RefuseMistakes(sub)
	}
}

// CheckSubcommand refuses a command line with an unknown subcommand. cobra would first refuse the flags that follow
// it, or show the help of its parent as a success.
func CheckSubcommand(root *cobra.Command, args []string) error {
	args = slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return arg == "-h" || arg == "--help" })
	if len(args) > 0 && (args[0] == cobra.ShellCompRequestCmd || args[0] == cobra.ShellCompNoDescRequestCmd) {
		return nil // cobra adds these commands when it runs
	}
	for len(args) > 0 && args[0] == "help" {
		args = args[1:]
	}
	cmd, rest, _ := root.Find(args) // running the command reports an error
	if cmd.Annotations[groupAnnotation] != "" {
		rest = skipFlags(cmd, rest)
	}
	if !cmd.HasSubCommands() || len(rest) == 0 || strings.HasPrefix(rest[0], "-") {
		return nil
	}
	return refuseSubcommand(cmd, rest)
}

// skipFlags returns the arguments from the one that cobra takes for a subcommand. Like cobra, it assumes that an
// unknown flag has a value. If that value is a subcommand, the flag is the mistake and stays.
func skipFlags(cmd *cobra.Command, args []string) []string {
	for len(args) > 1 && strings.HasPrefix(args[0], "-") && args[0] != "--" {
		name, isLong := strings.CutPrefix(args[0], "--")
		known := cmd.Flag(name)
		switch {
		case strings.Contains(name, "="), !isLong && len(name) != len("-n"), known != nil && known.NoOptDefVal != "":
			args = args[1:]
		case slices.ContainsFunc(cmd.Commands(), func(sub *cobra.Command) bool { return sub.Name() == args[1] }):
			return args
		default:
			args = args[2:]
		}
	}
	return args
}

// refuseSubcommand is what a group of commands does when none of them was called.
func refuseSubcommand(cmd *cobra.Command, args []string) error {
	var known []string
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			known = append(known, sub.Name())
		}
	}
	subject := cmd.CommandPath()
	if !cmd.HasParent() {
		subject = "this program"
	}
	if len(args) == 0 {
		return Errorf("%s needs a subcommand: %s", subject, strings.Join(known, ", "))
	}
	missing := fmt.Sprintf("%s has no subcommand %q", subject, args[0])
	if !cmd.HasParent() {
		missing = fmt.Sprintf("there is no subcommand %q", args[0])
	}
	cmd.SuggestionsMinimumDistance = 2 // cobra sets this default only for its own message
	if near := cmd.SuggestionsFor(args[0]); len(near) > 0 && args[0] != "" {
		return Errorf("%s; did you mean %s?", missing, strings.Join(near, " or "))
	}
	return Errorf("%s; there are: %s", missing, strings.Join(known, ", "))
}

// Arguments wants one argument for each of the names.
func Arguments(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) < len(names):
			return Errorf("%s needs %s; see %s --help", cmd.CommandPath(), strings.Join(names[len(args):], " and "), cmd.CommandPath())
		case len(args) > len(names):
			return Errorf("%s: %q is one argument too many", cmd.CommandPath(), args[len(names)])
		}
		return nil
	}
}

// WrongValue says in words why a value can't be that of a flag.
func WrongValue(fl *pflag.Flag, value string) string {
	kinds := map[string]string{
		"bool":     "neither true nor false",
		"duration": "not a duration such as 30s or 5m",
		"limit":    "neither a number nor a percentage up to 100%",
		"int":      "not a whole number",
		"uint16":   "not a whole number from 0 to 65535",
	}
	if kind, ok := kinds[fl.Value.Type()]; ok {
		return fmt.Sprintf("%q is %s", value, kind)
	}
	return fmt.Sprintf("%q is not a valid value", value)
}

// CheckURL refuses what is not an address of a server of HTTP.
func CheckURL(text string) error {
	if u, err := url.Parse(text); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return fmt.Errorf("%q is not an address of the form http://HOST:PORT or https://HOST:PORT", text)
	}
	return nil
}
