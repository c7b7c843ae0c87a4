// Package operands parses the kinds, names, files and conditions in the command line of a client command.
package operands

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"kvnet/cli"
	"kvnet/cmd/internal/usage"
	"kvnet/internal/jsonpath"
)

// KindAndNames reads the arguments KIND [NAME...], or KIND/NAME... as -o name prints them.
func KindAndNames(cmd *cobra.Command, args []string) (*cli.Kind, []string, error) {
	if len(args) == 0 {
		return nil, nil, usage.Arguments("KIND")(cmd, args)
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
			return nil, nil, usage.Errorf("%q is not of the form %s/NAME; all arguments must be of one kind", arg, word)
		}
		names = append(names, name)
	}
	return k, names, nil
}

// Kinds returns the kinds of a first argument that is a list or the word "all", and otherwise nil.
func Kinds(args []string, all []*cli.Kind) (kinds []*cli.Kind, err error) {
	if len(args) == 0 || args[0] != "all" && (!strings.Contains(args[0], ",") || strings.Contains(args[0], "/")) {
		return nil, nil
	}
	for word := range strings.SplitSeq(args[0], ",") {
		if word == "all" {
			kinds = append(kinds, all...)
			continue
		}
		k, err := cli.KindNamed(word)
		if err != nil {
			return nil, usage.Wrap(err)
		}
		kinds = append(kinds, k)
	}
	return kinds, nil
}

// Manifest reads files. args may name the kind of their objects.
func Manifest(c *cobra.Command, files, args []string) (m cli.Manifest, err error) {
	var kind *cli.Kind
	prunes, _ := c.Flags().GetBool("prune") // not every command has the flag
	switch {
	case len(files) == 0:
		return m, usage.Arguments("-f FILE")(c, nil)
	case slices.ContainsFunc(args, isFile):
		return m, usage.Errorf("each file needs its own -f: -f %s -f %s", files[len(files)-1], args[slices.IndexFunc(args, isFile)])
	case c.Flags().Changed("dry-run") && len(args) == 1 && slices.Contains([]string{"client", "server", "none"}, args[0]):
		return m, usage.Errorf("the value of --dry-run needs an equals sign: --dry-run=%s", args[0])
	case c.Flags().Changed("namespace") && !prunes:
		return m, usage.Errorf("--namespace cannot be used with -f: the ids in the file name the namespace")
	case len(args) > 1:
		return m, usage.Arguments("KIND")(c, args)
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

// Condition parses the value of `wait --for`.
func Condition(text string) (cli.Condition, error) {
	switch state := cli.State(strings.ToLower(text)); state {
	case cli.Ready, "condition=ready", "condition=ready=true":
		return cli.Condition{State: cli.Ready}, nil
	case cli.Created, cli.Deleted:
		return cli.Condition{State: state}, nil
	}
	expression, ok := strings.CutPrefix(text, "jsonpath=")
	if !ok {
		return cli.Condition{}, usage.Errorf("--for: %q is not one of ready, create, delete or jsonpath={PATH}[=VALUE]", text)
	}
	path, value, ok := strings.Cut(expression, "}=")
	if ok {
		path += "}"
	} else if !strings.Contains(expression, "{") {
		path, value, _ = strings.Cut(expression, "=")
	}
	template, err := jsonpath.Parse(path)
	if err != nil {
		return cli.Condition{}, usage.Errorf("--for: %w", err)
	}
	return cli.Condition{State: cli.Matches, Path: template, Value: value}, nil
}

// SortField parses the value of --sort-by: a JSONPath whose braces and first dot may be left out.
func SortField(path string) (cli.Template, error) {
	if !strings.ContainsAny(path[:min(1, len(path))], ".{$") {
		path = "." + path
	}
	template, err := jsonpath.Parse(path)
	if err != nil || path == "." {
		return nil, usage.Errorf("--sort-by: %q is not a JSONPath such as .name", path)
	}
	return template, nil
}

// KindsToDelete returns the kinds in the arguments of `delete --all`. As in kubectl, "all" leaves out nodes.
func KindsToDelete(cmd *cobra.Command, args []string) ([]*cli.Kind, error) {
	if cmd.Flags().Changed("filename") || len(args) > 1 || len(args) == 1 && strings.Contains(args[0], "/") {
		return nil, usage.Errorf("--all cannot be used with names or -f")
	}
	kinds, err := Kinds(args, slices.DeleteFunc(cli.WritableKinds(), func(k *cli.Kind) bool { return !k.Namespaced() }))
	if err == nil && kinds == nil {
		kinds = make([]*cli.Kind, 1)
		kinds[0], _, err = KindAndNames(cmd, args)
	}
	if err != nil {
		return nil, err
	}
	for _, k := range kinds {
		if !k.Writable() {
			return nil, usage.Errorf("%s cannot be deleted with this command", k.Plural)
		}
		if cmd.Flags().Changed("namespace") && !k.Namespaced() {
			return nil, usage.Errorf("%s have no namespace, so --all would delete every one; leave out --namespace to do that", k.Plural)
		}
	}
	return kinds, nil
}
