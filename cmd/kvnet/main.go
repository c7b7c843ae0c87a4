// Command kvnet takes the place of ONOS's kubevirt-networking and kubevirt-node
// apps: one server for REST, cluster and OpenFlow, and the client commands.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"kvnet/agent/cni"
	"kvnet/cluster/store"
	"kvnet/cmd/internal/contexts"
	"kvnet/cmd/internal/schema"
	"kvnet/cmd/internal/settings"
	"kvnet/cmd/internal/usage"
	"kvnet/handlers"
)

// version is set by the linker (-X main.version=…).
var version = "dev"

// These are variables for tests of servers of several versions.
var rulesVersion, oldestRulesVersion = handlers.RulesVersion, store.OldestRulesVersion

func main() { os.Exit(execute()) }

// execute runs the command line and returns the exit code.
func execute() int {
	if cni.Invoked() {
		return cni.Main()
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	err := runCommand(ctx, root(), os.Args[1:])
	if err == nil {
		return 0
	}
	if !errors.Is(err, usage.ErrReported) {
		fmt.Fprintln(os.Stderr, usage.ErrorLine("kvnet", err))
	}
	return usage.ExitCode(err)
}

func runCommand(ctx context.Context, cmd *cobra.Command, args []string) error {
	if err := usage.CheckSubcommand(cmd, args); err != nil {
		return err
	}
	usage.WarnOfRepeatedFlags(cmd, args)
	cmd.SetArgs(args)
	return cmd.ExecuteContext(ctx)
}

func root() *cobra.Command {
	cmd := &cobra.Command{
		Use:           "kvnet",
		Short:         "Tenant networks for KubeVirt over Open vSwitch",
		Version:       version,
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	cmd.AddCommand(serverCommand(), agentCommand(), clusterCommand(), gatewayCommand(), importCommand(), adoptCommand(), hostCommand(),
		getCommand(), describeCommand(), applyCommand(), diffCommand(), deleteCommand(), waitCommand(), versionCommand(), traceCommand(), checkCommand(), supportBundleCommand())
	cmd.AddCommand(editCommand(), topCommand(), captureCommand(), switchCommand(), schema.Command(), contexts.Command())
	cmd.InitDefaultCompletionCmd() // a group, too
	usage.RefuseMistakes(cmd)
	settings.AcceptUsualForms(cmd)
	return cmd
}
