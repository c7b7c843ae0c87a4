package main

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvnet/cmd/internal/usage"
	"kvnet/internal/jsonpath"
	"kvnet/northbound/cli"
)

func waitCommand() *cobra.Command {
	c := newSessionCommand(&cobra.Command{
		Use:   "wait (KIND NAME... | KIND --all | -f FILE)",
		Short: "Wait until objects are ready, exist or are gone",
		Long: `Wait until objects meet a condition. An object is ready when it waits for nothing and
all its rules are installed; a node must also be COMPLETE.`,
		Example: `  kvnet wait -f blue.yaml
  kvnet wait port vm1 --for delete --timeout 2m
  kvnet wait router edge --for 'jsonpath={.gateway}=gw2'`,
	})
	c.ValidArgsFunction = c.kindThenNames(false)
	f := c.Flags()
	files := f.StringArrayP("filename", "f", nil, filesHelp)
	all := f.Bool("all", false, "wait for all objects of the kind")
	wanted := f.String("for", "ready", "ready, create, delete, or jsonpath={PATH}[=VALUE]")
	timeout := f.Duration("timeout", 30*time.Second, "how long to wait; 0: check once")
	return c.runs(func(ctx context.Context, s cli.Session, args []string) error {
		condition, err := parseCondition(*wanted)
		if err != nil {
			return err
		}
		if condition.Timeout = *timeout; *timeout < 0 {
			return usage.Errorf("--timeout: %s is negative", *timeout)
		}
		if len(*files) > 0 {
			m, err := c.manifest(*files, args)
			if err != nil {
				return err
			}
			return s.WaitAll(ctx, m, condition)
		}
		switch k, names, err := c.kindAndNames(args); {
		case err != nil:
			return err
		case *all == (len(names) > 0):
			return usage.Errorf("%s needs either names or --all", c.CommandPath())
		case condition.State == cli.Ready && !k.Writable():
			return usage.Errorf("%s have no condition ready; use --for jsonpath", k.Plural)
		default:
			return s.Wait(ctx, k, names, condition)
		}
	})
}

func parseCondition(text string) (cli.Condition, error) {
	switch state := cli.State(strings.ToLower(text)); state {
	case cli.Ready, "condition=ready", "condition=ready=true":
		return cli.Condition{State: cli.Ready}, nil
	case cli.Created, cli.Deleted:
		return cli.Condition{State: state}, nil
	}
	expression, ok := strings.CutPrefix(text, "jsonpath=")
	if !ok {
		return cli.Condition{}, usage.Errorf("--for: %q is none of ready, create, delete and jsonpath={PATH}[=VALUE]", text)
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
